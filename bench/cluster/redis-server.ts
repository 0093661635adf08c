// One redis-server that syncs each write, for comparison.
import { spawnSync } from "node:child_process";
import { Members } from "./members.ts";
import type { Network } from "./network.ts";

/** Returns the installed version, or undefined if Redis is not installed. */
export const redisVersion = (): string | undefined =>
  /v=(\S+)/.exec(String(spawnSync("redis-server", ["--version"]).stdout))?.[1];

/** Starts the server at the address of the network's only member, and resolves when it serves. */
export async function startRedis(network: Network): Promise<Members> {
  const { port } = network.members[0]!.redis;
  const members = new Members(network, {
    name: "redis",
    command: (_, folder) => [
      ...["redis-server", "--port", String(port), "--dir", folder],
      ...["--save", "", "--appendonly", "yes", "--appendfsync", "always"],
    ],
    ready: /Ready to accept connections/,
  });
  await members.startAll();
  return members;
}
