// The heap that a replica can have on this machine. The limits of a new cluster follow from it.
import { heapLimitBytes } from "@quorate/replica";
import { systemMemoryBytes } from "@quorate/server";

/**
 * Returns the heap size that each of `replicas` replicas can have on this host. The memory is divided equally, because all
 * replicas apply the same command at the same time and so reach their peak use together. One more equal share is left for the
 * operating system and the page cache.
 */
export function heapBytesOfMachine(replicas = 1): number {
  return Math.min(heapLimitBytes(), systemMemoryBytes() / (replicas + 1));
}
