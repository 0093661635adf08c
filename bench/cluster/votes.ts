// Measures the CPU time of an unsigned ballot on three replicas, compared with that of a SET. Ballots include the decision of
// their vote.
import { endScope, RespClient } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { cpuSeconds } from "./cpu-seconds.ts";
import { warmUntilSteady } from "./steady.ts";

const COMMANDS = 30_000;
const CONNECTIONS = 12;
/** The number of commands that each connection sends before it reads their replies. */
const PIPELINED = 16;
const PANELS = [3, 1000];
const RATIO_MAX = 3;

type Words = readonly string[];

export async function benchVotes(runs: number): Promise<object[]> {
  try {
    const cluster = await startProcessCluster();
    const clients = await Promise.all(
      Array.from({ length: CONNECTIONS }, (_, at) => RespClient.connect(cluster.redisPort(at % cluster.size))),
    );
    const micros = new Map<string, number[]>();
    let run = 0;
    const measureAll = async (): Promise<number> => {
      run++;
      const measure = async (name: string, commands: readonly Words[]): Promise<void> => {
        const before = totalCpuSeconds(cluster);
        await send(clients, commands);
        const each = (1e6 * (totalCpuSeconds(cluster) - before)) / commands.length;
        micros.set(name, [...(micros.get(name) ?? []), each]);
      };
      // As ballots do, each SET adds a record.
      await measure(
        "SET",
        Array.from({ length: COMMANDS }, (_, at) => ["SET", `key:${run}:${at}`, "yes"]),
      );
      for (const voters of PANELS) await measure(`ballot, panel of ${voters}`, await openVotes(clients, voters));
      return [...micros.values()].reduce((sum, each) => sum + each.at(-1)!, 0);
    };
    await warmUntilSteady(measureAll);
    micros.clear();
    for (let count = 0; count < runs; count++) await measureAll();
    const median = (name: string): number => micros.get(name)!.toSorted((left, right) => left - right)[runs >> 1]!;
    return [...micros.keys()].map((command) => {
      const ratio = median(command) / median("SET");
      if (ratio > RATIO_MAX) process.exitCode = 1;
      return { command, "CPU of all replicas, µs": Math.round(median(command)), "times a SET": ratio.toFixed(2) };
    });
  } finally {
    await endScope();
  }
}

const totalCpuSeconds = (cluster: ProcessCluster): number =>
  Array.from({ length: cluster.size }, (_, index) => cpuSeconds(cluster, index)).reduce((sum, each) => sum + each);

/** Creates a panel and opens new votes. Returns the `VOTE.CAST` commands that approve all of these votes. */
async function openVotes(clients: readonly RespClient[], voters: number): Promise<readonly Words[]> {
  const names = Array.from({ length: voters }, (_, at) => `voter${at}`);
  await send(clients, [["PANEL.SET", "panel", "VOTERS", ...names]]);
  const open = ["VOTE.OPEN", "panel", "subject", "3600000", "THRESHOLD", "ALL"];
  const ids = await send(clients, new Array<Words>(COMMANDS / voters).fill(open));
  return ids.flatMap((id) => names.map((name) => ["VOTE.CAST", id, name, "yes"]));
}

/** Sends the commands in pipelined batches over all clients, and returns the replies in any order. */
async function send(clients: readonly RespClient[], commands: readonly Words[]): Promise<readonly string[]> {
  const replies: string[] = [];
  let next = 0;
  const sendOn = async (client: RespClient): Promise<void> => {
    while (next < commands.length) {
      const batch = commands.slice(next, (next += PIPELINED));
      client.send(...batch);
      for (const [name] of batch) {
        const { type, value } = await client.wire();
        if (type === "-") throw new Error(`${name} failed: ${value}`);
        replies.push(String(value));
      }
    }
  };
  await Promise.all(clients.map(sendOn));
  return replies;
}
