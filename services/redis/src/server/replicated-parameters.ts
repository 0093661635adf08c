// The parameters `maxmemory`, `maxmemory-policy` and `import-mode`. They are part of the replicated state, because all replicas must
// remove the same keys.

import { bytesOf, type Reply } from "@quorate/machine";
import type { RunningReplica } from "@quorate/server";
import { OK } from "./replies.ts";
import { type Sender, submitFor } from "./submit-for.ts";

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
 * Sets parameters on all replicas. A parameter that is missing from `values` keeps its current value. The state machine supplies
 * that value, because one that was read here could undo a concurrent change.
 */
export async function setParameters(
  replica: RunningReplica,
  values: ReadonlyMap<ReplicatedParameter, string>,
  connection: Sender,
): Promise<Reply> {
  const [bytes, policy, mode] = NAMES.map((name) => values.get(name));
  const set = (...words: readonly string[]) => submitFor(replica, connection, ["SETTING.SET", ...words]);
  const reply = (bytes ?? policy) === undefined ? OK : await set("memory-limit", bytes ?? "KEEP", policy ?? "KEEP");
  return mode === undefined || reply.kind === "error" ? reply : await set("import-mode", mode);
}
