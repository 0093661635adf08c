// The commits of the last minute, with which the subscriber of a proxy continues at this replica. Each tenant has a history of its
// messages, and one of its key changes. Both are kept in memory, and count in the account of the clients.
//
// Above the size limit, the largest history loses its oldest commits. So a flood shortens only the history to which it adds.
import { performance } from "node:perf_hooks";
import type { CommitIndex } from "@quorate/core";
import type { ByteString, Message, Publication } from "@quorate/machine";
import type { ClientMemory, MemoryUser } from "@quorate/server";
import { bytesOfChanges, bytesOfMessages, type Part } from "./delivery.ts";
import { areSent, isWanted, type KeyInterest } from "./key-events.ts";

export const AGE_MS_MAX = 60_000;
const COMMITS_MAX = 2 ** 16;
/** The part of the clients' memory for all histories. */
const MEMORY_SHARE = 1 / 16;
/** The part of a history which an overflow frees, so that the histories are not compared for each commit. */
const FREED_SHARE = 1 / 16;
const COMMIT_BYTES = 256;

interface History<Item = unknown> extends MemoryUser {
  /** The commits with items, oldest first. */
  readonly commits: Map<CommitIndex, { readonly items: readonly Item[]; readonly bytes: number }>;
  bytes: number;
  /** The last commit whose items were dropped. */
  dropped: CommitIndex;
}

/** The histories of one kind, by tenant. */
type Histories<Item = unknown> = Map<number, History<Item>>;

/** The settings under which a commit was applied. Consecutive commits with equal settings share one object. */
type Settings = Pick<Publication, "keyEventFlags" | "usersRevisionBefore">;

export type KeptPart = Part & Settings;

/** Why a replica cannot replay a commit. */
export type Shortfall = "restarted" | "too-old" | "buffer-full";

export class RecentCommits {
  /** The last commit whose messages this replica has begun to deliver. */
  last: CommitIndex;
  bytes = 0;
  readonly #memory: ClientMemory;
  /** Two rings with an entry for each commit. */
  readonly #times = new Float64Array(COMMITS_MAX);
  readonly #settings = new Array<Settings | undefined>(COMMITS_MAX);
  readonly #messages: Histories<Message> = new Map();
  readonly #changes: Histories<ByteString> = new Map();
  readonly #all: readonly Histories[] = [this.#messages, this.#changes];
  /** The last commit that this replica has not seen. */
  #unseen: CommitIndex;

  constructor(memory: ClientMemory, index: CommitIndex) {
    this.#memory = memory;
    this.last = this.#unseen = index;
  }

  /** Forgets all commits, and continues after this one. */
  restart(index: CommitIndex): void {
    for (const histories of this.#all) {
      for (const history of histories.values()) history.disconnect();
      histories.clear();
    }
    this.last = this.#unseen = index;
  }

  /** Adds the commit after `last`. */
  add(publication: Publication, messagesOf: ReadonlyMap<number, readonly Message[]>): void {
    const { changes, index, keyEventFlags, usersRevisionBefore } = publication;
    const before = this.#settings[placeOf(this.last)];
    const isAsBefore = before?.usersRevisionBefore === usersRevisionBefore && before.keyEventFlags === keyEventFlags;
    this.last = index;
    this.#times[placeOf(index)] = performance.now();
    this.#settings[placeOf(index)] = isAsBefore ? before : { keyEventFlags, usersRevisionBefore };
    for (const [tenant, messages] of messagesOf)
      this.#keep(this.#messages, tenant, messages, bytesOfMessages(messages));
    for (const [tenant, pages] of changes)
      if (areSent(tenant, keyEventFlags)) this.#keep(this.#changes, tenant, pages, bytesOfChanges(pages));
  }

  /** Returns a tenant's part of a commit up to `last`. It has the key changes only if subscriptions with this interest want them. */
  get(tenant: number, index: CommitIndex, interest: KeyInterest): KeptPart | Shortfall {
    if (index <= this.#unseen) return "restarted";
    if (this.#isOld(index)) return "too-old";
    const settings = this.#settings[placeOf(index)]!;
    const messages = itemsOf(this.#messages.get(tenant), index);
    const changes = isWanted(interest, tenant, settings.keyEventFlags) ? itemsOf(this.#changes.get(tenant), index) : [];
    return messages === undefined || changes === undefined ? "buffer-full" : { index, changes, messages, ...settings };
  }

  /** Removes the commits that are too old. Call it every second. */
  sweep(): void {
    for (const histories of this.#all)
      for (const [tenant, history] of histories) {
        this.#drop(history, (index) => this.#isOld(index));
        if (history.bytes === 0 && this.#isOld(history.dropped)) histories.delete(tenant);
      }
  }

  #isOld(index: CommitIndex): boolean {
    return index <= this.last - COMMITS_MAX || this.#times[placeOf(index)]! < performance.now() - AGE_MS_MAX;
  }

  /** Adds items of the last commit to a tenant's history. */
  #keep<Item>(histories: Histories<Item>, tenant: number, items: readonly Item[], itemBytes: number): void {
    const history = histories.get(tenant) ?? this.#addHistory(histories, tenant);
    const bytes = COMMIT_BYTES + itemBytes;
    history.commits.set(this.last, { items, bytes });
    history.bytes += bytes;
    this.bytes += bytes;
    this.#makeRoom();
    this.#memory.reserve(history, history.bytes);
  }

  #addHistory<Item>(histories: Histories<Item>, tenant: number): History<Item> {
    const disconnect = (): void => this.#drop(history, () => true);
    const history: History<Item> = { commits: new Map(), bytes: 0, dropped: 0, disconnect };
    histories.set(tenant, history);
    return history;
  }

  #makeRoom(): void {
    const bytesMax = MEMORY_SHARE * this.#memory.bytesMax;
    while (this.bytes > bytesMax) {
      const all = this.#all.flatMap((histories) => [...histories.values()]);
      const largest = all.reduce((most, history) => (history.bytes > most.bytes ? history : most));
      const kept = (1 - FREED_SHARE) * largest.bytes;
      this.#drop(largest, () => largest.bytes > kept);
    }
  }

  /** Drops the oldest commits of a history while the condition holds. */
  #drop(history: History, isDue: (index: CommitIndex) => boolean): void {
    for (const [index, { bytes }] of history.commits) {
      if (!isDue(index)) break;
      history.commits.delete(index);
      history.bytes -= bytes;
      history.dropped = index;
      this.bytes -= bytes;
    }
    this.#memory.reserve(history, history.bytes);
  }
}

const placeOf = (index: CommitIndex): number => index % COMMITS_MAX;

/** Returns the items of a commit, or undefined if they may have been dropped. */
const itemsOf = <Item>(history: History<Item> | undefined, index: CommitIndex): readonly Item[] | undefined =>
  history !== undefined && index <= history.dropped ? undefined : (history?.commits.get(index)?.items ?? []);
