// A cluster of real replicas in this process, with Redis and HTTP servers on request.
import type { ClientServer, RunningReplica } from "@quorate/server";
import {
  createLocalCluster,
  type LocalCluster,
  type LocalClusterOptions,
  openServers,
  type ServersOptions,
} from "quorate/internals";
import { atEnd } from "./clean-up.ts";
import { RespClient } from "./resp.ts";
import { waitUntil } from "./wait.ts";

export interface ClusterOptions extends Omit<LocalClusterOptions, "openServers"> {
  /** Opens a Redis server at each replica: `{}` for the default settings. */
  readonly redis?: Omit<NonNullable<ServersOptions["redis"]>, "listen">;
  /** Opens an HTTP server at each replica: `{}` for the default settings. */
  readonly http?: Omit<NonNullable<ServersOptions["http"]>, "listen">;
}

export interface Cluster extends LocalCluster {
  redisPort(index: number): number;
  httpUrl(index: number): string;
  /**
   * Resolves when the Redis and HTTP servers of the replica `index` accept commands. After a start, they do so only once the
   * replica has read the cluster's users from its state.
   */
  serves(index: number): Promise<void>;
}

/** Starts a cluster that is closed after the test. A replica that is stopped and started keeps its ports. */
export async function startCluster({ redis, http, ...options }: ClusterOptions = {}): Promise<Cluster> {
  const ports = new Map<string, number>();
  const open = async (replica: RunningReplica): Promise<readonly ClientServer[]> => {
    const listen = (server: string) => ({ host: "127.0.0.1", port: ports.get(`${replica.name} ${server}`) ?? 0 });
    const servers = await openServers(replica, {
      ...(redis === undefined ? {} : { redis: { ...redis, listen: listen("redis") } }),
      ...(http === undefined ? {} : { http: { ...http, listen: listen("http") } }),
    });
    for (const { name, address } of servers) ports.set(`${replica.name} ${name}`, Number(address.split(":").at(-1)));
    return servers;
  };
  const cluster = await createLocalCluster({ ...options, openServers: open });
  atEnd(() => cluster.close());
  const port = (index: number, server: string): number => {
    const found = ports.get(`${cluster.nameOf(index)} ${server}`);
    if (found === undefined) throw new Error(`start the cluster with { ${server}: {} }`);
    return found;
  };
  const made: Cluster = Object.assign(cluster, {
    redisPort: (index: number) => port(index, "redis"),
    httpUrl: (index: number) => `http://127.0.0.1:${port(index, "http")}`,
    async serves(index: number): Promise<void> {
      if (redis !== undefined) await redisServes(port(index, "redis"));
      if (http !== undefined) await httpServes(made.httpUrl(index));
    },
  });
  if (redis !== undefined || http !== undefined)
    await Promise.all(cluster.replicas.map((_, index) => made.serves(index)));
  return made;
}

/** Resolves when the Redis server at that port accepts commands. */
export async function redisServes(port: number): Promise<void> {
  // A replica can start in the background, so the end of the running test must not close this connection.
  let close = (): void => {};
  try {
    const client = await RespClient.connect(port, undefined, (destroy) => (close = destroy));
    await waitUntil(async () => !(await client.run("PING")).startsWith("-LOADING"), "the Redis server");
  } finally {
    close();
  }
}

async function httpServes(url: string): Promise<void> {
  const command = {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ words: ["PING"] }),
  };
  await waitUntil(async () => {
    const response = await fetch(`${url}/v1/commands`, command);
    await response.arrayBuffer();
    return response.status !== 503;
  }, "the HTTP server");
}
