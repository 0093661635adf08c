// Counts the work that one connection has given to the replica.
//
// A command is *open* until it has its answer, and open commands decide which path the next one takes. It is *due* until the
// replica reports its outcome, which can be after a time-out or the end of the connection. The replica keeps a due command in
// memory, so from then on it counts in `abandoned.ts`.
import type { Entry } from "./entry.ts";
import type { SharedByConnections } from "./shared.ts";

/** The measured memory of the objects and callbacks with which a command waits in a replica, in addition to its words. */
export const PENDING_BYTES = 640;

export class InFlight {
  readonly #shared: SharedByConnections;
  #barrierReads = 0;
  #loggedReads = 0;
  #writes = 0;
  /** The number of unfinished tasks, such as stale reads, in the `WorkQueue` that all connections share. */
  #tasks = 0;
  #dueOutcomes = 0;
  /** The memory of the commands that were open when the connection closed, while a task or the replica may keep them. */
  #abandonedAtClose: { readonly user: string; readonly bytes: number } | undefined;

  constructor(shared: SharedByConnections) {
    this.#shared = shared;
  }

  /** Whether a linearizable read is open that does not go through the log. */
  get hasBarrierReads(): boolean {
    return this.#barrierReads > 0;
  }

  get hasLoggedReads(): boolean {
    return this.#loggedReads > 0;
  }

  get hasWrites(): boolean {
    return this.#writes > 0;
  }

  get hasTasks(): boolean {
    return this.#tasks > 0;
  }

  /** Counts a command as open, on its way to the replica. */
  open(entry: Entry, way: "log" | "barrier"): void {
    entry.way = way;
    this.#count(entry, 1);
  }

  /** Stops counting a command as open, if it is. */
  end(entry: Entry): void {
    this.#count(entry, -1);
  }

  startTask(): void {
    this.#tasks++;
  }

  endTask(): void {
    this.#tasks--;
    this.#releaseIfIdle();
  }

  expectOutcome(entry: Entry): void {
    entry.isDue = true;
    this.#dueOutcomes++;
    this.#shared.dueOutcomes++;
  }

  /** Stops counting a command as due, if it is. */
  receiveOutcome(entry: Entry): void {
    if (!entry.isDue) return;
    if (entry.abandonedBy !== undefined) this.#shared.abandoned.add(entry.abandonedBy, -entry.bytes - PENDING_BYTES);
    entry.abandonedBy = undefined;
    entry.isDue = false;
    this.#dueOutcomes--;
    this.#shared.dueOutcomes--;
    this.#releaseIfIdle();
  }

  /** Counts a command that has timed out as abandoned by the user, if it is still due. */
  abandon(entry: Entry, user: string): void {
    if (!entry.isDue) return;
    entry.abandonedBy = user;
    this.#shared.abandoned.add(user, entry.bytes + PENDING_BYTES);
  }

  /** Counts the memory of a connection that closes as abandoned by the user, until no task and no outcome is left. */
  abandonAll(user: string, bytes: number): void {
    if (this.#isIdle) return;
    this.#abandonedAtClose = { user, bytes };
    this.#shared.abandoned.add(user, bytes);
  }

  get #isIdle(): boolean {
    return this.#dueOutcomes === 0 && this.#tasks === 0;
  }

  #releaseIfIdle(): void {
    if (this.#abandonedAtClose === undefined || !this.#isIdle) return;
    this.#shared.abandoned.add(this.#abandonedAtClose.user, -this.#abandonedAtClose.bytes);
    this.#abandonedAtClose = undefined;
  }

  #count({ way, writes }: Entry, change: 1 | -1): void {
    if (way === "barrier") this.#barrierReads += change;
    else if (way === "log" && !writes) this.#loggedReads += change;
    else if (way === "log") {
      this.#writes += change;
      this.#shared.openWrites += change;
    }
  }
}
