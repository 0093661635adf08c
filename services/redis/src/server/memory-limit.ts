// The parameters `maxmemory` and `maxmemory-policy`. They are part of the replicated state, because all replicas must remove the
// same keys.
import { bytesOf, type Reply } from "@quorate/machine";
import {
  type Connection,
  DEFAULT_DEADLINE_MS,
  indeterminateText,
  type RunningReplica,
  refusalText,
} from "@quorate/server";
import { error } from "./replies.ts";

export type ReplicatedParameter = "maxmemory" | "maxmemory-policy";

export const isReplicated = (name: string): name is ReplicatedParameter =>
  name === "maxmemory" || name === "maxmemory-policy";

export interface MemoryLimit extends Readonly<Record<ReplicatedParameter, string>> {
  /** Size of keys and values. */
  readonly dataBytes: number;
  readonly evictedKeys: number;
}

/** Without a limit while the state cannot be read. */
export function readLimit(replica: RunningReplica): MemoryLimit {
  const outcome = replica.readStale([bytesOf("EVICTION.GET")]);
  const items = outcome.kind === "reply" && outcome.reply.kind === "array" ? outcome.reply.items : [];
  const numberAt = (at: number): number => {
    const item = items[at];
    return item?.kind === "integer" ? Number(item.value) : 0;
  };
  return {
    maxmemory: String(numberAt(0)),
    "maxmemory-policy": items[1]?.kind === "bulk" ? items[1].value : "noeviction",
    dataBytes: numberAt(2),
    evictedKeys: numberAt(3),
  };
}

/** Changes the parameters in `values` on all replicas. */
export function setLimit(
  replica: RunningReplica,
  values: ReadonlyMap<ReplicatedParameter, string>,
  { actor: user, stamp }: Pick<Connection, "actor" | "stamp">,
): Promise<Reply> {
  const present = readLimit(replica);
  const [bytes, policy] = (["maxmemory", "maxmemory-policy"] as const).map((name) => values.get(name) ?? present[name]);
  const words = ["EVICTION.SET", bytes!, policy!].map(bytesOf);
  return new Promise((resolve) =>
    replica.submit({ words, user, stamp, notAfter: replica.now() + DEFAULT_DEADLINE_MS }, (outcome) => {
      if (outcome.kind === "reply") resolve(outcome.reply);
      else if (outcome.kind === "refused") resolve(error(refusalText(outcome.reason, replica.machineConfig)));
      else resolve(error(indeterminateText(outcome.why, {})));
    }),
  );
}
