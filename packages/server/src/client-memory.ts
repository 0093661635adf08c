// Bounds the memory that all clients hold together.
import { getHeapStatistics } from "node:v8";

/**
 * The default memory limit for the clients of all servers. It is at most a quarter of the JavaScript heap, and much of it is in
 * buffers outside of the heap. The rest is left to the state machine.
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
  bytesMax: number;
  readonly #users = new Map<MemoryUser, number>();

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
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
    const more = bytes - (this.#users.get(user) ?? 0);
    this.bytes += more;
    if (bytes === 0) this.#users.delete(user);
    else this.#users.set(user, bytes);
    // A disconnected client releases its memory by this method. That must not nest a further disconnection.
    while (more > 0 && this.bytes > this.bytesMax) this.#disconnectLargest();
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
