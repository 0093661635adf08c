// Runs three replicas, three worker processes and six jobs. The first worker that takes job-3 freezes for longer than its lease
// lasts, like a process during a long garbage collection or on a suspended laptop.
import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { setTimeout as pause } from "node:timers/promises";
import { connect } from "@quorate/client";
import { createLocalCluster, openServers } from "quorate";
import { work } from "./worker.ts";

const JOBS = ["job-1", "job-2", "job-3", "job-4", "job-5", "job-6"];
const FREEZE_MS = 4_000;

/** Blocks the whole process, including its timers. */
const freeze = (ms: number): unknown => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

async function runWorker(name: string, urls: readonly string[]): Promise<void> {
  const client = connect(urls);
  const log = (text: string): void => console.log(`${name} ${text}`);
  await work(client, {
    name,
    log,
    async perform(job) {
      await pause(200);
      // Only the first worker of this job freezes.
      if (job === "job-3" && (await client.incr("frozen")) === 1) {
        log(`freezes in the middle of ${job}`);
        freeze(FREEZE_MS);
      }
      return `${job.length} letters`;
    },
  });
  await client.close();
}

async function main(): Promise<void> {
  const listen = { host: "127.0.0.1", port: 0 };
  const cluster = await createLocalCluster({
    replicas: 3,
    openServers: (replica) => openServers(replica, { http: { listen } }),
  });
  const urls = cluster.replicas.map((replica) => `http://${replica!.status().servers[0]!.address}`);
  const client = connect(urls);
  await client.rpush("jobs", ...JOBS);

  const workers = ["ann", "ben", "cat"].map((name) => fork(import.meta.filename, [name, ...urls]));
  const codes = await Promise.all(workers.map(async (worker) => (await once(worker, "exit"))[0] as number | null));
  if (codes.some((code) => code !== 0)) process.exitCode = 1;

  console.log("\nresults");
  const results = await client.hgetall("results");
  for (const job of JOBS) console.log(`  ${job}: ${results[job]}`);
  assert.deepEqual(Object.keys(results).sort(), JOBS);
  await client.close();
  await cluster.close();
}

const [name, ...urls] = process.argv.slice(2);
await (name === undefined ? main() : runWorker(name, urls));
