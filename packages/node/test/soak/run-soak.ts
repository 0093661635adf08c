// One real cluster with all features, under clients and faults. docs/simulator.md describes the checks.
import { cpSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createRng, printHistory } from "@quorate/sim";
import { pause } from "@quorate/test-kit";
import { describeCounts, missingIn } from "./coverage.ts";
import { runFaults } from "./faults/run-faults.ts";
import { growthOf } from "./growth.ts";
import { Journal, PATIENCE_MS } from "./journal.ts";
import { KeyHistory } from "./key-history.ts";
import { drawPage } from "./page.ts";
import { buildPorcupine } from "./porcupine.ts";
import { type Endpoint, LASTING, type Mode, nameOf, type Replicas, startReplicas } from "./replicas.ts";
import type { Soak, Workload } from "./soak.ts";
import { backups, takeBackup } from "./workloads/backups.ts";
import { canary } from "./workloads/canary.ts";
import { counter } from "./workloads/counter.ts";
import { documents } from "./workloads/documents.ts";
import { etcd } from "./workloads/etcd.ts";
import { hostile } from "./workloads/hostile.ts";
import { http } from "./workloads/http.ts";
import { LEDGER, ledger } from "./workloads/ledger.ts";
import { overload } from "./workloads/overload.ts";
import { proxy } from "./workloads/proxy.ts";
import { redis } from "./workloads/redis.ts";
import { websocket } from "./workloads/websocket.ts";

export interface SoakOptions {
  readonly mode: Mode;
  readonly minutes: number;
  /** The seed that selects the faults and the requests. Their timing still differs from run to run. */
  readonly seed: number;
  /** Whether the soak deliberately loses one write, to prove that its checks detect the loss. */
  readonly hasCanary: boolean;
  /** The folder for the results. It is emptied before the run. */
  readonly folder: string;
  print(line: string): void;
}

const WORKLOADS = { redis, http, websocket, etcd, documents, counter, ledger, proxy, hostile, overload, backups };
const MEASURE_MS = 15_000;

/**
 * Runs a soak test, and returns the problems that it found. The caller must call the test kit's `endScope` afterwards, which
 * stops the soak's processes and clients.
 */
export async function runSoak(options: SoakOptions): Promise<readonly string[]> {
  const { folder, minutes, mode, print, seed } = options;
  const checkHistory = buildPorcupine();
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  const journal = new Journal(print);
  const replicas = await startReplicas(mode, LEDGER, journal);
  const soak = { replicas, journal, folder, history: new KeyHistory(journal), rng: createRng(seed) };
  const summary: string[] = [];
  const measuring = setInterval(() => {
    replicas.measure();
    void replicas.count();
  }, MEASURE_MS);
  try {
    await Promise.race([runAndCheck(soak, options), journal.aborted]);
    for (const name of missingIn(journal.counts, minutes, mode)) journal.problem(`the run had no ${name}`);
    const growth = growthOf(journal.sizes, minutes, mode);
    for (const { isTooLarge, text } of growth) if (isTooLarge) journal.problem(`too much growth: ${text}`);
    summary.push(...(growth.length > 0 ? growth.map(({ text }) => text) : ["the run is too short to check growth"]));
    if (growth.some(({ isTooLarge }) => isTooLarge)) {
      const written = replicas.writeHeapSnapshot(LASTING, join(folder, "r1.heapsnapshot"));
      await inTime("the snapshot of the heap", Promise.race([written, journal.aborted]));
    }
  } catch (error) {
    journal.problem(error instanceof Error ? (error.stack ?? error.message) : String(error));
  }
  journal.isOver = true;
  clearInterval(measuring);

  const { events } = soak.history.recorder;
  writeFileSync(join(folder, "history.jsonl"), printHistory(events));
  for (const problem of checkHistory(soak.history)) journal.problem(problem);
  summary.push(`Porcupine has checked a history of ${events.length} events`, ...describeRequests(journal));
  summary.push(`in the whole run: ${describeCounts(journal.counts)}`);
  for (const line of summary) print(line);
  writeFileSync(join(folder, "index.html"), drawPage(`Soak in ${mode} mode, seed ${seed}`, summary, journal));
  await keepFiles(replicas, folder, journal.problems.length > 0);
  return journal.problems;
}

async function runAndCheck(soak: Soak, { hasCanary, minutes }: SoakOptions): Promise<void> {
  const { journal, replicas, rng } = soak;
  await replicas.addUsers();
  const workloads: Workload[] = [];
  for (const [name, create] of Object.entries({ ...WORKLOADS, ...(hasCanary ? { canary } : {}) }))
    workloads.push(await create({ ...soak, rng: rng.fork(name) }));
  const running = new Map(workloads.map(({ name, run }) => [name, run().catch((error) => journal.abort(error))]));
  const steady = workloads.flatMap(({ isOccasional, name }) => (isOccasional ? [] : name));
  await runFaults({ ...soak, rng: rng.fork("faults") }, minutes, async () => {
    for (const workload of workloads) await workload.adapt?.();
    await journal.progress(steady);
    await replicas.count();
  });

  journal.note("the clients stop");
  journal.isOver = true;
  for (const [name, end] of running) {
    await inTime(`the end of ${name}`, end);
    if (journal.requestsOf(name).acknowledged.length === 0) journal.problem(`${name}: no request was acknowledged`);
  }
  const suspended = await replicas.run("WORK.LIST");
  if (JSON.stringify(suspended) !== "[]") journal.problem(`work has failed: ${JSON.stringify(suspended)}`);
  const check = async (endpoint: Endpoint): Promise<void> => {
    journal.note(`read all data of ${endpoint.name}`);
    await inTime(`the data of ${endpoint.name}`, Promise.all(workloads.map((workload) => workload.check?.(endpoint))));
  };
  for (const index of replicas.members) await check(replicas.endpoint(index));
  // The restored cluster continues the history, so it must have each acknowledged write.
  await check(await replicas.restore(await journal.repeat("backups", () => takeBackup(replicas, LASTING))));
}

function inTime(what: string, promise: Promise<unknown>): Promise<unknown> {
  const late = pause(PATIENCE_MS, undefined, { ref: false }).then(() => {
    throw new Error(`timed out after ${PATIENCE_MS} ms waiting for ${what}`);
  });
  return Promise.race([promise, late]);
}

function describeRequests({ requests }: Journal): readonly string[] {
  return [...requests].map(([name, { acknowledged, failed }]) => {
    const counts = new Map([["acknowledged", acknowledged.length]]);
    for (const { code, type } of failed) {
      const outcome = `${type === "fail" ? "rejected" : "unknown"} (${code})`;
      counts.set(outcome, (counts.get(outcome) ?? 0) + 1);
    }
    return `${name}: ${[...counts].map(([outcome, count]) => `${count} ${outcome}`).join(", ")}`;
  });
}

/**
 * Copies the logs of all replicas to `folder`. After a failure, it also copies the data of the members, and the key that decrypts
 * them.
 */
async function keepFiles(replicas: Replicas, folder: string, hasFailed: boolean): Promise<void> {
  const { cluster, encryptionFile, members } = replicas;
  if (hasFailed) {
    await Promise.all(cluster.serving.map((index) => replicas.kill(index)));
    cpSync(encryptionFile, join(folder, "data.key"));
  }
  for (let index = 0; index < cluster.size; index++) {
    const source = cluster.directoryOf(index);
    const filter = (path: string): boolean =>
      path === source || path.endsWith("log.jsonl") || (hasFailed && members.includes(index) && !path.endsWith("lock"));
    cpSync(source, join(folder, nameOf(index)), { recursive: true, filter });
  }
}
