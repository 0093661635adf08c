// Measures the memory of the process, which includes the state machine and any program that embeds the replica.
import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/** Memory is short if the heap is above this multiple of its limit. */
const HEAP_SHARE = 0.6;
/** Memory is also short if the heap and all buffers together are above this multiple of the heap limit. */
const TOTAL_SHARE = 1;

export interface MeasuredMemory {
  /** Whether memory is short. Garbage counts until it is collected. */
  isShort(): boolean;
  collectGarbage(): void;
}

let collect: NodeJS.GCFunction | undefined = globalThis.gc;

export function garbageCollector(): NodeJS.GCFunction {
  if (collect !== undefined) return collect;
  setFlagsFromString("--expose-gc");
  try {
    collect = runInNewContext("gc") as NodeJS.GCFunction;
    return collect;
  } finally {
    // While a flag differs from its value at the start, V8 rejects all cached code.
    setFlagsFromString("--no-expose-gc");
  }
}

export const PROCESS_MEMORY: MeasuredMemory = {
  isShort() {
    const { external_memory: buffers, heap_size_limit: limit, used_heap_size: heap } = getHeapStatistics();
    return heap > HEAP_SHARE * limit || heap + buffers > TOTAL_SHARE * limit;
  },
  collectGarbage: () => garbageCollector()(),
};
