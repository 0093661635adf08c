// The heap that a replica can have on this machine. The limits of a new cluster follow from it.
import { totalmem } from "node:os";
import { heapLimitBytes } from "@quorate/replica";

/**
 * Returns the heap size that each of `replicas` replicas can have on this host. The memory is divided equally, because all
 * replicas apply the same command at the same time and so reach their peak use together. One more equal share is left for the
 * operating system and the page cache.
 */
export function heapBytesOfMachine(replicas = 1): number {
  // Without a limit of the container, Node.js returns 0, undefined or a huge number.
  const memory = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
  return Math.min(heapLimitBytes(), memory / (replicas + 1));
}
