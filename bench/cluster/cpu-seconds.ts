// The CPU time that a replica has used.
import { readFileSync } from "node:fs";
import type { ProcessCluster } from "@quorate/test-kit/process-cluster";

/** The number of clock ticks per second. Ticks are the unit of CPU time in /proc. */
const TICKS_PER_SECOND = 100;

export function cpuSeconds(cluster: ProcessCluster, index: number): number {
  // The name of the program is in parentheses and may contain spaces.
  const stat = readFileSync(`/proc/${cluster.process(index).pid}/stat`, "utf8");
  const fields = stat.split(") ").at(-1)!.split(" ");
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
}
