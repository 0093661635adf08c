// Redis clients use counters, pipelines, transactions and a queue through `quorate proxy`. Each write must be applied once, in the
// order of its connection, and never after `TRYAGAIN`.
import { deepStrictEqual } from "node:assert/strict";
import { closeSync, openSync } from "node:fs";
import { join } from "node:path";
import { cmd } from "@quorate/client";
import { atEnd, endProcess, pause, waitUntil } from "@quorate/test-kit";
import { type ProxyProcess, startProxy } from "@quorate/test-kit/proxy";
import { PATIENCE_MS } from "../journal.ts";
import { checkElements, checkSums, type Written } from "../ordered-writes.ts";
import type { Soak, Workload } from "../soak.ts";
import { connectAs } from "../users.ts";
import { PROXY, ProxiedClient } from "./proxied-client.ts";

const MEAN_PAUSE_MS = 700;
/** A client with such pauses sometimes outlasts its session, or sends a command when the quorum is already lost. */
const LONG_PAUSE_MS = 6000;
const STEP_MS = 200;
const PIPELINE_MAX = 8;
const POP_SECONDS = 5;

/** The work of one client. */
interface Task {
  readonly meanPauseMs?: number;
  /** Sends some commands, and returns the outcomes of the writes. */
  step(client: ProxiedClient): Promise<readonly Written[]>;
  /** Throws if the data are wrong. `read` returns the numbers in the reply to a query. */
  check?(read: (...words: readonly string[]) => Promise<readonly number[]>): Promise<void>;
}

function record(writes: Written[], ...more: readonly Written[]): readonly Written[] {
  writes.push(...more);
  return more;
}

function counter(key: string, meanPauseMs: number): Task {
  const writes: Written[] = [];
  return {
    meanPauseMs,
    step: async (client) => record(writes, await client.send("INCR", key)),
    check: async (read) => checkSums(key, writes, (await read("GET", key))[0]!),
  };
}

function pipelines(key: string, { rng }: Soak): Task {
  const writes: Written[] = [];
  return {
    async step(client) {
      const length = 1 + rng.integer(PIPELINE_MAX);
      const replies = Array.from({ length }, (_, at) => client.send("RPUSH", key, writes.length + at));
      return record(writes, ...(await Promise.all(replies)));
    },
    async check(read) {
      const list = await read("LRANGE", key, "0", "-1");
      checkElements(key, writes, list);
      checkSums(key, writes, list.length);
    },
  };
}

function transactions(prefix: string): Task {
  // A failed transaction ends its connection, and no order holds between two connections. So the next one uses new keys.
  const connections: Written[][] = [[]];
  return {
    async step(client) {
      const key = `${prefix}:${connections.length - 1}`;
      const writes = connections.at(-1)!;
      const [, , , reply] = await Promise.all([
        client.send("MULTI"),
        client.send("RPUSH", key, writes.length),
        client.send("INCR", `${key}:length`),
        client.send<[number, number]>("EXEC"),
      ]);
      if (typeof reply === "string") {
        client.close();
        connections.push([]);
        return record(writes, reply);
      }
      deepStrictEqual({ key, length: reply[0] }, { key, length: reply[1] });
      return record(writes, reply[0]);
    },
    async check(read) {
      for (const [at, writes] of connections.entries()) {
        const key = `${prefix}:${at}`;
        const list = await read("LRANGE", key, "0", "-1");
        const [length] = await read("GET", `${key}:length`);
        checkElements(key, writes, list);
        checkSums(key, writes, list.length);
        deepStrictEqual({ key, length }, { key, length: list.length });
      }
    },
  };
}

function queue(key: string): readonly Task[] {
  const writes: Written[] = [];
  const popped: number[] = [];
  let unknownPops = 0;
  const producer: Task = { step: async (client) => record(writes, await client.send("LPUSH", key, writes.length)) };
  const worker: Task = {
    meanPauseMs: MEAN_PAUSE_MS / 4,
    async step(client) {
      const reply = await client.send<[string, string] | null>("BRPOP", key, POP_SECONDS);
      if (reply === "info") unknownPops++;
      return Array.isArray(reply) ? [popped.push(Number(reply[1]))] : [];
    },
    async check(read) {
      const waiting = await read("LRANGE", key, "0", "-1");
      checkElements(key, writes, [...popped, ...waiting.toReversed()], unknownPops);
    },
  };
  return [producer, worker];
}

export async function proxy(soak: Soak): Promise<Workload> {
  const { folder, journal, replicas, rng } = soak;
  const tasks = [
    counter("proxied:counter", MEAN_PAUSE_MS),
    ...[1, 2, 3].map((at) => counter(`proxied:rare:${at}`, LONG_PAUSE_MS)),
    pipelines("proxied:pipelines", soak),
    transactions("proxied:transactions"),
    ...queue("proxied:queue"),
  ];
  const log = openSync(join(folder, "proxy.jsonl"), "a");
  atEnd(() => closeSync(log));
  const abort = (code: number | null, signal: string | null): void =>
    journal.abort(new Error(`the proxy has ended with ${code ?? signal}; see proxy.jsonl`));

  async function start(): Promise<ProxyProcess> {
    const started = await startProxy(replicas.cluster, { entry: replicas.entry, log, replicas: replicas.members });
    started.process.once("exit", abort);
    return started;
  }

  async function stop({ metric, process }: ProxyProcess): Promise<void> {
    const isUnused = async () => (await pause(STEP_MS).then(() => metric("clients")))[0] === 0;
    await waitUntil(isUnused, "the clients to leave the proxy", PATIENCE_MS);
    journal.count("switches of the proxy", (await metric("switches_total"))[0]);
    await endProcess(process.off("exit", abort));
  }

  /** The proxy must have the version of the replicas. In Byzantine mode it learns no members, so it must also name them. */
  const neededSetup = (): string => [replicas.entry, replicas.mode === "byzantine" ? replicas.members : []].join();
  let setup = neededSetup();
  let current = await start();

  async function runTask({ meanPauseMs = MEAN_PAUSE_MS, step }: Task): Promise<void> {
    const client = new ProxiedClient(journal);
    for (;;) {
      const { port } = current;
      await client.use(port);
      if (journal.isOver) return client.close();
      for (const reply of await step(client)) if (typeof reply === "number") journal.count("writes through the proxy");
      for (let ms = rng.exponential(meanPauseMs); ms > 0 && port === current.port && !journal.isOver; ms -= STEP_MS)
        await pause(Math.min(ms, STEP_MS));
    }
  }

  return {
    name: PROXY,
    async run() {
      await Promise.all(tasks.map(runTask));
      await stop(current);
    },
    async adapt() {
      if (setup === neededSetup()) return;
      journal.note("move the clients to a new proxy");
      const old = current;
      [setup, current] = [neededSetup(), await start()];
      await stop(old);
    },
    async check({ httpUrl }) {
      const app = connectAs("app", httpUrl);
      const read = async (...words: readonly string[]) =>
        [await journal.commit("last reads", app, cmd.query(...words))].flat().map(Number);
      for (const task of tasks) await task.check?.(read);
    },
  };
}
