// Reads a replica's local state, with all permissions.
import type { RunningReplica } from "@quorate/server";

/**
 * Runs a reading method of JSON-RPC on the replica's local state. Returns undefined if the result is null, or if the replica has
 * no state yet.
 */
export function queryOwn<Result>(
  replica: RunningReplica,
  method: string,
  ...parameters: unknown[]
): Result | undefined {
  const outcome = replica.readStale(["ETH.QUERY", method, JSON.stringify(parameters)].map((word) => Buffer.from(word)));
  return outcome.kind === "reply" && outcome.reply.kind === "bulk"
    ? (JSON.parse(outcome.reply.value) ?? undefined)
    : undefined;
}
