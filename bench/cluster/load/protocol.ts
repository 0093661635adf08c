// The interface of the database protocols. The schedule and the report use only this interface, so that both systems are
// measured by the same code.
import type { Target } from "./messages.ts";

export interface LineListener {
  opened(): void;
  /** The write was acknowledged, or rejected with this error. */
  answered(number: number, error: string | undefined): void;
  /** The connection ended: an error code, or `closed`. Open writes get no answer. */
  ended(reason: string): void;
}

/** A connection that can have several open writes. It never repeats a write. */
export interface Line {
  write(number: number, key: string, value: string): void;
  /** Does not call the listener. */
  close(): void;
}

export interface Reader {
  /** A linearizable read. */
  read(keys: readonly string[]): Promise<readonly (string | null)[]>;
  close(): void;
}

export interface Protocol {
  /** The maximum number of open writes of a line. Further writes are skipped. */
  readonly unansweredMax: number;
  line(target: Target, listener: LineListener): Line;
  reader(target: Target): Reader;
  /** The index of the leader. Missing if the system has none. */
  leader?(targets: readonly Target[]): Promise<number>;
}
