// Which data a replica gives up after it has found corruption.
import { CorruptState } from "./storage-error.ts";

export interface Distrust {
  /**
   * The data that the replica discards after it has found corruption. With `state`, it discards only its state, and keeps its
   * block log, which holds its votes. With `all`, it discards both, and starts as after a lost disk.
   */
  readonly part: "state" | "all";
  readonly why: string;
}

/** The error that aborts a start whose data must not be used. The replica then starts again without these data. */
export class UnusableData extends Error {
  readonly distrust: Distrust;

  constructor(distrust: Distrust) {
    super(distrust.why);
    this.distrust = distrust;
  }
}

export function distrustAfter(corruption: Error): Distrust {
  return { part: corruption instanceof CorruptState ? "state" : "all", why: corruption.message };
}
