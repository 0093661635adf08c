// Atomic groups of commands: transactions with conditions, and optimistic updates.
import type { JsonReply } from "./base/api.ts";
import { type Deadline, sleep } from "./base/clock.ts";
import { type Command, type RepliesOf, read, type Sender, type Word, write } from "./base/command.ts";
import { CommittedError, mapOutcome, type Outcome, QuorateError, RejectedError, unwrapAll } from "./base/errors.ts";
import { errorIn, integer, isCommittedError, list, tuple } from "./base/reply.ts";

/** A condition of a transaction, created by `check`. */
export interface Condition {
  readonly words: readonly Word[];
}

/** The operator with which a condition of a transaction compares. */
type Comparison = "=" | "!=" | "<" | ">";

/** The functions that create the conditions of a transaction. */
export const check: {
  /** Returns a condition that compares the string at `key` with `value`, byte by byte. A missing key is not equal to any value. */
  value(key: Word, comparison: Comparison, value: Word): Condition;
  /** Compares the revision of a key's last change; 0 if the key is missing. */
  revision(key: Word, comparison: Comparison, revision: number): Condition;
  exists(key: Word): Condition;
  missing(key: Word): Condition;
  /**
   * A condition that is true if the fencing token `token` belongs to a current holder of the lock, semaphore or election at
   * `key`.
   */
  fence(key: Word, token: number): Condition;
} = {
  value: (key, comparison, value) => ({ words: ["VALUE", key, comparison, value] }),
  revision: (key, comparison, revision) => ({ words: ["REVISION", key, comparison, revision] }),
  exists: (key) => ({ words: ["EXISTS", key] }),
  missing: (key) => ({ words: ["MISSING", key] }),
  fence: (key, token) => ({ words: ["FENCE", key, token] }),
};

/** Conditions and two lists of commands. The cluster checks the conditions and runs one of the lists, all in one atomic step. */
export interface Transaction<T extends readonly Command[], E extends readonly Command[]> {
  /** The conditions that select between `do` and `else`. Default: no condition. */
  readonly if?: readonly Condition[];
  /** The commands to run if all conditions hold. */
  readonly do?: T;
  /** The commands to run if a condition does not hold. */
  readonly else?: E;
}

/** The result of a transaction. If `held` is true, `replies` are those of `do`, and otherwise those of `else`. */
export type TransactionReply<T extends readonly Command[], E extends readonly Command[]> =
  { readonly held: true; readonly replies: RepliesOf<T> } | { readonly held: false; readonly replies: RepliesOf<E> };

export function transactionCommand<const T extends readonly Command[], const E extends readonly Command[]>(
  transaction: Transaction<T, E>,
): Command<TransactionReply<T, E>> {
  const { if: conditions = [], do: whenTrue = [], else: whenFalse = [] } = transaction;
  const words: Word[] = ["TXN"];
  if (conditions.length > 0) words.push("IF", ...conditions.flatMap((condition) => condition.words));
  words.push("THEN", ...nested(whenTrue));
  if (whenFalse.length > 0) words.push("ELSE", ...nested(whenFalse));
  return write(
    (reply) => {
      const [held, replies] = tuple(reply, 2);
      const commands = integer(held!) === 1 ? whenTrue : whenFalse;
      return { held: commands === whenTrue, replies: decodeAll(commands, replies!) } as TransactionReply<T, E>;
    },
    ...words,
  );
}

/** Encodes commands as arguments of another command. The words of each command are preceded by their count. */
function nested(commands: readonly Command[]): Word[] {
  return commands.flatMap(({ words }) => [words.length, ...words]);
}

function decodeAll(commands: readonly Command[], replies: JsonReply): unknown[] {
  const items = list((reply) => reply)(replies);
  return commands.map((command, at) => command.decode(items[at] ?? null));
}

/** The command that reads the newest revision. Every later change has a higher revision. */
export const lastRevision: Command<number> = read((reply) => integer(tuple(reply, 2)[1]!), "CHANGES.RANGE");

const RETRY_MS_MAX = 200;

/**
 * Runs an optimistic transaction. It calls `decide`, which may read `keys`, and applies the commands that `decide` returns only
 * if none of `keys` has changed since that call. Otherwise it starts again, and throws `CONFLICT` once the deadline has passed.
 * Returns the replies, or undefined if `decide` returns undefined.
 */
export async function update<const C extends readonly Command[]>(
  client: Sender,
  keys: readonly Word[],
  decide: () => Promise<C | undefined> | C | undefined,
  deadline: Deadline,
): Promise<RepliesOf<C> | undefined> {
  for (let attempt = 1; ; attempt++) {
    // Read before `decide` reads the keys, so that no later change is missed.
    const revision = await client.run(lastRevision);
    const commands = await decide();
    if (commands === undefined) return undefined;
    const watched = keys.flatMap((key) => [key, revision]);
    const replies = await client.run(write((reply) => reply, "TXN.EXEC", keys.length, ...watched, ...nested(commands)));
    if (replies !== null) return updateReplies(commands, list((reply) => reply)(replies));
    if (deadline.isOver) {
      throw new QuorateError(
        "CONFLICT",
        `nothing was written: other clients changed ${keys.map(String).join(", ")} during each of ${attempt} attempts; ` +
          "try again later, use a longer timeoutMs, or take a lock first",
      );
    }
    await sleep(Math.random() * Math.min(RETRY_MS_MAX, 2 ** attempt), deadline.signal);
  }
}

/**
 * Decodes the replies to the commands of `client.update`, and throws a `PipelineError` if one is an error. The error lists an
 * outcome for each command, because a command that fails in `TXN.EXEC` does not undo the others.
 */
function updateReplies<C extends readonly Command[]>(commands: C, replies: readonly JsonReply[]): RepliesOf<C> {
  const outcomes = replies.map((reply, at): Outcome<unknown> => {
    const error = errorIn(reply);
    if (error === undefined)
      return mapOutcome({ kind: "committed", value: reply, index: undefined }, commands[at]!.decode);
    const text = `${error.code} ${error.message}`;
    return isCommittedError(reply)
      ? { kind: "committed", error: new CommittedError(error.code, text), index: undefined }
      : { kind: "rejected", error: new RejectedError(error.code, text) };
  });
  return unwrapAll(outcomes) as RepliesOf<C>;
}
