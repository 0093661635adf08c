import { atScale, RespClient } from "@quorate/test-kit";
import { type Cluster, startCluster } from "@quorate/test-kit/cluster";
import { openTestServer } from "./open-server.ts";

/** Starts a cluster of three replicas, and connects `count` clients. Client `n` uses replica `n % 3`. */
export async function openClusterClients(count: number): Promise<{ cluster: Cluster; clients: RespClient[] }> {
  const cluster = await startCluster({ durability: "memory", redis: {} });
  const connections = Array.from({ length: count }, (_, nth) => RespClient.connect(cluster.redisPort(nth % 3)));
  return { cluster, clients: await Promise.all(connections) };
}

/**
 * Connects `count` clients to one in-memory replica, which starts much faster than a cluster. At the larger test scales, it
 * connects them to a real cluster instead.
 */
export async function openClients(count: number): Promise<{ clients: RespClient[] }> {
  if (atScale("all")) return await openClusterClients(count);
  const { connect } = await openTestServer();
  return { clients: await Promise.all(Array.from({ length: count }, connect)) };
}
