// `quorate proxy` as a process, in front of the replicas of a cluster.
import type { ChildProcess } from "node:child_process";
import { freePorts } from "./ports.ts";
import { environment, startProcess } from "./process.ts";
import { type ProcessCluster, quorateCommand } from "./process-cluster.ts";
import { waitUntil } from "./wait.ts";

const READY_MS = 120_000;

export interface ProxyOptions {
  /** The port for clients. Default: a free one. */
  readonly port?: number;
  /** The replicas that the command names. Default: all that serve. */
  readonly replicas?: readonly number[];
  /** The path of another build's bundled `quorate` command, to run instead of this build. */
  readonly entry?: string;
  /** Further options of the command. */
  readonly flags?: readonly string[];
  /** The file descriptor that gets the proxy's log. */
  readonly log?: number;
}

export interface ProxyProcess {
  readonly port: number;
  readonly process: ChildProcess;
  /** Returns the samples of the metric `quorate_proxy_NAME`. The named replicas come first, in their order. */
  metric(name: string): Promise<readonly number[]>;
  /** Resolves when the proxy takes all named replicas for ready. */
  ready(): Promise<void>;
}

export async function startProxy(cluster: ProcessCluster, options: ProxyOptions = {}): Promise<ProxyProcess> {
  const [free, metricsPort] = await freePorts(2);
  const { entry, log, port = free!, replicas = cluster.serving.toSorted((a, b) => a - b) } = options;
  const { ca } = cluster.secrets ?? {};
  const urls = replicas.map((at) => `${ca === undefined ? "redis" : "rediss"}://127.0.0.1:${cluster.redisPort(at)}`);
  const flags = ["--listen", `127.0.0.1:${port}`, "--metrics", `127.0.0.1:${metricsPort}`, ...(options.flags ?? [])];
  const env = { ...environment(), NODE_EXTRA_CA_CERTS: ca };
  const quorate = entry === undefined ? await quorateCommand() : [process.execPath, entry];
  const child = startProcess([...quorate, "proxy", ...flags, ...urls], {
    env,
    stdio: ["ignore", "ignore", log ?? "ignore"],
  });
  const metric = async (name: string): Promise<readonly number[]> => {
    const text = await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text();
    return [...text.matchAll(RegExp(`^quorate_proxy_${name}\\b\\S* (\\S+)$`, "gm"))].map(([, value]) => Number(value));
  };
  const isReady = async (): Promise<boolean> => {
    const states = await metric("replica_ready").catch(() => []);
    return replicas.every((_, at) => states[at] === 1);
  };
  const ready = (): Promise<void> => waitUntil(isReady, "the proxy", READY_MS);
  await ready();
  return { port, process: child, metric, ready };
}
