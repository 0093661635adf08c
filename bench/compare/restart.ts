// The time in which a killed member serves again, and the memory of a member, compared with etcd and Redis. All get the same
// number of keys at the same rate, and a member serves again when it acknowledges a write.
import { readFileSync } from "node:fs";
import { etcd } from "../../services/etcd/test/programs/tools.ts";
import { startEtcd } from "../cluster/etcd.ts";
import { now, pause } from "../cluster/load/clock.ts";
import { etcd as etcdProtocol } from "../cluster/load/etcd.ts";
import type { Target } from "../cluster/load/messages.ts";
import type { Line, LineListener, Protocol } from "../cluster/load/protocol.ts";
import { redis as redisProtocol } from "../cluster/load/redis.ts";
import { medianOf } from "../cluster/median.ts";
import { runLoad } from "./compare.ts";
import type { LoadOptions } from "./messages.ts";
import { pidsOf, type Running, startOneRedis, startQuorate, startSystem } from "./systems.ts";
import { inScope } from "./turns.ts";

const KEYS = 250_000;
/** The rate of the writes. The slowest system must keep up with it. */
const KEYS_PER_SECOND = 5_000;
const ATTEMPT_MS = 20;
const FILLING_MS_MAX = 600_000;
/** The idle time before the first kill, in which each system writes what it holds only in memory. */
const REST_MS = 10_000;

interface Candidate {
  readonly name: string;
  readonly protocol: LoadOptions["protocol"];
  start(): Promise<Running>;
}

const CANDIDATES: readonly Candidate[] = [
  { name: "Quorate", protocol: "redis", start: () => startQuorate() },
  { name: "etcd", protocol: "etcd", start: () => startSystem(3, (network) => startEtcd(network, etcd())) },
  { name: "Redis", protocol: "redis", start: startOneRedis },
];

export async function benchRestart(runs: number): Promise<object[]> {
  const rows: object[] = [];
  for (const candidate of CANDIDATES) rows.push(await inScope(() => rowOf(candidate, runs)));
  return rows;
}

async function rowOf({ name, protocol, start }: Candidate, runs: number): Promise<object> {
  const system = await start();
  const { members, network } = system;
  const targets = network.members.map(({ http, redis }) => (protocol === "redis" ? redis : http));
  const load = { protocol, targets, connections: 64, pipeline: 16, operation: "insert" } as const;
  const { count } = await runLoad({
    ...load,
    warmUpMs: 0,
    ms: FILLING_MS_MAX,
    countMax: KEYS,
    perSecond: KEYS_PER_SECOND,
  });
  if (count < KEYS) throw new Error(`${name} has taken only ${count} of ${KEYS} keys in ${FILLING_MS_MAX} ms`);
  const memoryMib = Math.max(...pidsOf(system).map(ownMemoryMib));
  await pause(REST_MS);
  const times: number[] = [];
  for (let run = 0; run < runs; run++) {
    const index = run % targets.length;
    await members.kill(index);
    const began = now();
    const restarted = members.restart(index);
    const served = untilServed(protocol === "redis" ? redisProtocol : etcdProtocol, network.members[index]!);
    await Promise.all([restarted, served.then(() => times.push(Math.round(now() - began)))]);
  }
  return {
    system: name,
    "serves again after, ms": medianOf(times),
    "in the worst run": Math.max(...times),
    "memory of one process, MiB": memoryMib,
  };
}

/** Resolves when the member acknowledges a write. It does not wait between attempts, because etcd holds a lost write for seconds. */
function untilServed(protocol: Protocol, target: Target): Promise<void> {
  return new Promise((resolve) => {
    let line: Line | undefined;
    let isOpen = false;
    let number = 0;
    const listener: LineListener = {
      opened: () => (isOpen = true),
      ended: () => ([line, isOpen] = [undefined, false]),
      answered(_, error) {
        if (error !== undefined) return;
        clearInterval(timer);
        line?.close();
        resolve();
      },
    };
    const timer = setInterval(() => {
      line ??= protocol.line(target, listener);
      if (isOpen) line.write(number++, "probe", "1");
    }, ATTEMPT_MS).unref();
  });
}

/** Returns the resident memory of a process without its mapped files, which belong to the page cache. */
function ownMemoryMib(pid: number): number {
  return Math.round(Number(/^RssAnon:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))![1]) / 1024);
}
