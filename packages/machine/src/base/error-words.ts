// The texts of all declared errors. Digests, sessions and limits use only the id and the arguments of an error, so two versions
// that word it differently have the same state.
import { type ByteString, joined } from "./byte-string.ts";
import { bulk, type ErrorReply, type Reply } from "./reply.ts";

export const VERBATIM = "verbatim";

/**
 * The text template of each declared error, by id. `{0}` stands for the first argument. `declareErrors` adds the entries while
 * its module loads.
 */
export const errorWords: Map<string, ByteString> = new Map([[VERBATIM, "{0}"]]);

/**
 * Builds an error reply from the id and the arguments of a declared error. It accepts an unknown id, because a session may have
 * stored an error from another version. The text is then the id followed by the arguments. Such a text still starts with the
 * error code, because the id does.
 */
export function declaredReply(id: string, args: readonly Reply[]): ErrorReply {
  const words = errorWords.get(id);
  let text = words ?? [id, ...args.map(textOf)].join(" ");
  if (words !== undefined && args.length > 0)
    text = words.replace(/\{(\d)\}/g, (_, at: string) => textOf(args[Number(at)]));
  return { kind: "error", text: joined(text), id, args };
}

/**
 * Returns an error reply with exactly this text. Use it for a text that comes from a user, such as the error of a script. Such a
 * text is hashed into the digest of the commit, so it must be equal on all replicas. The wording of an error that a module has
 * declared is not hashed.
 */
export const verbatimReply = (text: ByteString): ErrorReply => ({
  kind: "error",
  text: joined(text),
  id: VERBATIM,
  args: [bulk(text)],
});

const textOf = (arg: Reply | undefined): ByteString =>
  arg?.kind === "bulk" ? arg.value : arg?.kind === "error" ? arg.text : "";
