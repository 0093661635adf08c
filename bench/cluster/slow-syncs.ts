// Makes the disks of members as slow as network disks. strace delays the system calls, so this also works for programs in Go,
// which a preloaded library would not reach.
import { spawnSync } from "node:child_process";
import type { Network } from "./network.ts";

const SYNCS = "fsync,fdatasync";

/** Returns the same network, but each sync of its members takes `ms` longer. Needs Linux and strace. */
export function withSlowSyncs(network: Network, ms: number): Network {
  if (spawnSync("strace", ["-V"]).status !== 0) throw new Error("strace is missing; install it to measure slow syncs");
  const strace = [
    "strace",
    // The member stays the direct child process, so signals and measurements of CPU time reach it.
    "--daemonize",
    "--follow-forks",
    // Other system calls do not stop the member.
    "--seccomp-bpf",
    `--trace=${SYNCS}`,
    `--inject=${SYNCS}:delay_enter=${ms}ms`,
    "--output=/dev/null",
  ];
  return { ...network, atReplica: (index, command) => network.atReplica(index, [...strace, ...command]) };
}
