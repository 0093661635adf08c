// A client with the options of docs/reference/redis.md must continue on another replica while its own stays dead.
//
// The arguments of a client are `proxy` and one port, or `sentinel` and the ports of all replicas. It passes each line of its input
// through a transaction, a script and BLPOP, and prints the result.
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { StatusReport } from "@quorate/client/api";
import { pause, RespClient, scaled, startProcess, waitUntil } from "@quorate/test-kit";
import { hasHaproxy, startHaproxy } from "@quorate/test-kit/haproxy";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";

export const CLIENTS: string = join(import.meta.dirname, "clients/");

const REPLICAS = [0, 1, 2];
const HANGS_MS = 60_000;
const KILLS = scaled({ small: 1, all: 1, long: 3 });

/** Runs right after each kill. `other` is connected to a live replica, and `echo` passes a line through the client. */
export type AfterKill = (other: RespClient, echo: (word: string) => Promise<void>) => Promise<void>;

/**
 * Defines tests which check that a Redis client continues on another replica after its own has been killed. `command` returns the
 * command line of the client. There is one test for each way of finding a replica in `modes`: through the Sentinel protocol, or
 * through HAProxy.
 */
export function testFailover(
  command: () => readonly string[],
  modes: readonly string[] = ["sentinel", "proxy"],
  afterKill?: AfterKill,
): void {
  for (const mode of modes)
    it.runIf(mode !== "proxy" || hasHaproxy)(`finds a live replica through a ${mode}`, () =>
      expectFailover(command(), mode, afterKill),
    );
}

async function expectFailover(command: readonly string[], mode: string, afterKill?: AfterKill): Promise<void> {
  const cluster = await startProcessCluster();
  const ports = mode === "proxy" ? [await startHaproxy(cluster)] : REPLICAS.map((index) => cluster.redisPort(index));
  const child = startProcess([...command, mode, ...ports.map(String)], { cwd: CLIENTS, stdio: "pipe" });
  let errors = "";
  child.stderr!.on("data", (text) => (errors = `${errors}${text}`.slice(-2000)));
  child.stdin!.on("error", () => undefined);
  const lines = createInterface(child.stdout!)[Symbol.asyncIterator]();
  const echo = async (word: string): Promise<void> => {
    child.stdin!.write(`${word}\n`);
    const line = await Promise.race([lines.next().then(({ value }) => value), pause(HANGS_MS)]);
    expect(line, errors).toBe(word);
  };
  for (let kills = 0; kills < KILLS; kills++) {
    await waitUntil(() => areLinked(cluster), "the links between all replicas");
    const index = await replicaOfClient(cluster, echo);
    const other = await RespClient.connect(cluster.redisPort((index + 1) % REPLICAS.length));
    await cluster.kill(index);
    await afterKill?.(other, echo);
    other.close();
    await echo(`without r${index + 1}`);
    await cluster.start(index);
  }
}

async function areLinked(cluster: ProcessCluster): Promise<boolean> {
  for (const index of REPLICAS) {
    const { members } = (await (await fetch(`${cluster.httpUrl(index)}/v1/status`)).json()) as StatusReport;
    if (!members.every(({ up }) => up)) return false;
  }
  return true;
}

async function replicaOfClient(cluster: ProcessCluster, echo: (word: string) => Promise<void>): Promise<number> {
  const observers = await Promise.all(REPLICAS.map((index) => RespClient.connect(cluster.redisPort(index))));
  await Promise.all(observers.map((observer) => observer.run("CONFIG", "RESETSTAT")));
  await echo("quiet");
  const statistics = await Promise.all(observers.map((observer) => observer.run("INFO", "commandstats")));
  for (const observer of observers) observer.close();
  return statistics.findIndex((text) => text.includes("cmdstat_blpop:"));
}
