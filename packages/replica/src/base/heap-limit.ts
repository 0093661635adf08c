// Determines the size of the heap that this process can fill with long-lived objects.
import { getHeapStatistics } from "node:v8";

/**
 * Returns the heap limit for long-lived objects: V8's limit, or `--max-old-space-size` if that is lower. If the option occurs
 * twice, the last one applies. V8's limit alone would be too high, because it includes the space for new objects, which
 * matters in a small heap.
 */
export function heapLimitBytes(options = `${process.env["NODE_OPTIONS"] ?? ""} ${process.execArgv.join(" ")}`): number {
  const mib = [...options.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1];
  return Math.min(getHeapStatistics().heap_size_limit, Number(mib) * 2 ** 20 || Number.POSITIVE_INFINITY);
}
