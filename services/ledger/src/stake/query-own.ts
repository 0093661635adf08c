// Reads the own state of a replica, with all permissions.
import type { RunningReplica } from "@quorate/server";

/** Undefined if the result is null, or if the replica has no state yet. */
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
