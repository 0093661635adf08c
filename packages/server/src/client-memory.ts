// Bounds the memory that all clients of a server hold together.
import { getHeapStatistics } from "node:v8";

/**
 * The memory limit for the requests and replies of all connections of a server. It is at most a quarter of the JavaScript heap,
 * so that even a small heap leaves enough memory for the state machine.
 */
export const HELD_BYTES_MAX: number = Math.min(512 * 1024 * 1024, getHeapStatistics().heap_size_limit / 4);

/** A client or request with buffers in memory. */
export interface MemoryUser {
  /** Disconnects this client or request. Called at the memory limit, for the `MemoryUser` with the largest buffers. */
  disconnect(): void;
}

/** Counts the buffers of all clients. If the total exceeds the limit, it disconnects the clients with the largest buffers. */
export class ClientMemory {
  bytes = 0;
  readonly #bytesMax: number;
  readonly #users = new Map<MemoryUser, number>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The used fraction of the memory limit, from 0 to 1. */
  get fill(): number {
    return this.bytes / this.#bytesMax;
  }

  /**
   * Records that `user`, which stands for one client, now holds `bytes` of buffers instead of its earlier amount. If the total of
   * all clients then exceeds the limit, it disconnects the clients with the largest buffers.
   */
  reserve(user: MemoryUser, bytes: number): void {
    this.bytes += bytes - (this.#users.get(user) ?? 0);
    if (bytes === 0) this.#users.delete(user);
    else this.#users.set(user, bytes);
    while (this.bytes > this.#bytesMax) this.#disconnectLargest();
  }

  #disconnectLargest(): void {
    let [largest, most] = [undefined as MemoryUser | undefined, 0];
    for (const [user, bytes] of this.#users) if (bytes > most) [largest, most] = [user, bytes];
    this.#remove(largest!);
    largest!.disconnect();
  }

  #remove(user: MemoryUser): void {
    this.bytes -= this.#users.get(user) ?? 0;
    this.#users.delete(user);
  }
}
