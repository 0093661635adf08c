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
  /** Memory that one command may allocate, including its garbage. */
  readonly allocatedBytesPerCommand: number;
}

export const DEFAULT_LIMITS: Limits = {
  gcDepth: 512,
  weakDepth: 256,
  payloadBytesMax: 256 * 1024,
  checkpointCommits: 4096,
  valueBytesMax: 8 * 1024 * 1024,
  allocatedBytesPerCommand: 1024 * 1024 * 1024,
};

/** The highest `valueBytesMax`. A replica holds a value in memory several times, and does nothing else while it copies one. */
export const VALUE_BYTES_MAX: number = 32 * 1024 * 1024;

/** The lowest `allocatedBytesPerCommand`. The default is the highest. */
export const ALLOCATED_BYTES_MIN: number = 192 * 1024 * 1024;

/**
 * The heap that is in use beside the running command. In MiB: code 48, cached keys 32, cached large records 72, compiled scripts and
 * contracts 48, changes of earlier commits 8, and the replies and records of the other commands of the commit 64.
 */
const HEAP_BASE_BYTES = 272 * 1024 * 1024;
/** A replica holds a larger value this many times: in parts of commands, in records and in replies. */
const HEAP_VALUES = 32;
/** The counted bytes are estimates, and the garbage collector needs free space. */
const HEAP_PER_ALLOCATED_BYTE = 1.25;
const CACHE_BYTES_MAX = 128 * 1024 * 1024;

type MemoryLimits = Pick<Limits, "allocatedBytesPerCommand" | "valueBytesMax">;

/** The heap that each replica of a cluster with these limits needs. With less, one legal command could end the replica. */
export function heapBytesFor({ allocatedBytesPerCommand, valueBytesMax }: MemoryLimits): number {
  const extraValueBytes = valueBytesMax - DEFAULT_LIMITS.valueBytesMax;
  return HEAP_BASE_BYTES + HEAP_VALUES * extraValueBytes + HEAP_PER_ALLOCATED_BYTE * allocatedBytesPerCommand;
}

/** The memory for cached keys and small records. Above the smallest heap, it takes a part of the garbage collector's free space. */
export function cacheBytesFor(heapBytes: number): number {
  return Math.min(CACHE_BYTES_MAX, heapBytes / 16);
}

/** The highest `allocatedBytesPerCommand` that fits into a heap, in whole MiB. If none fits, the lowest one. */
export function allocationFor(heapBytes: number, valueBytesMax: number): number {
  const spareBytes = heapBytes - heapBytesFor({ allocatedBytesPerCommand: 0, valueBytesMax });
  const bytes = Math.floor(spareBytes / HEAP_PER_ALLOCATED_BYTE / 2 ** 20) * 2 ** 20;
  return Math.max(ALLOCATED_BYTES_MIN, Math.min(DEFAULT_LIMITS.allocatedBytesPerCommand, bytes));
}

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
  const allocatedBytesMax = DEFAULT_LIMITS.allocatedBytesPerCommand;
  invariant(
    limits.allocatedBytesPerCommand >= ALLOCATED_BYTES_MIN && limits.allocatedBytesPerCommand <= allocatedBytesMax,
    `allocatedBytesPerCommand must be from ${ALLOCATED_BYTES_MIN} to ${allocatedBytesMax}`,
  );
}
