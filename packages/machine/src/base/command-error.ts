// Errors of commands. A module declares its errors once, with `declareErrors`. A command that throws one is undone, and the error
// is its reply.
import { invariant } from "@quorate/core";
import type { ByteString } from "./byte-string.ts";
import { declaredReply, errorWords } from "./error-words.ts";
import { bulk, type ErrorReply } from "./reply.ts";

/**
 * An error in plain words, for servers. The first word of `reply` is the code. In the machine, it counts as a defect of the
 * command, and the client does not get the words.
 */
export class CommandError extends Error {
  override readonly name: string = "CommandError";
  readonly reply: ByteString;

  constructor(reply: ByteString) {
    super(reply);
    this.reply = reply;
  }
}

/** The error of a command in the machine. */
export class DeclaredError extends CommandError {
  override readonly name: string = "DeclaredError";
  readonly declared: ErrorReply;

  constructor(declared: ErrorReply) {
    super(declared.text);
    this.declared = declared;
  }
}

/**
 * A command exceeds a limit of the whole commit. If it is nested, undoing only this command would not help, so the
 * outermost command fails.
 */
export class OverBudget extends DeclaredError {
  override readonly name: string = "OverBudget";
}

/** Ends a whole query. It is no reply, so no savepoint catches it. */
export class Interruption extends Error {}

/** Data, never words: arguments enter the digest. To quote another error, pass its reply. */
type Argument = ByteString | number | bigint | ErrorReply;

/** One argument for each of `{0}`, `{1}`, ... in the words. */
type ArgumentsOf<Words, Found extends Argument[] = []> = Words extends `${string}{${Found["length"]}}${string}`
  ? ArgumentsOf<Words, [...Found, Argument]>
  : Found;

export type DeclaredErrors<Table> = {
  readonly [Name in keyof Table]: {
    /** The error to throw. */
    (...args: ArgumentsOf<Table[Name]>): DeclaredError;
    /** The error to return. */
    reply(...args: ArgumentsOf<Table[Name]>): ErrorReply;
  };
};

/**
 * Declares the errors of a module. Call it once, at the top level of a file. The id of an error consists of its code and both
 * names: `SOLDOUT tickets.soldOut`. Ids and arguments are part of the state; the other words are not.
 *
 * @example
 * const errors = declareErrors("tickets", { soldOut: "SOLDOUT '{0}' has only {1} seats" });
 * throw errors.soldOut(show, seats);
 */
export function declareErrors<const Table extends Readonly<Record<string, string>>>(
  module: string,
  table: Table,
): DeclaredErrors<Table> {
  const entries = Object.entries(table).map(([name, words]) => {
    const code = /^[A-Z]+(?= [ -~]+$)/.exec(words)?.[0];
    invariant(
      code !== undefined,
      () => `the error ${module}.${name} must be one line of ASCII that begins with a code in capitals`,
    );
    const id = `${code} ${module}.${name}`;
    invariant(!errorWords.has(id), () => `two errors have the id ${id}`);
    errorWords.set(id, words);
    const reply = (...args: readonly Argument[]): ErrorReply =>
      declaredReply(
        id,
        args.map((arg) => (typeof arg === "object" ? arg : bulk(String(arg)))),
      );
    return [name, Object.assign((...args: readonly Argument[]) => new DeclaredError(reply(...args)), { reply })];
  });
  return Object.fromEntries(entries);
}
