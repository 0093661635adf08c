// Starts the systems that the benchmarks compare. They end with the scope of the test kit.
import type { Genesis } from "@quorate/core";
import { atEnd } from "@quorate/test-kit";
import { copyBundle } from "../cluster/bundle.ts";
import { type Members, startReplicas } from "../cluster/members.ts";
import { type Network, onLoopback } from "../cluster/network.ts";
import { redisVersion, startRedis } from "../cluster/redis-server.ts";

export interface Running {
  readonly network: Network;
  readonly members: Members;
}

export async function startSystem(size: number, start: (network: Network) => Promise<Members>): Promise<Running> {
  const network = await onLoopback(size);
  const members = await start(network);
  atEnd(() => members.close());
  return { network, members };
}

export async function startQuorate(size = 3, byzantine = 0, services?: Genesis["services"]): Promise<Running> {
  const bundle = await copyBundle();
  atEnd(bundle.remove);
  return startSystem(size, (network) => startReplicas(network, bundle, byzantine, undefined, services));
}

export function startOneRedis(): Promise<Running> {
  if (redisVersion() === undefined) throw new Error("this benchmark needs redis-server; install it");
  return startSystem(1, startRedis);
}

export const pidsOf = ({ members, network }: Running): number[] => network.members.map((_, at) => members.pidOf(at));
