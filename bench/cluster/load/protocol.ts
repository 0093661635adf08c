// The interface of the database protocols. The schedule and the report use only this interface, so that both systems are
// measured by the same code.
import type { Target } from "./messages.ts";

export interface LineListener {
  opened(): void;
  /** Called when a write was acknowledged, or was rejected with `error`. */
  answered(number: number, error: string | undefined): void;
  /**
   * Called when the connection has closed. `reason` is an error code, or `closed`. The writes that are still outstanding get no
   * answer.
   */
  ended(reason: string): void;
}

/** A connection to the database under test, on which several writes can be outstanding at once. It never retries a write. */
export interface Line {
  /**
   * Sends a write. `number` identifies the write when its answer is reported. Call it only after the listener has been told that
   * the connection is open.
   */
  write(number: number, key: string, value: string): void;
  /** Closes the connection without calling the listener. */
  close(): void;
}

export interface Reader {
  /** Reads the values of the keys with a linearizable read. A missing key gives null. */
  read(keys: readonly string[]): Promise<readonly (string | null)[]>;
  close(): void;
}

export interface Protocol {
  line(target: Target, listener: LineListener): Line;
  reader(target: Target): Reader;
  /** Finds the leader, and returns its index in `targets`. A system without a leader does not have this method. */
  leader?(targets: readonly Target[]): Promise<number>;
}
