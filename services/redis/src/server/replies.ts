// Helpers for the replies of the server's own commands.
import { type ByteString, CommandError, type Reply, refusalCode, utf8 } from "@quorate/machine";

export const OK: Reply = { kind: "simple", text: "OK" };
export const NULL: Reply = { kind: "null" };
export const NULL_ARRAY: Reply = { kind: "null-array" };
export const EMPTY: Reply = { kind: "array", items: [] };

export const simple = (text: string): Reply => ({ kind: "simple", text });
export const bulk = (value: ByteString): Reply => ({ kind: "bulk", value });
export const integer = (value: number): Reply => ({ kind: "integer", value });
export const array = (items: readonly Reply[]): Reply => ({ kind: "array", items });
export const set = (items: readonly Reply[]): Reply => ({ kind: "set", items });
export const error = (text: ByteString): Reply => ({ kind: "error", text });
/** Builds a verbatim reply from any Unicode text. The other helpers take byte strings. */
export const text = (value: string): Reply => ({ kind: "verbatim", format: "txt", text: utf8(value) });

export function map(entries: Readonly<Record<string, Reply>>): Reply {
  return { kind: "map", entries: Object.entries(entries).map(([key, value]) => [bulk(key), value] as const) };
}

export const SYNTAX_ERROR: Reply = error("ERR syntax error");
export const NOT_AN_INTEGER: Reply = error("ERR value is not an integer or out of range");

/** The codes with which a server or the kernel refuses a command that may succeed a moment later. */
const PASSING: ReadonlySet<string> = new Set(["NOQUORUM", "OVERLOADED", "REJECTED"]);

/**
 * Adds the prefix TRYAGAIN to a temporary error, and returns any other reply unchanged. The prefix is needed because clients such
 * as go-redis retry a command only after an error code that Redis itself uses.
 */
export const markedForRetry = (reply: Reply): Reply =>
  reply.kind === "error" && PASSING.has(refusalCode(reply)) ? error(`TRYAGAIN ${reply.text}`) : reply;

export const unknownSubcommand = (command: string, subcommand: ByteString): Reply =>
  error(`ERR unknown subcommand '${subcommand.slice(0, 128)}'. Try ${command} HELP.`);

export const wrongArity = (name: string): Reply =>
  error(`ERR wrong number of arguments for '${name.toLowerCase()}' command`);

/** Returns the reply of `run`, or the error reply of a `CommandError` that `run` throws. */
export function attempt<R extends Reply | Promise<Reply>>(run: () => R): R | Reply {
  try {
    return run();
  } catch (failure) {
    if (failure instanceof CommandError) return error(failure.reply);
    throw failure;
  }
}

/** Parses a non-negative integer in the notation that Redis accepts. Returns undefined for any other word. */
export function wholeNumber(word: ByteString | undefined): number | undefined {
  if (word === undefined || !/^(0|[1-9]\d{0,15})$/.test(word)) return undefined;
  const value = Number(word);
  return Number.isSafeInteger(value) ? value : undefined;
}

/** Builds the reply of a HELP subcommand. `lines` maps each usage to its description. */
export function help(command: string, lines: Readonly<Record<string, string>>): Reply {
  const head = `${command} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`;
  const listed = Object.entries({ ...lines, HELP: "Print this help." }).flatMap(([usage, description]) => [
    usage,
    `    ${description}`,
  ]);
  return array([head, ...listed].map(simple));
}
