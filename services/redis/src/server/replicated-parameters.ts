// The parameters `maxmemory`, `maxmemory-policy` and `import-mode`. They are part of the replicated state, because all replicas must
// remove the same keys.

import { bytesOf } from "@quorate/machine";
import type { RunningReplica } from "@quorate/server";

const NAMES = ["maxmemory", "maxmemory-policy", "import-mode"] as const;
export type ReplicatedParameter = (typeof NAMES)[number];

export const isReplicated = (name: string): name is ReplicatedParameter => NAMES.some((each) => each === name);

export interface MemoryLimit extends Readonly<Record<"maxmemory" | "maxmemory-policy", string>> {
  /** The total size of all keys and values. */
  readonly dataBytes: number;
}

/**
 * Reads the memory limit, the eviction policy and the data size from the local state. Reports no limit while the state cannot be
 * read.
 */
export function readLimit(replica: RunningReplica): MemoryLimit {
  const outcome = replica.readStale(["SETTING.GET", "memory-limit"].map(bytesOf));
  const items = outcome.kind === "reply" && outcome.reply.kind === "array" ? outcome.reply.items : [];
  const numberAt = (at: number): number => {
    const item = items[at];
    return item?.kind === "integer" ? Number(item.value) : 0;
  };
  return {
    maxmemory: String(numberAt(0)),
    "maxmemory-policy": items[1]?.kind === "bulk" ? items[1].value : "noeviction",
    dataBytes: numberAt(2),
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
