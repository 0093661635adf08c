// The parameters `maxmemory`, `maxmemory-policy` and `import-mode`. They are part of the replicated state, because all replicas must
// remove the same keys.

import { bytesOf } from "@quorate/machine";
import type { RunningReplica } from "@quorate/server";

const NAMES = ["maxmemory", "maxmemory-policy", "import-mode"] as const;
export type ReplicatedParameter = (typeof NAMES)[number];

export const isReplicated = (name: string): name is ReplicatedParameter => NAMES.some((each) => each === name);

/** Reads the memory limit and the eviction policy from the local state. Reports no limit while the state cannot be read. */
export function readLimit(replica: RunningReplica): Readonly<Record<"maxmemory" | "maxmemory-policy", string>> {
  const outcome = replica.readStale(["SETTING.GET", "memory-limit"].map(bytesOf));
  const items = outcome.kind === "reply" && outcome.reply.kind === "array" ? outcome.reply.items : [];
  return {
    maxmemory: items[0]?.kind === "integer" ? String(items[0].value) : "0",
    "maxmemory-policy": items[1]?.kind === "bulk" ? items[1].value : "noeviction",
  };
}

export function readParameter(replica: RunningReplica, name: ReplicatedParameter): string {
  if (name !== "import-mode") return readLimit(replica)[name];
  const outcome = replica.readStale(["SETTING.GET", name].map(bytesOf));
  return outcome.kind === "reply" && outcome.reply.kind === "bulk" ? outcome.reply.value : "no";
}

/**
 * Returns the command that sets the replicated parameters among `values`, if there are any. The state machine supplies a missing
 * value, because one that was read here could undo a concurrent change.
 */
export function settingWords(values: ReadonlyMap<string, string>): readonly string[] | undefined {
  const [bytes, policy, mode] = NAMES.map((name) => values.get(name));
  const settings = [
    ...((bytes ?? policy) === undefined ? [] : ["memory-limit", bytes ?? "KEEP", policy ?? "KEEP"]),
    ...(mode === undefined ? [] : ["import-mode", mode]),
  ];
  return settings.length === 0 ? undefined : ["SETTING.SET", ...settings];
}
