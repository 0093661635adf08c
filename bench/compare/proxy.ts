// The pauses of a client of `quorate proxy` whose own replica fails.
import { pause, RespClient } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { type ProxyProcess, startProxy } from "@quorate/test-kit/proxy";
import { medianOf } from "../cluster/median.ts";
import { inScope } from "./turns.ts";

/** How long a client writes before a fault. */
const CALM_MS = 1_000;
/** How long a client writes after the start of a fault. */
const FAULT_MS = 2_000;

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

export function benchProxy(runs: number): Promise<object[]> {
  return inScope(async () => {
    const cluster = await startProcessCluster();
    return pauses(cluster, await startProxy(cluster), runs);
  });
}
