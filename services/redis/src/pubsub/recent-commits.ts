// The commits of the last minute, with which the subscriber of a proxy continues at this replica. Their messages are kept in memory,
// and count in the account of the clients. Their key changes are in the change log.
//
// Above the size limit, the tenant with the most bytes loses its oldest messages. So a flood costs only its own tenant's.
import { performance } from "node:perf_hooks";
import type { CommitIndex } from "@quorate/core";
import type { Message, Publication } from "@quorate/machine";
import type { ClientMemory, MemoryUser } from "@quorate/server";
import { bytesOfMessages } from "./delivery.ts";

export const AGE_MS_MAX = 60_000;
const COMMITS_MAX = 2 ** 16;
/** The number of values that the ring has for each commit: its time, and the numbers of its publication. */
const FIELDS = 5;
/** The part of the clients' memory for the messages of all tenants. */
const MEMORY_SHARE = 1 / 16;
/** The part of that limit which an overflow frees, so that the tenants are not compared for each commit. */
const FREED_SHARE = 1 / 16;
const COMMIT_BYTES = 128;

interface OfTenant extends MemoryUser {
  /** The commits with messages, oldest first. */
  readonly commits: Map<CommitIndex, { readonly messages: readonly Message[]; readonly bytes: number }>;
  bytes: number;
  /** The last commit whose messages were dropped. */
  dropped: CommitIndex;
}

/** Why a replica cannot replay a commit. */
export type Shortfall = "restarted" | "too-old" | "buffer-full";

export class RecentCommits {
  /** The last commit whose messages this replica has begun to deliver. */
  last: CommitIndex;
  bytes = 0;
  readonly #memory: ClientMemory;
  readonly #ring = new Float64Array(FIELDS * COMMITS_MAX);
  readonly #tenants = new Map<number, OfTenant>();
  /** The last commit that this replica has not seen. */
  #unseen: CommitIndex;

  constructor(memory: ClientMemory, index: CommitIndex) {
    this.#memory = memory;
    this.last = this.#unseen = index;
  }

  /** Forgets all commits, and continues after this one. */
  restart(index: CommitIndex): void {
    for (const own of this.#tenants.values()) this.#drop(own, () => true);
    this.#tenants.clear();
    this.last = this.#unseen = index;
  }

  /** Adds the commit after `last`. */
  add(publication: Publication, messagesOf: ReadonlyMap<number, readonly Message[]>): void {
    const { index, revision, revisionBefore, tenantBits, usersRevisionBefore } = publication;
    this.last = index;
    this.#ring.set([performance.now(), revisionBefore, revision, usersRevisionBefore, tenantBits], placeOf(index));
    for (const [tenant, messages] of messagesOf) {
      const [own, bytes] = [
        this.#tenants.get(tenant) ?? this.#addTenant(tenant),
        COMMIT_BYTES + bytesOfMessages(messages),
      ];
      own.commits.set(index, { messages, bytes });
      own.bytes += bytes;
      this.bytes += bytes;
      this.#makeRoom();
      this.#memory.reserve(own, own.bytes);
    }
  }

  /** Returns a tenant's part of a commit up to `last`. */
  get(tenant: number, index: CommitIndex): Publication | Shortfall {
    if (index <= this.#unseen) return "restarted";
    if (this.#isOld(index)) return "too-old";
    const [own, ring, at] = [this.#tenants.get(tenant), this.#ring, placeOf(index)];
    if (own !== undefined && index <= own.dropped) return "buffer-full";
    const messages = own?.commits.get(index)?.messages ?? [];
    return {
      index,
      messages,
      revisionBefore: ring[at + 1]!,
      revision: ring[at + 2]!,
      usersRevisionBefore: ring[at + 3]!,
      tenantBits: ring[at + 4]!,
    };
  }

  /** Removes the messages that are too old. Call it every second. */
  sweep(): void {
    for (const [tenant, own] of this.#tenants) {
      this.#drop(own, (index) => this.#isOld(index));
      if (own.bytes === 0 && this.#isOld(own.dropped)) this.#tenants.delete(tenant);
    }
  }

  #isOld(index: CommitIndex): boolean {
    return index <= this.last - COMMITS_MAX || this.#ring[placeOf(index)]! < performance.now() - AGE_MS_MAX;
  }

  #addTenant(tenant: number): OfTenant {
    const own: OfTenant = { commits: new Map(), bytes: 0, dropped: 0, disconnect: () => this.#drop(own, () => true) };
    this.#tenants.set(tenant, own);
    return own;
  }

  #makeRoom(): void {
    const bytesMax = MEMORY_SHARE * this.#memory.bytesMax;
    while (this.bytes > bytesMax) {
      const largest = [...this.#tenants.values()].reduce((most, own) => (own.bytes > most.bytes ? own : most));
      const kept = (1 - FREED_SHARE) * largest.bytes;
      this.#drop(largest, () => largest.bytes > kept);
    }
  }

  /** Drops a tenant's oldest commits while the condition holds. */
  #drop(own: OfTenant, isDue: (index: CommitIndex) => boolean): void {
    for (const [index, { bytes }] of own.commits) {
      if (!isDue(index)) break;
      own.commits.delete(index);
      own.bytes -= bytes;
      own.dropped = index;
      this.bytes -= bytes;
    }
    this.#memory.reserve(own, own.bytes);
  }
}

const placeOf = (index: CommitIndex): number => FIELDS * (index % COMMITS_MAX);
