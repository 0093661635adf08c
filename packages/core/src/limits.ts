// Bounds that all members share. They are part of the genesis: if one member accepted a block that another refuses, the
// cluster would split. Local bounds such as buffers and timeouts are in `options.ts`.
import { invariant } from "./invariant.ts";

export interface Limits {
  /** A block can be ordered until the previous anchor is this many rounds above it. Below that horizon it never is. */
  readonly gcDepth: number;
  /** How many rounds below its child a parent may be. */
  readonly weakDepth: number;
  /** Total size of a block's commands. */
  readonly payloadBytesMax: number;
  /** Commits between two checkpoints, at most. */
  readonly checkpointCommits: number;
  /** Size of a value. The limits for commands, replies and work grow with it. */
  readonly valueBytesMax: number;
}

export const DEFAULT_LIMITS: Limits = {
  gcDepth: 512,
  weakDepth: 256,
  payloadBytesMax: 256 * 1024,
  checkpointCommits: 4096,
  valueBytesMax: 8 * 1024 * 1024,
};

/** The highest `valueBytesMax`. A replica holds a value in memory several times, and does nothing else while it copies one. */
export const VALUE_BYTES_MAX: number = 32 * 1024 * 1024;

/** Larger frames are rejected before anything is allocated for them. */
export const FRAME_BYTES_MAX: number = 4 * 1024 * 1024;

/** Asserts the relations between limits that the protocol requires. */
export function checkLimits(limits: Limits): void {
  for (const [name, value] of Object.entries(limits)) {
    invariant(Number.isSafeInteger(value) && value > 0, `limit ${name} must be a positive integer, not ${value}`);
  }
  invariant(limits.weakDepth >= 2, "weakDepth must be at least 2: a parent in the round below is not late");
  invariant(2 * limits.weakDepth <= limits.gcDepth, "weakDepth must be at most half of gcDepth");
  invariant(
    limits.valueBytesMax >= DEFAULT_LIMITS.valueBytesMax && limits.valueBytesMax <= VALUE_BYTES_MAX,
    `valueBytesMax must be from ${DEFAULT_LIMITS.valueBytesMax} to ${VALUE_BYTES_MAX}`,
  );
}
