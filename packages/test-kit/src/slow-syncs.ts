// Makes the disks of members as slow as network disks. strace delays the system calls, so this also works for programs in Go,
// which a preloaded library would not reach.
import { spawnSync } from "node:child_process";

const SYNCS = "fsync,fdatasync";

/** Returns a command that runs the same program, but each of its syncs takes `ms` longer. Needs Linux and strace, unless `ms` is 0. */
export function withSlowSyncs(command: readonly string[], ms: number): readonly string[] {
  if (ms === 0) return command;
  if (spawnSync("strace", ["-V"]).status !== 0) throw new Error("strace is missing; install it for slow syncs");
  return [
    "strace",
    // The member stays the direct child process, so signals and measurements of CPU time reach it.
    "--daemonize",
    "--follow-forks",
    // Other system calls do not stop the member.
    "--seccomp-bpf",
    `--trace=${SYNCS}`,
    `--inject=${SYNCS}:delay_enter=${ms}ms`,
    "--output=/dev/null",
    ...command,
  ];
}
