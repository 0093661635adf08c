// Which data a replica gives up after it has found corruption.
import { CorruptState } from "../base/storage-error.ts";

export interface Distrust {
  /** With `state`, the replica keeps its log and its votes. With `all`, it counts as a lost disk. */
  readonly part: "state" | "all";
  readonly why: string;
}

/** Ends a start whose data must not be used. The replica starts again without them. */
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
