// Runs the traffic and the validation of etcd's robustness tests against three replicas with faults. Each run has a new cluster.
import { randomInt } from "node:crypto";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { parseArgs } from "node:util";
import { beginScope, endScope, pause, waitUntil } from "@quorate/test-kit";
import { type ProcessCluster, quorateCommand } from "@quorate/test-kit/process-cluster";
import { TestClient } from "../client.ts";
import { startQuorate } from "./clusters.ts";
import { Suite } from "./suite.ts";
import { robustness, TOOLS } from "./tools.ts";

const MEMBERS = [0, 1, 2];
const POLL_MS = 100;
const PATIENCE_MS = 120_000;
/** The number of etcd revisions that the load generator must write before a fault is injected, and again after the fault. */
const REVISIONS = 50;
const LOST_REVISION = 40;

/** A function that injects a fault into the cluster, and resolves when the fault is over. */
type Fault = (cluster: ProcessCluster, victim: number) => Promise<unknown>;

const someTime = (): Promise<void> => pause(randomInt(500, 3000));

async function restart(cluster: ProcessCluster, victims: readonly number[], meanwhile = () => {}): Promise<void> {
  await Promise.all(victims.map((index) => cluster.kill(index)));
  meanwhile();
  await someTime();
  await Promise.all(victims.map((index) => cluster.start(index)));
}

async function freeze(cluster: ProcessCluster, victims: readonly number[]): Promise<void> {
  for (const index of victims) cluster.process(index).kill("SIGSTOP");
  await someTime();
  for (const index of victims) cluster.process(index).kill("SIGCONT");
}

/** Returns the status of a member's readiness probe, or undefined if the connection fails, as it does directly after a freeze. */
const readiness = async (cluster: ProcessCluster, index: number): Promise<number | undefined> =>
  (await fetch(`${cluster.etcdUrl(index)}/readyz`).catch(() => undefined))?.status;

const becomes = (cluster: ProcessCluster, index: number, status: number): Promise<unknown> =>
  waitUntil(
    () => pause(POLL_MS).then(async () => (await readiness(cluster, index)) === status),
    `the status ${status} of r${index + 1}`,
    PATIENCE_MS,
  );

async function someWrites(cluster: ProcessCluster): Promise<void> {
  const client = await TestClient.connect(cluster.etcdUrl(0));
  const revision = async () => Number((await client.call("Range", { key: "a", serializable: true })).header.revision);
  const end = (await revision()) + REVISIONS;
  await waitUntil(() => pause(POLL_MS).then(async () => (await revision()) >= end), `revision ${end}`, PATIENCE_MS);
  client.raw.close();
}

const FAULTS = Object.entries<Fault>({
  "one replica is killed": (cluster, victim) => restart(cluster, [victim]),
  "all replicas are killed": (cluster) => restart(cluster, MEMBERS),
  "one replica freezes": (cluster, victim) => freeze(cluster, [victim]),
  "two replicas freeze": (cluster, spared) => freeze(cluster, MEMBERS.toSpliced(spared, 1)),
  "one replica is cut off": async (cluster, victim) => {
    cluster.setLinks(victim, { isCut: true });
    await becomes(cluster, victim, 503);
    await someTime();
    cluster.setLinks(victim);
  },
  "one replica loses its disk": (cluster, victim) =>
    restart(cluster, [victim], () => rmSync(join(cluster.directoryOf(victim), "data"), { recursive: true })),
});

/**
 * The traffic patterns of etcd's robustness tests. Their number is coprime to the number of faults, so 30 runs cover each pair of
 * a traffic pattern and a fault.
 */
const TRAFFICS = ["EtcdPutDeleteLease", "Kubernetes", "EtcdPut", "KubernetesCreateDelete", "EtcdDelete"];

function readOptions(): { readonly runs: number; readonly syncDelayMs: number } {
  try {
    const options = { runs: { type: "string", default: "30" }, "sync-ms": { type: "string", default: "0" } } as const;
    const { runs, "sync-ms": syncMs } = parseArgs({ options }).values;
    if (/^\d+ \d+$/.test(`${runs} ${syncMs}`)) return { runs: Number(runs), syncDelayMs: Number(syncMs) };
  } catch {
    // The usage follows.
  }
  console.error(`use: npm run test:etcd-robustness -- [--runs N] [--sync-ms N]

  --runs N     with faults (default: 30)
  --sync-ms N  delays each sync, so that the members send riders; needs strace`);
  return process.exit(2);
}

const { runs, syncDelayMs } = readOptions();
const program = robustness();
const entry = (await quorateCommand())[1]!;
const suite = new Suite({ start: startQuorate, victim: undefined });
let riders = 0;

/**
 * Runs one traffic pattern of etcd's robustness tests against a new cluster, and injects one fault. Resolves with the verdict of
 * those tests' validation of the results, and with their whole output.
 */
async function run(traffic: string, fault: Fault): Promise<readonly [string, string]> {
  beginScope();
  try {
    const { cluster, urls } = await startQuorate(entry, syncDelayMs);
    const output = await suite.beside(
      [program, urls.join(), traffic, join(TOOLS, `history-${Date.now()}.html`)],
      async () => {
        await someWrites(cluster);
        await fault(cluster, randomInt(MEMBERS.length));
        for (const index of MEMBERS) await becomes(cluster, index, 200);
        await someWrites(cluster);
      },
    );
    riders += await cluster.riders();
    return [output.trim().split("\n").at(-1)!, output];
  } catch (error) {
    return ["no verdict", (error as Error).stack!];
  } finally {
    await endScope();
  }
}

/**
 * Adds a deliberate defect to the copy of the `quorate` program that this script runs, so that each watch misses the events of
 * one revision. etcd's robustness tests must then detect it.
 */
function plantLostEvent(): void {
  const place = "const messages = events.map(({ after, before })";
  const paths = readdirSync(dirname(entry)).flatMap((name) =>
    name.endsWith(".mjs") ? join(dirname(entry), name) : [],
  );
  const path = paths.find((each) => readFileSync(each, "utf8").includes(place));
  if (path === undefined) throw new Error(`the bundle lacks "${place}"; choose another place in server/watch.ts`);
  const defect = `events = events.filter(({ after }) => after.modRevision !== ${LOST_REVISION});`;
  writeFileSync(path, readFileSync(path, "utf8").replace(place, defect + place));
}

for (let number = 0; number < runs; number++) {
  const [name, fault] = FAULTS[number % FAULTS.length]!;
  const traffic = TRAFFICS[number % TRAFFICS.length]!;
  const [verdict, output] = await run(traffic, fault);
  suite.count(`${traffic}, ${name}: ${verdict}`, verdict.startsWith("valid"), output);
}
if (syncDelayMs > 0) suite.count(`the members have sent ${riders} riders`, riders > 0, "");
plantLostEvent();
const [verdict, output] = await run("EtcdPut", someTime);
suite.count(`a planted lost event is found: ${verdict}`, /^invalid: (watch|revision \d+ has no)/.test(verdict), output);
await endScope();
console.log(`\n${suite.passed} passed, ${suite.failed} failed`);
process.exitCode = suite.failed === 0 ? 0 : 1;
