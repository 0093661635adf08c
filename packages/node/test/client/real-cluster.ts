// A cluster with HTTP servers that keep their addresses after a restart.

import { startHttpServer } from "@quorate/http";
import { createMetrics } from "@quorate/replica";
import { type ClientServer, createAccess, type RunningReplica } from "@quorate/server";
import { onTestFinished } from "vitest";
import { createLocalCluster, type LocalCluster, type LocalClusterOptions } from "../../src/local-cluster.ts";

export interface RealCluster extends LocalCluster {
  readonly urls: readonly string[];
}

export async function openRealCluster(options: LocalClusterOptions): Promise<RealCluster> {
  const ports = new Map<string, number>();
  const openServers = async (replica: RunningReplica): Promise<readonly ClientServer[]> => {
    const access = createAccess(replica);
    const metrics = createMetrics({ members: [], commands: replica.commands.keys() });
    const listen = { host: "127.0.0.1", port: ports.get(replica.name) ?? 0 };
    const server = await startHttpServer({ replica, access, listen, metrics });
    ports.set(replica.name, Number(server.address.split(":").at(-1)));
    return [server];
  };
  const cluster = await createLocalCluster({ ...options, openServers });
  onTestFinished(() => cluster.close());
  const urls = cluster.genesis.members.map(({ name }) => `http://127.0.0.1:${ports.get(name)}`);
  return Object.assign(cluster, { urls });
}

export const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
