// Bounds the memory that all clients hold together.
import { totalmem } from "node:os";
import { getHeapStatistics } from "node:v8";

/**
 * Returns the memory of the machine, or the limit of the container if that is lower. Without such a limit, Node.js reports 0,
 * undefined or a huge number.
 */
export const systemMemoryBytes = (): number =>
  Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);

/**
 * The default memory limit for the clients of all servers. It is at most a quarter of the JavaScript heap, and much of it is in
 * buffers outside of the heap. The rest is left to the state machine.
 */
export const HELD_BYTES_MAX: number = Math.min(512 * 1024 * 1024, getHeapStatistics().heap_size_limit / 4);

/** The part of the limit that an overflow frees at least. Otherwise thousands of small clients would be ranked for each of them. */
const FREED_SHARE = 1 / 64;

/** A client or request with buffers in memory. */
export interface MemoryUser {
  /** Clients with the same owner count as one consumer, so that many small ones cannot displace a larger one of another owner. */
  readonly owner?: string;
  /** How many times its memory counts when owners are compared. Default: 1. */
  readonly weight?: number;
  /** Disconnects this client or request. Called at the memory limit, for the `MemoryUser` with the largest buffers. */
  disconnect(): void;
}

/** Sorts clients with their memory, given oldest first. The last one is the largest client of the owner with the most memory. */
export function rankByOwner<User extends MemoryUser>(
  users: readonly (readonly [User, number])[],
): { readonly user: User; readonly bytes: number }[] {
  const sums = new Map<unknown, number>();
  return users
    .toReversed()
    .sort((a, b) => a[1] - b[1])
    .map(([user, bytes]) => {
      // This is the memory that the owner still has when its larger clients are gone.
      const owner = user.owner ?? user;
      const sum = (user.weight ?? 1) * bytes + (sums.get(owner) ?? 0);
      sums.set(owner, sum);
      return { user, bytes, sum };
    })
    .sort((a, b) => a.sum - b.sum);
}

/** Counts the buffers of all clients. If the total exceeds the limit, it disconnects the clients with the largest buffers. */
export class ClientMemory {
  bytes = 0;
  bytesMax: number;
  readonly #users = new Map<MemoryUser, number>();

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  /** The number of remembered clients, including those that hold nothing. */
  get userCount(): number {
    return this.#users.size;
  }

  /** The used fraction of the memory limit, from 0 to 1. */
  get fill(): number {
    return this.bytes / this.bytesMax;
  }

  /**
   * Records that `user`, which stands for one client, now holds `bytes` of buffers instead of its earlier amount. If the total of
   * all clients then exceeds the limit, it disconnects the clients with the largest buffers.
   */
  reserve(user: MemoryUser, bytes: number): void {
    if (bytes === 0) this.#remove(user);
    else this.update(user, bytes);
  }

  /**
   * Like `reserve`, but remembers a user that holds nothing, until `reserve(user, 0)`. A map that gains and loses an entry with each
   * command fills the old generation of the heap with its tables.
   */
  update(user: MemoryUser, bytes: number): void {
    const more = bytes - (this.#users.get(user) ?? 0);
    this.bytes += more;
    this.#users.set(user, bytes);
    // A disconnected client releases its memory by this method. That must not nest a further disconnection.
    if (more > 0 && this.bytes > this.bytesMax) this.#disconnectLargest();
  }

  /** Disconnects the largest client of the owner with the most memory, until the others fit. Among equals, the oldest goes first. */
  #disconnectLargest(): void {
    const ranked = rankByOwner([...this.#users].filter(([, bytes]) => bytes > 0));
    const bytesMax = Math.min(this.bytesMax, this.bytes - FREED_SHARE * this.bytesMax);
    while (this.bytes > bytesMax && ranked.length > 0) {
      const { user } = ranked.pop()!;
      if (!this.#users.get(user)) continue;
      this.#remove(user);
      user.disconnect();
    }
  }

  #remove(user: MemoryUser): void {
    this.bytes -= this.#users.get(user) ?? 0;
    this.#users.delete(user);
  }
}
