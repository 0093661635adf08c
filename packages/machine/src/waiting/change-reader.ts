// Reads the change log for servers, and decodes its replies. A page has no gaps. Each replica has one reader, which follows the
// commits only while it has listeners.
import type { CommitIndex, Millis } from "@quorate/core";
import { type ByteString, bytesOf } from "../base/byte-string.ts";
import { databaseOf, keyOfName } from "../base/database-names.ts";
import type { Reply } from "../base/reply.ts";
import type { ObservedState, ReadOutcome } from "./observed-state.ts";

export interface KeyChange {
  readonly revision: number;
  /** As in Redis's keyspace notifications: `lpush`, `expired`. */
  readonly event: ByteString;
  /** Begins with the database if that is not 0. */
  readonly name: ByteString;
  readonly database: number;
  /** Empty if all keys were removed. */
  readonly key: ByteString;
  /** The key did not exist before. */
  readonly isNew: boolean;
  /** The key does not exist afterwards. */
  readonly isRemoved: boolean;
  readonly index: CommitIndex;
  /** Log time. */
  readonly time: Millis;
}

/** `next` is the revision at which the next page starts. */
export interface ChangePage {
  readonly kind: "page";
  readonly changes: readonly KeyChange[];
  readonly next: number;
}

/** The revision of the last change; 0 if there was none. */
export interface LastRevision {
  readonly kind: "revision";
  readonly revision: number;
}

/** A key as it is now, with the revision of its last change. */
export interface KeyValue {
  readonly kind: "value";
  readonly revision: number;
  readonly type: ByteString;
  readonly value: Reply;
}

/** `compacted`: the revision is no longer in the log. `gap`: it is in the future. `unavailable`: the state cannot be read now. */
export interface ChangeFailure {
  readonly kind: "failure";
  readonly code: "compacted" | "gap" | "unavailable";
  readonly why: string;
}

/**
 * Gets the changes after each commit; undefined: some are not known, because the state came from another member.
 * `isOneCommand`: all of them were made by the same command, or by time.
 */
export type ChangeListener = (changes: readonly KeyChange[] | undefined, isOneCommand: boolean) => void;

const PAGE_SIZE = 1000;

/** For callers that need a linearizable read. `lastRevisionIn` decodes the outcome. */
export const LAST_REVISION_QUERY: readonly Uint8Array[] = [bytesOf("CHANGES.RANGE")];

export function lastRevisionIn(outcome: ReadOutcome): LastRevision | ChangeFailure {
  return decode(outcome, ([, last]) => ({ kind: "revision", revision: integerIn(last) }));
}

/** Reads the own state of the replica, which may be out of date. */
export class ChangeReader {
  readonly #state: ObservedState;
  readonly #listeners = new Set<ChangeListener>();
  /** The first revision that the listeners did not get. */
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

  /** The change log stores no values. The value is null if the user may not read it. */
  value(key: ByteString, user: string): KeyValue | ChangeFailure | { readonly kind: "no-steps" } {
    const outcome = this.#state.readStale(["CHANGES.VALUES", key].map(bytesOf), user);
    if (outcome.kind === "reply" && outcome.reply.kind === "error" && outcome.reply.text.startsWith("QUOTA"))
      return { kind: "no-steps" };
    return decode(outcome, ([found]) => {
      const [revision, type, value] = itemsOf(found);
      return { kind: "value", revision: integerIn(revision), type: bytesIn(type), value: value! };
    });
  }

  /** Returns a function that removes the listener. */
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
    for (let count = PAGE_SIZE; count === PAGE_SIZE; ) {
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
