// HAProxy with the configuration of docs/redis.md, in front of the replicas of a cluster.
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePorts, RespClient, startProcess, temporaryDirectory, waitUntil } from "./index.ts";
import type { ProcessCluster } from "./process-cluster.ts";

const PAGE = new URL("../../../docs/redis.md", import.meta.url);
const BLOCK = /^```haproxy\n(.*?)^```$/ms;
const SERVER = /^ +server r(\d) 127\.0\.0\.1:700\1 port 800\1\n/gm;

export const hasHaproxy: boolean = spawnSync("haproxy", ["-v"]).status === 0;

/** Starts HAProxy in front of the cluster. Resolves with the port for clients once HAProxy has found a replica. */
export async function startHaproxy(cluster: ProcessCluster, fixedPort?: number): Promise<number> {
  const [, documented = ""] = BLOCK.exec(readFileSync(PAGE, "utf8")) ?? [];
  const port = fixedPort ?? (await freePorts(1))[0]!;
  const servers = Array.from(
    { length: cluster.size },
    (_, at) => `  server r${at + 1} 127.0.0.1:${cluster.redisPort(at)} port ${cluster.httpPort(at)}\n`,
  );
  const [first = ""] = documented.match(SERVER) ?? [];
  const path = join(temporaryDirectory("haproxy"), "haproxy.cfg");
  writeFileSync(
    path,
    documented.replace("127.0.0.1:6379", `127.0.0.1:${port}`).replace(first, servers.join("")).replaceAll(SERVER, ""),
  );
  startProcess(["haproxy", "-db", "-f", path]);
  await waitUntil(async () => {
    const client = await RespClient.connect(port).catch(() => undefined);
    const reply = await client?.run("PING").catch(() => undefined);
    client?.close();
    return reply === "PONG";
  }, "HAProxy");
  return port;
}
