// Selects the replica for the next request: among the near ones, the one that answered last, because its connection is open. A replica that
// failed is avoided for a time that doubles with each failure and is randomized, so that clients do not return together.
import { type Deadline, monotonic, sleep } from "../base/clock.ts";
import type { Log } from "../base/log.ts";

export interface Replica {
  readonly url: string;
  failures: number;
  failedAt: number;
  /**
   * After a failure of this replica, the time on the monotonic clock until which the client uses other replicas. The client may
   * use it earlier if all replicas have failed.
   */
  avoidedUntil: number;
  /** Whether the replica has not failed, or has answered or has said that it is ready since. */
  isHealthy: boolean;
  /** The shortest time in which the replica has answered. It only falls, so a changing load does not move the client. */
  tripMs: number;
  /** Whether `tripMs` shows the distance of the replica. Otherwise it may include the time of a commit. */
  isMeasured: boolean;
  /** The number of this client's watches that the replica serves. */
  watches: number;
}

/** A replica is distant if its round trip is longer than the shortest by more than this. The zones of one region differ by less. */
export const NEAR_MS = 5;
const AVOID_MS_MIN = 50;
const AVOID_MS_MAX = 5_000;

/**
 * Returns the backoff time after a number of failures. It doubles with each failure, and is randomized so that clients do not all
 * return at the same time.
 */
function pauseMs(failures: number): number {
  return Math.min(AVOID_MS_MAX, AVOID_MS_MIN * 2 ** (failures - 1)) * (0.5 + Math.random() / 2);
}

export function newReplica(url: string): Replica {
  return {
    url,
    failures: 0,
    failedAt: 0,
    avoidedUntil: 0,
    isHealthy: true,
    tripMs: Infinity,
    isMeasured: false,
    watches: 0,
  };
}

export class Replicas {
  all: readonly Replica[];
  /** Called when a replica fails that had answered before. */
  onFirstFailure: (() => void) | undefined;
  /** Whether near replicas come first. A measurement from crash mode must not count after a change to Byzantine mode. */
  prefersNear = true;
  readonly #log: Log;
  #preferred: Replica | undefined;

  constructor(urls: readonly string[], log: Log) {
    // The random order spreads clients that have the same list of URLs.
    this.all = shuffled(urls).map(newReplica);
    this.#log = log;
  }

  add(url: string): void {
    this.all = shuffled([...this.all, newReplica(url)]);
    this.#log({ kind: "replica-added", url });
  }

  /** Removes the replica with this URL. If only one replica is left, it stays, and the result is false. */
  drop(url: string): boolean {
    if (this.all.length === 1) return false;
    this.all = this.all.filter((replica) => replica.url !== url);
    this.#log({ kind: "replica-removed", url });
    return true;
  }

  /**
   * Returns the replica for the next request, or undefined if the deadline has passed. If all replicas are in backoff after
   * failures, it waits until the first backoff ends. It waits for at most half of the remaining time, so that at least one
   * request is sent. If `only` is given, no other replica is considered.
   */
  async next(deadline: Deadline, only?: Replica): Promise<Replica | undefined> {
    if (deadline.isOver) return undefined;
    const [ready] = this.ready().filter((replica) => only === undefined || replica === only);
    if (ready !== undefined) return ready;
    const first = only ?? this.all.reduce((a, b) => (b.avoidedUntil < a.avoidedUntil ? b : a));
    const waitMs = Math.min(first.avoidedUntil - monotonic(), Math.max(AVOID_MS_MIN, deadline.remainingMs / 2));
    await sleep(Math.min(waitMs, deadline.remainingMs), deadline.signal);
    return deadline.isOver ? undefined : first;
  }

  /**
   * Returns the replica for a new watch: the one for which the sum of this client's open watches and recent failures is lowest.
   * Watches are spread over the replicas because each occupies a connection, and a browser opens at most six connections to one
   * address. The caller must call `watchEnded` later.
   */
  async nextForWatch(deadline: Deadline, only?: Replica): Promise<Replica | undefined> {
    const next = await this.next(deadline, only);
    const others = next === undefined || only !== undefined ? [] : this.ready();
    const loadOf = ({ watches, failures }: Replica): number => watches + failures;
    const chosen = others.reduce((best, other) => (loadOf(other) < loadOf(best!) ? other : best), next);
    if (chosen !== undefined) chosen.watches++;
    return chosen;
  }

  watchEnded(replica: Replica): void {
    replica.watches--;
  }

  /** Returns the replicas that are not in backoff after a failure. The near ones come first, and then the one that answered last. */
  ready(): Replica[] {
    const now = monotonic();
    const ready = this.all.filter(({ avoidedUntil }) => avoidedUntil <= now);
    const shortestMs = Math.min(...ready.map(({ isHealthy, tripMs }) => (isHealthy ? tripMs : Infinity)));
    const rank = (replica: Replica): number => {
      const isMeasured = this.prefersNear && replica.isMeasured;
      const isDistant = isMeasured && replica.tripMs > shortestMs + NEAR_MS;
      const isNear = isMeasured && replica.isHealthy && replica.tripMs <= shortestMs + NEAR_MS;
      if (replica === this.#preferred) return isDistant ? 2 : 0;
      return isNear ? 1 : 3;
    };
    return ready.sort((a, b) => rank(a) - rank(b) || a.failures - b.failures);
  }

  recordAnswer(replica: Replica): void {
    replica.failures = 0;
    replica.avoidedUntil = 0;
    replica.isHealthy = true;
    this.#preferred = replica;
  }

  recordFailure(replica: Replica, reason: string, sentAt: number): void {
    // Concurrent requests that fail together count as one failure.
    if (sentAt < replica.failedAt) return;
    if (replica.failures++ === 0) this.onFirstFailure?.();
    replica.isHealthy = false;
    replica.failedAt = monotonic();
    const avoidMs = pauseMs(replica.failures);
    replica.avoidedUntil = replica.failedAt + avoidMs;
    if (this.#preferred === replica) this.#preferred = undefined;
    this.#log({ kind: "replica-failed", url: replica.url, reason, retryInMs: Math.round(avoidMs) });
  }

  /** Waits before the replicas are tried again: longer if all of them keep failing, but at most half of the remaining time. */
  async pause(deadline: Deadline): Promise<void> {
    const failures = Math.min(...this.all.map((replica) => replica.failures));
    await sleep(Math.min(pauseMs(Math.max(1, failures)), deadline.remainingMs / 2), deadline.signal);
  }

  get urls(): string {
    return this.all.map(({ url }) => url).join(", ");
  }
}

function shuffled<T>(items: readonly T[]): T[] {
  return items
    .map((item) => ({ item, at: Math.random() }))
    .sort((a, b) => a.at - b.at)
    .map(({ item }) => item);
}
