// A cluster with HTTP servers that keep their addresses after a restart.

import type { ClientServer, RunningReplica } from "@quorate/server";
import { onTestFinished } from "vitest";
import { openServers } from "../../src/run/create-replica.ts";
import { createLocalCluster, type LocalCluster, type LocalClusterOptions } from "../../src/run/local-cluster.ts";

export interface RealCluster extends LocalCluster {
  readonly urls: readonly string[];
}

export async function openRealCluster(options: LocalClusterOptions): Promise<RealCluster> {
  const ports = new Map<string, number>();
  const open = async (replica: RunningReplica): Promise<readonly ClientServer[]> => {
    const servers = await openServers(replica, {
      http: { listen: { host: "127.0.0.1", port: ports.get(replica.name) ?? 0 } },
    });
    ports.set(replica.name, Number(servers[0]!.address.split(":").at(-1)));
    return servers;
  };
  const cluster = await createLocalCluster({ ...options, openServers: open });
  onTestFinished(() => cluster.close());
  const urls = cluster.genesis.members.map(({ name }) => `http://127.0.0.1:${ports.get(name)}`);
  return Object.assign(cluster, { urls });
}

export const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
