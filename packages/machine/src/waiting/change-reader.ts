// Reads the change log for servers, and decodes its replies. A page has no gaps. Each replica has one reader, which follows the
// commits only while it has listeners.
import type { CommitIndex, Millis } from "@quorate/core";
import { type ByteString, bytesOf } from "../base/byte-string.ts";
import { databaseOf, keyOfName } from "../base/database-names.ts";
import { refusalCode } from "../base/outcome.ts";
import type { Reply } from "../base/reply.ts";
import type { KeyEvent } from "../keys/change-log.ts";
import type { ObservedState, ReadOutcome } from "./observed-state.ts";

export interface KeyChange extends KeyEvent {
  readonly revision: number;
  /** The name of the key in the change log. It begins with the database's prefix, unless the database is 0. */
  readonly name: ByteString;
  /** Whether the change has removed the key. */
  readonly isRemoved: boolean;
  readonly index: CommitIndex;
  /** The log time of the change. */
  readonly time: Millis;
}

/** A page of the change log. `next` is the revision at which the next page starts. */
export interface ChangePage {
  readonly kind: "page";
  readonly changes: readonly KeyChange[];
  readonly next: number;
}

/**
 * The result of a successful read of the change log's newest revision. `revision` is that of the last change of any key, or 0 if
 * there was none.
 */
export interface LastRevision {
  readonly kind: "revision";
  readonly revision: number;
}

/** The result of reading a key's current type and value, with the revision of its last change. */
export interface KeyValue {
  readonly kind: "value";
  readonly revision: number;
  readonly type: ByteString;
  readonly value: Reply;
}

/**
 * The reason why the change log could not be read. `compacted`: the revision is no longer in the log. `gap`: it is in the future.
 * `unavailable`: the state cannot be read now.
 */
export interface ChangeFailure {
  readonly kind: "failure";
  readonly code: "compacted" | "gap" | "unavailable";
  readonly why: string;
}

/**
 * A function that gets the changes of keys after each commit. `changes` is undefined if some changes are not known, because the
 * replica has replaced its state with a snapshot from another member. `isOneCommand` says that all changes were made by the same
 * command, or by the passing of time, as in an expiry.
 */
export type ChangeListener = (changes: readonly KeyChange[] | undefined, isOneCommand: boolean) => void;

const PAGE_SIZE = 1000;

/**
 * The command that reads the revision of the last change of a key. It is for callers that need an up-to-date result, and so run
 * it themselves as a linearizable read. `lastRevisionIn` decodes the outcome.
 */
export const LAST_REVISION_QUERY: readonly Uint8Array[] = [bytesOf("CHANGES.RANGE")];

export function lastRevisionIn(outcome: ReadOutcome): LastRevision | ChangeFailure {
  return decode(outcome, ([, last]) => ({ kind: "revision", revision: integerIn(last) }));
}

/** Reads the change log from the replica's local state, which may be out of date. */
export class ChangeReader {
  readonly #state: ObservedState;
  readonly #listeners = new Set<ChangeListener>();
  /** The first revision that the listeners have not received yet. */
  #next = 1;
  #stopListening: (() => void) | undefined;

  constructor(state: ObservedState) {
    this.#state = state;
  }

  last(): LastRevision | ChangeFailure {
    return lastRevisionIn(this.#state.readStale(LAST_REVISION_QUERY));
  }

  page(from: number, count: number): ChangePage | ChangeFailure {
    const words = ["CHANGES.READ", String(from), "COUNT", String(count), "WITHEFFECTS"];
    return decode(this.#state.readStale(words.map(bytesOf)), ([next, changes]) => ({
      kind: "page",
      changes: itemsOf(changes).map(keyChange),
      next: integerIn(next),
    }));
  }

  /** Reads the current value of a key, because the change log stores no values. The value is null if the user may not read it. */
  value(key: ByteString, user: string): KeyValue | ChangeFailure | { readonly kind: "no-steps" } {
    const outcome = this.#state.readStale(["CHANGES.VALUES", key].map(bytesOf), user);
    if (outcome.kind === "reply" && refusalCode(outcome.reply) === "QUOTA") return { kind: "no-steps" };
    return decode(outcome, ([found]) => {
      const [revision, type, value] = itemsOf(found);
      return { kind: "value", revision: integerIn(revision), type: bytesIn(type), value: value! };
    });
  }

  /** Adds a listener for the changes of later commits. Returns a function that removes the listener. */
  listen(listener: ChangeListener): () => void {
    if (this.#listeners.size === 0) {
      this.#skipToEnd();
      this.#stopListening = this.#state.onCommit((_, commandCount) => this.#readCommit(commandCount === 1));
    }
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
      if (this.#listeners.size === 0) this.#stopListening?.();
    };
  }

  #readCommit(isOneCommand: boolean): void {
    for (let count = PAGE_SIZE; count === PAGE_SIZE;) {
      const page = this.page(this.#next, PAGE_SIZE);
      if (page.kind === "failure") {
        this.#skipToEnd();
        this.#tell(undefined, false);
        return;
      }
      this.#next = page.next;
      count = page.changes.length;
      if (count > 0) this.#tell(page.changes, isOneCommand);
    }
  }

  #tell(changes: readonly KeyChange[] | undefined, isOneCommand: boolean): void {
    for (const listener of [...this.#listeners]) listener(changes, isOneCommand);
  }

  #skipToEnd(): void {
    const last = this.last();
    if (last.kind === "revision") this.#next = last.revision + 1;
  }
}

function decode<T>(outcome: ReadOutcome, read: (items: readonly Reply[]) => T): T | ChangeFailure {
  if (outcome.kind === "refused") return { kind: "failure", code: "unavailable", why: outcome.reason };
  if (outcome.kind === "indeterminate") return { kind: "failure", code: "unavailable", why: outcome.why };
  if (outcome.reply.kind === "array") return read(outcome.reply.items);
  if (outcome.reply.kind !== "error") return { kind: "failure", code: "unavailable", why: "unexpected reply" };
  const [word, ...rest] = outcome.reply.text.split(" ");
  const code = word === "COMPACTED" ? "compacted" : word === "GAP" ? "gap" : "unavailable";
  return { kind: "failure", code, why: rest.join(" ") };
}

const itemsOf = (reply: Reply | undefined): readonly Reply[] => (reply?.kind === "array" ? reply.items : []);
const bytesIn = (reply: Reply | undefined): ByteString => (reply?.kind === "bulk" ? reply.value : "");
const integerIn = (reply: Reply | undefined): number => (reply?.kind === "integer" ? Number(reply.value) : 0);

function keyChange(change: Reply): KeyChange {
  const [revision, event, key, index, time, effect] = itemsOf(change);
  const name = bytesIn(key);
  const database = databaseOf(name);
  return {
    revision: integerIn(revision),
    event: bytesIn(event),
    name,
    database,
    key: keyOfName(name),
    isNew: bytesIn(effect) === "created",
    isRemoved: bytesIn(effect) === "removed",
    index: integerIn(index),
    time: integerIn(time),
  };
}
