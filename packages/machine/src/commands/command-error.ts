// Error replies of commands. A command that throws `CommandError` is undone, and the text is its reply. If Redis has
// the same error, the text is Redis's, because clients may parse it.
import type { ByteString } from "../bytes/byte-string.ts";

/** The first word of `reply` is the error code. */
export class CommandError extends Error {
  override readonly name: string = "CommandError";
  readonly reply: ByteString;

  constructor(reply: ByteString) {
    super(reply);
    this.reply = reply;
  }
}

/**
 * A command exceeds a limit of the whole commit. If it is nested, undoing only this command would not help, so the
 * outermost command fails.
 */
export class OverBudget extends CommandError {
  override readonly name: string = "OverBudget";
}

export const wouldExceed = (replyBytesMax: number): OverBudget =>
  new OverBudget(`ERR the reply would exceed the maximum of ${replyBytesMax} bytes`);
export const keyTooLong = (keyBytesMax: number): CommandError =>
  new CommandError(`ERR key exceeds the maximum of ${keyBytesMax} bytes`);
export const syntaxError = (): CommandError => new CommandError("ERR syntax error");
export const notAnInteger = (): CommandError => new CommandError("ERR value is not an integer or out of range");
export const notAFloat = (): CommandError => new CommandError("ERR value is not a valid float");
export const noSuchKey = (): CommandError => new CommandError("ERR no such key");
export const indexOutOfRange = (): CommandError => new CommandError("ERR index out of range");
export const wrongType = (): CommandError =>
  new CommandError("WRONGTYPE Operation against a key holding the wrong kind of value");
export const OUT_OF_MEMORY: ByteString = "OOM command not allowed when used memory > 'maxmemory'.";
export const NOT_FROM_SCRIPT: ByteString = "ERR This Redis command is not allowed from script";
export const noPermission = (name: string): ByteString =>
  `NOPERM this user has no permissions to run the '${name.toLowerCase()}' command`;
export const wrongArity = (name: string): CommandError =>
  new CommandError(`ERR wrong number of arguments for '${name.toLowerCase()}' command`);
export const invalidExpire = (name: string): CommandError =>
  new CommandError(`ERR invalid expire time in '${name.toLowerCase()}' command`);

/** Bytes of an argument in an error. To replace millions of line breaks would take seconds. */
const SHOWN_BYTES_MAX = 4096;

/**
 * An error text that contains arguments, as a template. Redis prints an argument up to its first zero byte, and without
 * line breaks, because errors of the protocol have none.
 */
export function errorWith(texts: TemplateStringsArray, ...args: readonly ByteString[]): CommandError {
  const text = texts.map((each, at) => each + untilZero((args[at] ?? "").slice(0, SHOWN_BYTES_MAX))).join("");
  return new CommandError(text.replace(/[\r\n]/g, " "));
}

/** The error for an unknown command, with its first arguments. */
export function unknownCommand([name, ...args]: readonly ByteString[]): CommandError {
  let shown = "";
  for (const arg of args) {
    if (shown.length >= 128) break;
    shown += `'${untilZero(arg).slice(0, 128 - shown.length)}' `;
  }
  return errorWith`ERR unknown command '${untilZero(name!).slice(0, 128)}', with args beginning with: ${shown}`;
}

/** The text before the first zero byte. Redis parses cursors and prints errors as C strings. */
export function untilZero(arg: ByteString): ByteString {
  const end = arg.indexOf("\0");
  return end < 0 ? arg : arg.slice(0, end);
}
