// The parameters `maxmemory` and `maxmemory-policy`. They are part of the replicated state, because all replicas must remove the
// same keys.

import { bytesOf, type Reply } from "@quorate/machine";
import type { RunningReplica } from "@quorate/server";
import { type Sender, submitFor } from "./submit-for.ts";

export type ReplicatedParameter = "maxmemory" | "maxmemory-policy";

export const isReplicated = (name: string): name is ReplicatedParameter =>
  name === "maxmemory" || name === "maxmemory-policy";

export interface MemoryLimit extends Readonly<Record<ReplicatedParameter, string>> {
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

/**
 * Sets the Redis parameters `maxmemory` and `maxmemory-policy` on all replicas. A parameter that is missing from `values` keeps
 * its current value. The state machine supplies that value, because one that was read here could undo a concurrent change.
 */
export function setLimit(
  replica: RunningReplica,
  values: ReadonlyMap<ReplicatedParameter, string>,
  connection: Sender,
): Promise<Reply> {
  const [bytes, policy] = (["maxmemory", "maxmemory-policy"] as const).map((name) => values.get(name) ?? "KEEP");
  return submitFor(replica, connection, ["SETTING.SET", "memory-limit", bytes!, policy!]);
}
