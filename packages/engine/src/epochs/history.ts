// Applies the commits of all epochs to the state machine, and keeps the recent ones for followers.
//
// The history is in memory only. A follower that needs an older commit takes a snapshot.
import {
  type CommitIndex,
  concatBytes,
  type Digest,
  isDigestDue,
  type Membership,
  type Millis,
  Reader,
  readSkips,
  type Skips,
  toHex,
  Writer,
  writeSkips,
} from "@quorate/core";
import { readPoint, writePoint } from "../messages.ts";
import type { CommitPoint } from "../order/commit.ts";
import type { Commit, CommittedBlock, Loop, Progress, StateRestore, Ticket } from "../ports.ts";
import type { Keys, SupervisedMachine, SupervisorPorts } from "../supervisor-interface.ts";
import type { Claim, Subject } from "./frames.ts";

/**
 * A commit in a form that is valid beyond its epoch: its blocks name their authors by member number, not by position in the
 * committee.
 */
export interface EpochCommit<T extends Ticket = Ticket> extends Commit<T> {
  readonly epoch: number;
  readonly skips: Skips;
  /**
   * The digest of the state after this commit, as reported by the source that supplied the commit. Present only for the periodic
   * commits after which all replicas compute a digest.
   */
  readonly stateDigest?: Digest | undefined;
  readonly blocks: readonly (CommittedBlock<T> & { payload: Uint8Array; tickets: readonly T[] | undefined })[];
}

/** A commit point, together with the epoch to whose DAG it belongs. */
export interface EpochPoint {
  readonly epoch: number;
  readonly point: CommitPoint;
}

interface Entry<T extends Ticket> {
  readonly commit: EpochCommit<T>;
  /** The approximate memory that this commit takes while it is kept in the history, in bytes. */
  readonly weight: number;
  /**
   * The digest of this replica's state after the commit. Present only for the periodic commits after which all replicas compute a
   * digest.
   */
  stateDigest: Digest | undefined;
  hasCounterDecided: boolean;
  /** The hash and the size of the encoded commit, cached once a follower has needed them. */
  encoded: { readonly hash: Uint8Array; readonly bytes: number } | undefined;
}

/**
 * The estimated memory of a block in addition to its payload, in bytes. The estimate is high, so that small commits cannot fill
 * the heap.
 */
const BLOCK_WEIGHT = 1024;
/**
 * The memory limit for the recent commits that a replica keeps while it has no follower, in bytes. It is small, because these
 * commits are then needed only by a member that has missed the last commits of an epoch.
 */
const RECENT_WEIGHT_MAX = 1024 * BLOCK_WEIGHT;
/**
 * The size limit for a range of commits that is sent to a follower under one claim, in estimated bytes of memory. The first
 * commit of the range does not count towards the limit.
 */
const CLAIM_WEIGHT_MAX = 2 * 1024 * 1024;
/**
 * The number of consecutive digest mismatches between an observer and its source after which the observer concludes that its own
 * state is wrong. A single mismatch could also mean that the source is wrong. But a wrong source compares its digests with the
 * other members too, and would have detected its error before this many mismatches.
 */
export const DIFFERENCES_MAX = 3;
const NO_BYTES = new Uint8Array(0);

export class History<T extends Ticket> {
  readonly #machine: SupervisedMachine<T>;
  readonly #keys: Keys;
  readonly #loop: Loop;
  readonly #followedWeightMax: number;
  readonly #advanced: (isMembershipNew: boolean) => void;
  /**
   * The recent commits, oldest first and without gaps. The array elements before position `#first` are unused. The last commit
   * may be only partly applied.
   */
  #entries: (Entry<T> | undefined)[] = [];
  #first = 0;
  #weight = 0;
  #index: CommitIndex;
  #membership: Membership;
  /** Log time after the last commit. */
  time: Millis;
  /** When the state last changed, by the monotonic clock. */
  appliedAt: Millis = Number.NEGATIVE_INFINITY;
  /**
   * Whether a peer may be a follower of this replica. If so, the replica keeps a larger number of its recent commits in memory,
   * so that it can send them to that peer.
   */
  isFollowed = false;
  /**
   * The indexes of the commits after which this replica's state digest differed from its source's, since the digests last
   * matched. Only the first `DIFFERENCES_MAX` are kept.
   */
  differences: readonly CommitIndex[] = [];

  /**
   * Creates the object that applies commits to the state machine and keeps the recent ones. `advanced` is called after each
   * change of the state.
   */
  constructor(
    { keys, loop, machine }: Pick<SupervisorPorts<T>, "keys" | "loop" | "machine">,
    followedWeightMax: number,
    advanced: (isMembershipNew: boolean) => void,
  ) {
    this.#machine = machine;
    this.#keys = keys;
    this.#loop = loop;
    this.#followedWeightMax = followedWeightMax;
    this.#advanced = advanced;
    this.#index = machine.index;
    this.#membership = machine.membership;
    this.time = machine.time;
  }

  /** The index of the last commit that the state machine has completely applied. */
  get index(): CommitIndex {
    this.#refresh();
    return this.#index;
  }

  /** The membership after the last completely applied commit. */
  get membership(): Membership {
    this.#refresh();
    return this.#membership;
  }

  /** See `StateMachine.lacksCounts`. */
  get lacksCounts(): boolean {
    return this.#machine.lacksCounts === true;
  }

  /** The commit that the state machine has begun to apply and has not finished, or undefined if there is none. */
  get partial(): EpochCommit<T> | undefined {
    const commit = this.#entries.at(-1)?.commit;
    return commit !== undefined && commit.index > this.index ? commit : undefined;
  }

  /**
   * Applies the next commit, or a part of it. Unless the result is `done`, call this method again with the unfinished commit,
   * which `partial` returns.
   */
  apply(commit: EpochCommit<T>): Progress {
    if (commit !== this.partial) this.#add(commit);
    const progress = this.#machine.apply(commit);
    this.#refresh();
    return progress;
  }

  restore(): StateRestore {
    const restore = this.#machine.restore();
    return {
      ...restore,
      finish: (index, digest) => {
        if (!restore.finish(index, digest)) return false;
        this.#entries = [];
        this.#first = this.#weight = 0;
        this.differences = [];
        // The new state may have the index of the old one.
        this.#index = -1;
        this.#refresh();
        return true;
      },
    };
  }

  /** Returns the digest of the current state. Do not call it while a commit is partly applied. */
  digest(): Digest {
    return this.#entry(this.index)?.stateDigest ?? this.#machine.digest();
  }

  /**
   * Returns the claim that describes the current state by its last commit and its digest. `at` is the epoch and commit point to
   * include in the claim, if any. Do not call this method while a commit is partly applied.
   */
  stateClaim(at: EpochPoint | undefined): Claim {
    const point = at === undefined ? NO_BYTES : encodePoint(at);
    return { first: 0, last: this.index, bytes: 0, digest: this.digest(), point };
  }

  /**
   * Returns the claim (hash and size) for the commits from `first` to `last`. Returns undefined if these commits are not all in
   * memory, or if they are too large for one claim.
   */
  claim({ first, last }: Subject): Claim | undefined {
    if (last < first || this.lastOfClaim(first, last) !== last) return undefined;
    const encoded = this.#range(first, last).map((entry) => {
      if (entry.encoded !== undefined) return entry.encoded;
      const bytes = encodeCommit(entry);
      return (entry.encoded = { hash: this.#keys.hash(bytes), bytes: bytes.length });
    });
    const hashes = encoded.map(({ hash }) => hash);
    const bytes = encoded.reduce((sum, each) => sum + each.bytes, 0);
    return { first, last, bytes, digest: digestOfHashes(this.#keys, hashes), point: NO_BYTES };
  }

  /**
   * Chooses the end of a range of commits that members will sign as one claim. Returns the last commit, at most `until`, with
   * which a range that starts at `first` stays within the size limit `CLAIM_WEIGHT_MAX`. Returns undefined if commit `first` is
   * not in memory.
   */
  lastOfClaim(first: CommitIndex, until: CommitIndex): CommitIndex | undefined {
    if (first > this.index || this.#entry(first) === undefined) return undefined;
    let last = first;
    for (let weight = 0; last < Math.min(until, this.#index); last++) {
      weight += this.#entry(last + 1)!.weight;
      if (weight > CLAIM_WEIGHT_MAX) break;
    }
    return last;
  }

  /** Encodes the commits from `first` to `last` for a follower. */
  encode({ first, last }: Subject): Uint8Array {
    return concatBytes(this.#range(first, last).map(encodeCommit));
  }

  #entry(index: CommitIndex): Entry<T> | undefined {
    const at = index - (this.#entries[this.#first]?.commit.index ?? Number.POSITIVE_INFINITY);
    return at < 0 ? undefined : this.#entries[this.#first + at];
  }

  #range(first: CommitIndex, last: CommitIndex): readonly Entry<T>[] {
    return Array.from({ length: last - first + 1 }, (_, at) => this.#entry(first + at)!);
  }

  #add(commit: EpochCommit<T>): void {
    let weight = 0;
    for (const block of commit.blocks) {
      const { payload } = block;
      weight += BLOCK_WEIGHT + payload.length;
      // A view keeps its whole buffer in memory, and a peer can fill the rest of that buffer with other frames.
      if (this.isFollowed && payload.buffer.byteLength > BLOCK_WEIGHT + payload.length)
        block.payload = new Uint8Array(payload);
    }
    const weightMax = this.isFollowed ? this.#followedWeightMax : RECENT_WEIGHT_MAX;
    while (this.#weight > weightMax) {
      this.#weight -= this.#entries[this.#first]!.weight;
      this.#entries[this.#first++] = undefined;
    }
    if (2 * this.#first > this.#entries.length) {
      this.#entries = this.#entries.slice(this.#first);
      this.#first = 0;
    }
    this.#entries.push({ commit, weight, stateDigest: undefined, hasCounterDecided: false, encoded: undefined });
    this.#weight += weight;
  }

  /**
   * Updates the cached commit index, membership and time from the state machine. Every access does this, because the state
   * machine can advance without this class: taking a backup also completes a partly applied commit.
   */
  #refresh(): void {
    const machine = this.#machine;
    if (machine.index === this.#index) return;
    const before = this.#membership;
    this.#index = machine.index;
    this.#membership = machine.membership;
    const entry = this.#entries.at(-1);
    if (entry?.commit.index === this.#index) entry.hasCounterDecided = machine.counterDecidedAt === this.#index;
    if (entry?.commit.index === this.#index && isDigestDue(this.time, machine.time)) this.#compare(entry);
    this.time = machine.time;
    this.appliedAt = this.#loop.now();
    for (const block of entry?.commit.blocks ?? []) block.tickets = undefined;
    this.#advanced(this.#membership !== before);
  }

  #compare(entry: Entry<T>): void {
    const { index, stateDigest } = entry.commit;
    entry.stateDigest = this.#machine.digest();
    if (stateDigest === entry.stateDigest) this.differences = [];
    else if (stateDigest !== undefined) this.differences = [...this.differences, index].slice(0, DIFFERENCES_MAX);
  }
}

function digestOfHashes(keys: Keys, hashes: readonly Uint8Array[]): Digest {
  return toHex(keys.hash(concatBytes(hashes)));
}

function encodeCommit({ commit, hasCounterDecided, stateDigest = "" }: Entry<Ticket>): Uint8Array {
  const { blocks, digest, endsEpoch, epoch, index, skips, time } = commit;
  const writer = new Writer(blocks.reduce((sum, { payload }) => sum + 48 + payload.length, 64));
  for (const value of [epoch, index, time, blocks.length]) writer.varint(value);
  writer.sizedHex(digest);
  writer.sizedHex(stateDigest);
  writer.flag(endsEpoch);
  writer.flag(hasCounterDecided);
  writeSkips(writer, skips);
  for (const { aheadMs, author, commands, payload, round, time } of blocks) {
    for (const value of [author, round, time, aheadMs, commands]) writer.varint(value);
    writer.sized(payload);
  }
  return writer.finish();
}

/** Decodes the commits that a claim covers, and computes their hash. Returns undefined if the bytes are malformed. */
export function decodeCommits<T extends Ticket>(
  keys: Keys,
  claim: Claim,
  bytes: Uint8Array,
): { readonly commits: EpochCommit<T>[]; readonly digest: Digest } | undefined {
  const reader = new Reader(bytes);
  const commits: EpochCommit<T>[] = [];
  const hashes: Uint8Array[] = [];
  for (let at = claim.first; at <= claim.last && reader.failure === undefined; at++) {
    const start = reader.offset;
    const epoch = reader.varint();
    const index = reader.varint();
    const time = reader.varint();
    const count = reader.count(bytes.length, 6);
    const digest = reader.sizedHex(64);
    const stateDigest = reader.sizedHex(64) || undefined;
    const endsEpoch = reader.flag();
    const hasCounterDecided = reader.flag();
    const skips = readSkips(reader);
    const blocks = Array.from({ length: count }, () => ({
      author: reader.varint(),
      round: reader.varint(),
      time: reader.varint(),
      aheadMs: reader.varint(),
      commands: reader.varint(),
      payload: reader.sized(bytes.length),
      tickets: undefined,
    }));
    if (index !== at) return undefined;
    commits.push({ epoch, index, time, digest, stateDigest, endsEpoch, hasCounterDecided, skips, blocks });
    hashes.push(keys.hash(bytes.subarray(start, reader.offset)));
  }
  reader.end();
  return reader.failure === undefined ? { commits, digest: digestOfHashes(keys, hashes) } : undefined;
}

export function encodePoint({ epoch, point }: EpochPoint): Uint8Array {
  const writer = new Writer(128);
  writer.varint(epoch);
  writer.varint(point.credits.length);
  writePoint(writer, point);
  return writer.finish();
}

/** Decodes the epoch and commit point in a claim about a state. Returns undefined if the claim has none. */
export function pointOf({ point }: Pick<Claim, "point">): EpochPoint | undefined {
  if (point.length === 0) return undefined;
  const reader = new Reader(point);
  return { epoch: reader.varint(), point: readPoint(reader, reader.count(point.length, 1)) };
}
