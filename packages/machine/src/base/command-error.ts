// Errors of commands. A module declares its errors once, with `declareErrors`. A command that throws one is undone, and the error
// is its reply.
import { invariant } from "@quorate/core";
import type { ByteString } from "./byte-string.ts";
import { declaredReply, errorWords } from "./error-words.ts";
import { bulk, type ErrorReply, withEffect } from "./reply.ts";

/**
 * An error reply with free text, for use in servers. The first word of `reply` is the error code. The state machine must throw a
 * `DeclaredError` instead: there, this error counts as a defect of the command, and the client does not get the text.
 */
export class CommandError extends Error {
  override readonly name: string = "CommandError";
  readonly reply: ByteString;

  constructor(reply: ByteString) {
    super(reply);
    this.reply = reply;
  }
}

/** An error from `declareErrors`, which a command in the machine throws to fail with this reply. */
export class DeclaredError extends CommandError {
  override readonly name: string = "DeclaredError";
  readonly declared: ErrorReply;

  constructor(declared: ErrorReply) {
    super(declared.text);
    this.declared = declared;
  }
}

/**
 * The error for a unit of work that exceeds a limit on its steps or bytes. A nested command shares these limits with the commands
 * around it, so undoing only the nested command would not help, and the outermost command fails.
 */
export class OverBudget extends DeclaredError {
  override readonly name: string = "OverBudget";
}

/**
 * An exception that aborts a whole query, such as `DeadlinePassed`, after which the replica retries the query. If a command
 * inside the query throws it, it is not converted into an error reply of that command, as other errors are.
 */
export class Interruption extends Error {}

/**
 * A value that fills a placeholder in the text of a declared error. It must be data, such as a key or a number, and never
 * wording. Arguments enter the digest, so they must be equal in all versions, while wording may change. To quote another error,
 * pass its reply.
 */
type Argument = ByteString | number | bigint | ErrorReply;

/** The tuple type with one `Argument` for each placeholder `{0}`, `{1}`, ... in an error's text. */
type ArgumentsOf<Words, Found extends Argument[] = []> = Words extends `${string}{${Found["length"]}}${string}`
  ? ArgumentsOf<Words, [...Found, Argument]>
  : Found;

export type DeclaredErrors<Table> = {
  readonly [Name in keyof Table]: {
    /** Creates the error as an exception, to be thrown. */
    (...args: ArgumentsOf<Table[Name]>): DeclaredError;
    /** Creates the error as a reply, to be returned. */
    reply(...args: ArgumentsOf<Table[Name]>): ErrorReply;
  };
};

/**
 * Declares the errors of a module. Call it once, at the top level of a file. The id of an error consists of its code, the
 * module's name and its own name: `SOLDOUT tickets.soldOut`. Only the id and the arguments of an error enter the replicated
 * state, so a later version may change the rest of the text.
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
        args.map((arg) => (typeof arg === "object" ? withEffect(arg, undefined) : bulk(String(arg)))),
      );
    return [name, Object.assign((...args: readonly Argument[]) => new DeclaredError(reply(...args)), { reply })];
  });
  return Object.fromEntries(entries);
}
