// The heap that a replica can have on this machine. The limits of a new cluster follow from it.
import { totalmem } from "node:os";
import { heapLimitBytes } from "@quorate/replica";

/**
 * The heap for each of this many replicas on this machine. All of them run the same command at the same time, so they share the
 * memory. The system and the page cache get the share of one more replica.
 */
export function heapBytesOfMachine(replicas = 1): number {
  // Without a limit of the container, Node.js returns 0, undefined or a huge number.
  const memory = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
  return Math.min(heapLimitBytes(), memory / (replicas + 1));
}
