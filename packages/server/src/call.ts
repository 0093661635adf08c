// Commands from code that holds a replica: words in, a plain value out, or an error. They are ordered and timed out like the
// commands of any client, but without permissions: such code has the key and the disk of the replica anyway.
import { type ByteString, bytesOf, type Reply, textOf, utf8 } from "@quorate/machine";
import { Connection } from "./connection/connection.ts";
import type { RunOptions } from "./connection/entry.ts";
import { failureOf, partsOf } from "./failure.ts";
import type { Replica } from "./replica.ts";
import { assertRunning } from "./running-replica.ts";

/** A word of a command. Strings are sent as UTF-8, numbers in decimal. */
export type Word = string | number | bigint | Uint8Array;

/**
 * The reply of a command as a JavaScript value. Stored bytes are a string if they are valid UTF-8, else a `Uint8Array`. Integers
 * are bigints if a number would not be exact. In the reply of a transaction, a `CallError` stands for a failed command.
 */
export type Value =
  string | number | bigint | boolean | null | Uint8Array | CallError | readonly Value[] | ReadonlyMap<Value, Value>;

/** The error of a failed command. Check `outcome` before you repeat the command. */
export class CallError extends Error {
  override readonly name: string = "CallError";
  /** First word of the error: `WRONGTYPE`, `NOQUORUM`, `REFUSED`, …; `INDETERMINATE` for an unknown outcome. */
  readonly code: string;
  /**
   * What happened to the command. `rejected`: it was not applied and never will be. `indeterminate`: it may have been applied, or
   * may be applied later. `committed`: it has failed after an effect, which remains, as a script can.
   */
  readonly outcome: "rejected" | "indeterminate" | "committed";

  constructor(outcome: CallError["outcome"], code: string, message: string) {
    super(message);
    this.outcome = outcome;
    this.code = code;
  }
}

/** The options of one command that `tryCall` runs. */
export interface TryCallOptions {
  /** Time limit for an outcome; default 10 s. */
  readonly timeoutMs?: number;
  /** Whether to read the replica's local state, without a quorum. That state may be out of date. */
  readonly stale?: boolean;
  /** Returns stored values as bytes, even if they are text. */
  readonly bytes?: boolean;
  /**
   * The user as which the command runs. The name is written to the log, and modules can read it. In a cluster with users, the
   * command has this user's permissions. Default: no user, and all permissions. In signed-command mode, a write needs a user that
   * is bound to this member.
   */
  readonly user?: string;
  /**
   * The session and sequence number of the command. With them, the command is applied once, however often it is sent.
   * `SESSION.OPEN` creates a session.
   */
  readonly session?: {
    /** The reply of `SESSION.OPEN`. */
    readonly id: string;
    /** The number of the command in the session, from 1. */
    readonly sequence: number;
    /** The number up to which the caller has received all replies, or 0. The cluster may delete those replies. */
    readonly acknowledgedUpTo: number;
  };
}

/** The result of `tryCall`. The command has succeeded if `error` is undefined. */
export type CallOutcome<T extends Value = Value> =
  /** The command has succeeded. `index` is the commit of the state that the value reflects. */
  | { readonly kind: "committed"; readonly value: T; readonly error?: undefined; readonly index: number }
  /** The command has failed after an effect, which remains. */
  | { readonly kind: "committed"; readonly value?: undefined; readonly error: CallError; readonly index: number }
  /** The command was not applied. */
  | { readonly kind: "rejected"; readonly error: CallError }
  /** The outcome is not known. With a session, it is safe to send the command again. */
  | { readonly kind: "indeterminate"; readonly error: CallError };

/**
 * Runs a command and returns its reply. Throws a `CallError` if it fails or its outcome is not known. `T` is not
 * checked.
 *
 * @example
 * await call(replica, "SET", "greeting", "hello");
 * const visits = await call<number>(replica, "INCR", "visits");
 */
export async function call<T extends Value = Value>(
  replica: Replica,
  ...words: readonly [name: string, ...Word[]]
): Promise<T> {
  const outcome = await tryCall<T>(replica, words);
  if (outcome.error === undefined) return outcome.value;
  throw outcome.error;
}

/** Runs a command like `call`, but takes options, and returns the outcome instead of throwing a `CallError`. */
export function tryCall<T extends Value = Value>(
  replica: Replica,
  words: readonly [name: string, ...Word[]],
  { timeoutMs, stale, bytes = false, user, session }: TryCallOptions = {},
): Promise<CallOutcome<T>> {
  assertRunning(replica);
  assertWords(words);
  const name = words[0].toUpperCase();
  if (replica.commands.get(words[0].toLowerCase())?.flags.includes("connection") === true) {
    const message = `${name} was refused: it needs a connection that outlives the call; use TXN`;
    return Promise.resolve({ kind: "rejected", error: new CallError("rejected", "ERR", message) });
  }
  const options: RunOptions = {
    ...(stale === undefined ? {} : { stale }),
    ...(session === undefined ? {} : { session }),
  };
  return new Promise((resolve) => {
    const onBroken = (): void => connection.close();
    const access = replica.connections.trustedAccess;
    const connection = new Connection({ replica, access, deadlineMs: timeoutMs, onBroken });
    connection.user = user;
    connection.run(
      words.map(bytesOfWord),
      (reply, _, index) => {
        // Close the connection later, because it is still processing this answer.
        queueMicrotask(() => connection.close());
        if (reply.kind !== "error") {
          resolve({ kind: "committed", value: toValue(reply, bytes) as T, index });
          return;
        }
        const failure = failureOf(reply, session !== undefined);
        if (failure === undefined) {
          const { code, message } = partsOf(reply);
          const text = `${name} failed after an effect, which remains: ${code} ${message}`;
          resolve({ kind: "committed", error: new CallError("committed", code, text), index });
          return;
        }
        const { code, message, outcome } = failure;
        const text =
          outcome === "rejected"
            ? `${name} was refused: ${code} ${message}`
            : `the outcome of ${name} is not known: ${message}`;
        resolve({ kind: outcome, error: new CallError(outcome, code, text) });
      },
      options,
    );
  });
}

const isWord = (word: unknown): boolean =>
  word instanceof Uint8Array || ["string", "number", "bigint"].includes(typeof word);

/** Throws for a value that would otherwise be stored as the text `undefined` or `[object Object]`. */
function assertWords(words: readonly Word[]): void {
  if (!Array.isArray(words) || !isWord(words[0]))
    throw new TypeError('the command has no name; write call(replica, "GET", key) or tryCall(replica, ["GET", key])');
  const wrong = words.findIndex((word) => !isWord(word));
  if (wrong !== -1)
    throw new TypeError(`argument ${wrong} of ${words[0]} is not a string, a number or a Uint8Array; convert it first`);
}

function bytesOfWord(word: Word): Uint8Array {
  return word instanceof Uint8Array ? word : bytesOf(utf8(String(word)));
}

/** Converts a reply to a `Value`. With `asBytes`, stored values are returned as bytes, even if they are text. */
function toValue(reply: Reply, asBytes: boolean): Value {
  const of = (each: Reply): Value => toValue(each, asBytes);
  switch (reply.kind) {
    case "simple":
      return reply.text;
    case "bulk":
      return stored(reply.value, asBytes);
    case "verbatim":
      return stored(reply.text, asBytes);
    case "integer":
    case "double":
    case "boolean":
      return reply.value;
    case "dual":
      return of(reply.resp3);
    case "decimal":
      return Number(reply.text);
    case "null":
    case "null-array":
      return null;
    case "array":
    case "set":
      return reply.items.map(of);
    case "map":
    case "named":
      return new Map(reply.entries.map(([key, value]) => [of(key), of(value)]));
    case "pairs":
      return reply.entries.map(([left, right]) => [of(left), of(right)]);
    case "error": {
      const { code, message } = partsOf(reply);
      // An error that a script has put into its reply is no result of a command, and promises nothing.
      return new CallError(reply.effect === "none" ? "rejected" : "committed", code, message);
    }
    default:
      return reply satisfies never;
  }
}

function stored(value: ByteString, asBytes: boolean): string | Uint8Array {
  return (asBytes ? undefined : textOf(value)) ?? bytesOf(value);
}
