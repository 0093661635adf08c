// The write rates of clusters with more members, with and without Byzantine tolerance.
import { copyBundle } from "../cluster/bundle.ts";
import { startReplicas } from "../cluster/members.ts";
import { onLoopback } from "../cluster/network.ts";
import { measureInTurns, type System, warmUp } from "./compare.ts";

interface Cluster {
  readonly title: string;
  readonly size: number;
  readonly byzantine?: number;
}

const THREE: Cluster = { title: "three replicas", size: 3 };

const writes = (connections: number) => ({ connections, pipeline: 1, operation: "write" }) as const;

export const benchFive = (runs: number): Promise<object[]> =>
  compare([{ title: "five replicas", size: 5 }, THREE], runs);

/**
 * Measures the write rate and latency of Byzantine-tolerant clusters of the given sizes, one cluster after the other. All members
 * share this machine.
 */
export async function benchValidators(sizes: readonly number[], runs: number): Promise<object[]> {
  const rows: object[] = [];
  for (const size of sizes)
    await withClusters([{ title: "", size, byzantine: Math.floor((size - 1) / 3) }], async (systems) => {
      const [one] = (await measureInTurns(systems, writes(1), runs)).medians;
      const [many] = (await measureInTurns(systems, writes(64), runs)).medians;
      rows.push({
        members: size,
        "1 connection: writes/s": Math.round(one!.perSecond),
        "median ms": one!.median,
        "CPU ms of a member per write": one!.cpu / size / 1000,
        "64 connections: writes/s": Math.round(many!.perSecond),
        "their median ms": many!.median,
      });
    });
  return rows;
}

function compare(clusters: readonly [Cluster, Cluster], runs: number): Promise<object[]> {
  return withClusters(clusters, async (systems) => {
    const rows: object[] = [];
    for (const connections of [64, 1]) {
      const { medians, ratio } = await measureInTurns(systems, writes(connections), runs);
      const columns = (unit: string, figure: "perSecond" | "cpu") =>
        Object.fromEntries(clusters.map(({ title }, at) => [`${title}, ${unit}`, Math.round(medians[at]![figure])]));
      rows.push({
        connections,
        ...columns("writes/s", "perSecond"),
        ratio: ratio.toFixed(2),
        ...columns("CPU µs/write", "cpu"),
      });
    }
    return rows;
  });
}

async function withClusters<T>(
  clusters: readonly Cluster[],
  use: (systems: readonly System[]) => Promise<T>,
): Promise<T> {
  const bundle = await copyBundle();
  const systems: System[] = [];
  try {
    for (const { byzantine, size } of clusters) {
      const network = await onLoopback(size);
      systems.push({ name: "redis", network, members: await startReplicas(network, bundle, byzantine) });
    }
    for (const system of systems) await warmUp(system);
    return await use(systems);
  } finally {
    await Promise.all(systems.map(({ members }) => members.close()));
    bundle.remove();
  }
}
