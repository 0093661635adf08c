// The parameters `maxmemory`, `maxmemory-policy`, `import-mode` and `notify-keyspace-events`. They are part of the replicated state,
// because all replicas must remove the same keys, and send the same notifications.

import { bytesOf } from "@quorate/machine";
import type { RunningReplica } from "@quorate/server";
import { ALL_KEY_EVENTS, KEY_EVENTS } from "../pubsub/key-events.ts";

const NAMES = ["maxmemory", "maxmemory-policy", "import-mode", "notify-keyspace-events"] as const;
type ReplicatedParameter = (typeof NAMES)[number];

/** The notifications of a tenant do not depend on their parameter. So a tenant may set its own copy, as programs do when they start. */
export const isReplicated = (name: string, tenant: number): name is ReplicatedParameter =>
  NAMES.some((each) => each === name) && (tenant === 0 || name !== KEY_EVENTS);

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
  if (name !== "import-mode" && name !== KEY_EVENTS) return readLimit(replica)[name];
  const outcome = replica.readStale(["SETTING.GET", name].map(bytesOf));
  if (outcome.kind === "reply" && outcome.reply.kind === "bulk") return outcome.reply.value;
  return name === KEY_EVENTS ? ALL_KEY_EVENTS : "no";
}

/**
 * Returns the command that sets the replicated parameters among `values`, if there are any. The state machine supplies a missing
 * value, because one that was read here could undo a concurrent change.
 */
export function settingWords(values: ReadonlyMap<string, string>, tenant: number): readonly string[] | undefined {
  const [bytes, policy, mode, events] = NAMES.map((name) =>
    isReplicated(name, tenant) ? values.get(name) : undefined,
  );
  const settings = [
    ...((bytes ?? policy) === undefined ? [] : ["memory-limit", bytes ?? "KEEP", policy ?? "KEEP"]),
    ...(mode === undefined ? [] : ["import-mode", mode]),
    ...(events === undefined ? [] : [KEY_EVENTS, events]),
  ];
  return settings.length === 0 ? undefined : ["SETTING.SET", ...settings];
}
