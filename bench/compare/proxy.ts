// The cost of `quorate proxy`, compared with direct connections and with HAProxy. The three take turns on one cluster.
import { readFileSync } from "node:fs";
import { beginScope, endScope, pause, RespClient } from "@quorate/test-kit";
import { hasHaproxy, startHaproxyProcess } from "@quorate/test-kit/haproxy";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { type ProxyProcess, startProxy } from "@quorate/test-kit/proxy";
import type { Findings } from "../../packages/sim/src/cli/experiment.ts";
import { medianOf } from "../cluster/median.ts";
import { cpuMicros, runLoad } from "./compare.ts";

const MEASURED_MS = 6_000;
const WARM_UP_RUNS = 2;
/** How long a client writes before a fault, and after its start. */
const [CALM_MS, FAULT_MS] = [1_000, 2_000];

interface Way {
  readonly name: string;
  readonly ports: readonly number[];
  /** The processes between the clients and the replicas. */
  readonly pids: readonly number[];
}

const cpuOf = (pids: readonly number[]): number => cpuMicros({ pidOf: (at) => pids[at]! }, pids.length);
const residentMib = (pid: number): number =>
  Math.round(Number(/^VmRSS:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))![1]) / 1024);

async function measure({ pids, ports }: Way, replicas: readonly number[], connections: number) {
  const targets = ports.map((port) => ({ host: "127.0.0.1", port }));
  const before = { replicas: cpuOf(replicas), proxy: cpuOf(pids) };
  const load = { connections, pipeline: 1, operation: "write", protocol: "redis" } as const;
  const result = await runLoad({ ...load, targets, warmUpMs: 0, ms: MEASURED_MS });
  const writes = (result.perSecond * MEASURED_MS) / 1000;
  return {
    ...result,
    replicas: (cpuOf(replicas) - before.replicas) / writes,
    proxy: (cpuOf(pids) - before.proxy) / writes,
  };
}

type Measured = Awaited<ReturnType<typeof measure>>;

async function compare(ways: readonly Way[], replicas: readonly number[], connections: number, runs: number) {
  const rounds: Measured[][] = [];
  for (let run = -WARM_UP_RUNS; run < runs; run++) {
    const round: Measured[] = [];
    for (const way of ways) round.push(await measure(way, replicas, connections));
    if (run >= 0) rounds.push(round);
  }
  return ways.map(({ name, pids: [pid] }, at) => {
    const of = (figure: (own: Measured, direct: Measured) => number): number =>
      medianOf(rounds.map((round) => figure(round[at]!, round[0]!)));
    return {
      connections,
      through: name,
      "writes/s": Math.round(of(({ perSecond }) => perSecond)),
      "median ms": of(({ median }) => median),
      "added ms": of((own, direct) => own.median - direct.median),
      "replicas: CPU µs": Math.round(of((own) => own.replicas)),
      "CPU ratio": of((own, direct) => own.replicas / direct.replicas),
      "proxy: CPU µs": pid && Math.round(of((own) => own.proxy)),
      "proxy: MiB": pid && residentMib(pid),
    };
  });
}

/** Returns the longest write of the proxy's only client, while the replica of that client gets a signal. */
async function pauseAfter(
  signal: "SIGKILL" | "SIGSTOP",
  cluster: ProcessCluster,
  proxy: ProxyProcess,
): Promise<number> {
  const client = await RespClient.connect(proxy.port);
  await client.run("SET", "counter", "0");
  const own = (await proxy.metric("replica_clients")).indexOf(1);
  const fault = pause(CALM_MS).then(async () =>
    signal === "SIGKILL" ? cluster.kill(own) : cluster.process(own).kill(signal),
  );
  const end = performance.now() + CALM_MS + FAULT_MS;
  let longestMs = 0;
  for (let count = 1; performance.now() < end; count++) {
    const start = performance.now();
    const reply = await client.run("INCR", "counter");
    if (reply !== `:${count}`) throw new Error(`INCR number ${count} has returned ${reply}`);
    longestMs = Math.max(longestMs, performance.now() - start);
  }
  await fault;
  client.socket.destroy();
  if (signal === "SIGKILL") await cluster.start(own);
  else cluster.process(own).kill("SIGCONT");
  await pause(CALM_MS);
  await proxy.ready();
  return Math.round(longestMs);
}

async function pauses(cluster: ProcessCluster, proxy: ProxyProcess, runs: number): Promise<object[]> {
  const rows: object[] = [];
  for (const [fault, signal] of [
    ["frozen", "SIGSTOP"],
    ["killed", "SIGKILL"],
  ] as const) {
    const times: number[] = [];
    while (times.length < runs) times.push(await pauseAfter(signal, cluster, proxy));
    rows.push({ "own replica": fault, "pause, ms": medianOf(times), "in the worst run": Math.max(...times) });
  }
  return rows;
}

export async function benchProxy(runs: number): Promise<Findings> {
  if (!hasHaproxy) throw new Error("this benchmark needs HAProxy; install it");
  beginScope();
  try {
    const cluster = await startProcessCluster();
    const proxies = { HAProxy: await startHaproxyProcess(cluster), "quorate proxy": await startProxy(cluster) };
    const ways: readonly Way[] = [
      { name: "nothing", ports: cluster.serving.map((at) => cluster.redisPort(at)), pids: [] },
      ...Object.entries(proxies).map(([name, { port, process }]) => ({ name, ports: [port], pids: [process.pid!] })),
    ];
    const replicas = cluster.serving.map((at) => cluster.process(at).pid!);
    const costs = [...(await compare(ways, replicas, 64, runs)), ...(await compare(ways, replicas, 1, runs))];
    return { tables: { costs, pauses: await pauses(cluster, proxies["quorate proxy"], runs) }, notes: [] };
  } finally {
    await endScope();
  }
}
