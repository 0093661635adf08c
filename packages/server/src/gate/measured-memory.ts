// Measures the memory of the process, which includes the state machine and any program that embeds the replica.
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/** Memory is short above these multiples of the heap limit: for the heap alone, and for the heap with all buffers. */
const HEAP_SHARE = 0.6;
const TOTAL_SHARE = 1;

export interface MeasuredMemory {
  /** Whether memory is short. Garbage counts until it is collected. */
  isShort(): boolean;
  collectGarbage(): void;
}

let collect: (() => void) | undefined;

export const PROCESS_MEMORY: MeasuredMemory = {
  isShort() {
    const { external_memory: buffers, heap_size_limit: limit, used_heap_size: heap } = getHeapStatistics();
    return heap > HEAP_SHARE * limit || heap + buffers > TOTAL_SHARE * limit;
  },
  collectGarbage() {
    if (collect === undefined) setFlagsFromString("--expose-gc");
    collect ??= runInNewContext("gc") as () => void;
    collect();
  },
};
