// The heap that this process can fill with objects that stay.
import { getHeapStatistics } from "node:v8";

/**
 * The limit that V8 reports includes the space for new objects: 48 MiB in Node.js 20, and 192 MiB in Node.js 24. That matters in a small
 * heap, whose size an option has set. If the option occurs twice, the last one applies.
 */
export function heapLimitBytes(options = `${process.env["NODE_OPTIONS"] ?? ""} ${process.execArgv.join(" ")}`): number {
  const mib = [...options.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1];
  return Math.min(getHeapStatistics().heap_size_limit, Number(mib) * 2 ** 20 || Number.POSITIVE_INFINITY);
}
