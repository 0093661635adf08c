// The changes of each commit, for servers that react to them. One object serves all servers of a replica, and reads the change
// log only while somebody listens.
import type { CommitIndex } from "@quorate/core";
import { type ByteString, bytesOf } from "../bytes/byte-string.ts";
import type { Reply } from "../reply/reply.ts";
import { databaseOf, databasePrefix } from "../state/databases.ts";
import { type ObservedState, queryState } from "./observed-state.ts";

export interface KeyChange {
  /** As in Redis's keyspace notifications: `lpush`, `expired`. */
  readonly event: ByteString;
  /** Begins with the database if that is not 0. */
  readonly name: ByteString;
  readonly database: number;
  /** Empty if all keys were removed. */
  readonly key: ByteString;
  /** The key did not exist before. */
  readonly isNew: boolean;
  readonly index: CommitIndex;
}

/**
 * Gets the changes after each commit; undefined: some are not known, because the state came from another member.
 * `isOneCommand`: all of them were made by the same command, or by time.
 */
export type ChangeListener = (changes: readonly KeyChange[] | undefined, isOneCommand: boolean) => void;

const PAGE_SIZE = 1000;
const SHARED = new WeakMap<ObservedState, RecentChanges>();

export class RecentChanges {
  readonly #state: ObservedState;
  readonly #listeners = new Set<ChangeListener>();
  /** The first revision that was not read. */
  #next = 1;
  #stopListening: (() => void) | undefined;

  private constructor(state: ObservedState) {
    this.#state = state;
  }

  static of(state: ObservedState): RecentChanges {
    let changes = SHARED.get(state);
    if (changes === undefined) SHARED.set(state, (changes = new RecentChanges(state)));
    return changes;
  }

  /** Returns a function that removes the listener. */
  listen(listener: ChangeListener): () => void {
    if (this.#listeners.size === 0) {
      this.#skipToEnd();
      this.#stopListening = this.#state.onCommit((_, commandCount) => this.#read(commandCount === 1));
    }
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
      if (this.#listeners.size === 0) this.#stopListening?.();
    };
  }

  #read(isOneCommand: boolean): void {
    for (let count = PAGE_SIZE; count === PAGE_SIZE; ) {
      const [next, page] = itemsOf(this.#query("CHANGES.READ", this.#next, "COUNT", PAGE_SIZE, "WITHEFFECTS"));
      if (next?.kind !== "integer") {
        this.#skipToEnd();
        this.#tell(undefined, false);
        return;
      }
      this.#next = Number(next.value);
      const changes = itemsOf(page).map(keyChange);
      count = changes.length;
      if (count > 0) this.#tell(changes, isOneCommand);
    }
  }

  #tell(changes: readonly KeyChange[] | undefined, isOneCommand: boolean): void {
    for (const listener of [...this.#listeners]) listener(changes, isOneCommand);
  }

  #skipToEnd(): void {
    const last = itemsOf(this.#query("CHANGES.RANGE"))[1];
    if (last?.kind === "integer") this.#next = Number(last.value) + 1;
  }

  #query(...words: readonly (string | number)[]): Reply | undefined {
    return queryState(
      this.#state,
      words.map((word) => bytesOf(String(word))),
    );
  }
}

const itemsOf = (reply: Reply | undefined): readonly Reply[] => (reply?.kind === "array" ? reply.items : []);
const bytesIn = (reply: Reply | undefined): ByteString => (reply?.kind === "bulk" ? reply.value : "");

function keyChange(change: Reply): KeyChange {
  const [, event, key, index, , effect] = itemsOf(change);
  const name = bytesIn(key);
  const database = databaseOf(name);
  return {
    event: bytesIn(event),
    name,
    database,
    key: name.slice(databasePrefix(database).length),
    isNew: bytesIn(effect) === "created",
    index: index?.kind === "integer" ? Number(index.value) : 0,
  };
}
