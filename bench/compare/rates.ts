// Reads and writes on three replicas, directly and through the proxy, compared with three members of etcd and with one Redis.
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { startProxy } from "@quorate/test-kit/proxy";
import type { Findings } from "../../packages/sim/src/cli/experiment.ts";
import { startEtcd } from "../../services/etcd/test/programs/clusters.ts";
import { ETCD_VERSION } from "../../services/etcd/test/programs/tools.ts";
import { redisVersion } from "../cluster/redis-server.ts";
import { type Load, runLoad } from "./compare.ts";
import type { LoadOptions } from "./messages.ts";
import { pidsOf, startOneRedis } from "./systems.ts";
import { type Contender, cellsOf, inScope, inTurns, withCpu } from "./turns.ts";

/** The writes come first, because the reads need every key to exist. */
const LOADS: readonly Load[] = [
  { connections: 64, pipeline: 16, operation: "write" },
  { connections: 64, pipeline: 1, operation: "write" },
  { connections: 1, pipeline: 1, operation: "write" },
  { connections: 64, pipeline: 1, operation: "read" },
  { connections: 1, pipeline: 1, operation: "read" },
];
/** The time at the start of each run in which the new connections are not yet measured. */
const SETTLING_MS = 500;

export interface Server extends Pick<LoadOptions, "signIn"> {
  readonly name: string;
  readonly protocol: LoadOptions["protocol"];
  readonly hasJit: boolean;
  /** The ports over which the connections are spread. A single connection uses the first one. */
  readonly ports: readonly number[];
  /** The processes whose CPU time is reported. */
  readonly pids: readonly number[];
}

export function benchRates(runs: number): Promise<Findings> {
  return inScope(async () => {
    const servers = await startServers();
    const rows: object[] = [];
    for (const load of LOADS) {
      console.error(nameOf(load));
      const contenders = servers.map((server) => contenderOf(server, load));
      const cells = (await inTurns(contenders, runs)).map((figures, at) => cellsOf(servers[at]!.name, figures));
      rows.push(Object.assign({ load: nameOf(load) }, ...cells));
    }
    return { tables: { "": rows }, notes: [`etcd ${ETCD_VERSION}`, `Redis ${redisVersion()}`] };
  });
}

async function startServers(): Promise<readonly Server[]> {
  const redis = await startOneRedis();
  const etcd = await startEtcd();
  const cluster = await startProcessCluster();
  const proxy = await startProxy(cluster);
  return [
    {
      name: "Quorate",
      protocol: "redis",
      hasJit: true,
      ports: cluster.serving.map((at) => cluster.redisPort(at)),
      pids: cluster.serving.map((at) => cluster.process(at).pid!),
    },
    { name: "proxy", protocol: "redis", hasJit: true, ports: [proxy.port], pids: [proxy.process.pid!] },
    // The leader comes first, so that a single connection gets etcd's best case: a follower needs one more round trip.
    {
      name: "etcd",
      protocol: "etcd",
      hasJit: false,
      ports: etcd.urls.map((url) => Number(new URL(url).port)).toReversed(),
      pids: etcd.pids,
    },
    {
      name: "Redis",
      protocol: "redis",
      hasJit: false,
      ports: [redis.network.members[0]!.redis.port],
      pids: pidsOf(redis),
    },
  ];
}

export function contenderOf({ hasJit, pids, ports, protocol, signIn }: Server, load: Load): Contender {
  const targets = ports.map((port) => ({ host: "127.0.0.1", port }));
  return {
    hasJit,
    run: (ms) =>
      withCpu(pids, async () => ({
        ...(await runLoad({ ...load, protocol, signIn, targets, warmUpMs: SETTLING_MS, ms })),
      })),
  };
}

export function nameOf({ connections, operation, pipeline }: Load): string {
  const batches = pipeline === 1 ? "" : ` × ${pipeline}`;
  return `${operation}s, ${connections} connection${connections === 1 ? "" : "s"}${batches}`;
}
