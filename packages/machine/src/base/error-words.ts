// The words of all declared errors. Digests, sessions and limits use only the id and the arguments of an error, so two versions
// that word it differently have the same state.
import { type ByteString, joined } from "./byte-string.ts";
import { bulk, type ErrorReply, type Reply } from "./reply.ts";

export const VERBATIM = "verbatim";

/** By id. `{0}` stands for the first argument. `declareErrors` adds the entries while its module loads. */
export const errorWords: Map<string, ByteString> = new Map([[VERBATIM, "{0}"]]);

/** Never throws: a session may hold an error that this version does not know. Its id still begins with the code. */
export function declaredReply(id: string, args: readonly Reply[]): ErrorReply {
  const words = errorWords.get(id);
  let text = words ?? [id, ...args.map(textOf)].join(" ");
  if (words !== undefined && args.length > 0)
    text = words.replace(/\{(\d)\}/g, (_, at: string) => textOf(args[Number(at)]));
  return { kind: "error", text: joined(text), id, args };
}

/** An error whose whole text is data, such as the error of a script. The text enters the digest. */
export const verbatimReply = (text: ByteString): ErrorReply => ({
  kind: "error",
  text: joined(text),
  id: VERBATIM,
  args: [bulk(text)],
});

const textOf = (arg: Reply | undefined): ByteString =>
  arg?.kind === "bulk" ? arg.value : arg?.kind === "error" ? arg.text : "";
