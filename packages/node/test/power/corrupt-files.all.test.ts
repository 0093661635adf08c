// Flips bits in the files of a stopped and of a running member. The member detects the damage and rebuilds from the others, or
// the bit does not matter. No read ever returns another value than was written.
import { closeSync, openSync, readdirSync, readFileSync, rmSync, statSync, writeSync } from "node:fs";
import { join } from "node:path";
import { type Outcome, SILENT } from "@quorate/server";
import { createRng, type Rng } from "@quorate/sim";
import { waitUntil } from "@quorate/test-kit";
import { expect, it, onTestFinished } from "vitest";
import { stateOf } from "../../../replica/test/disk/state/state-copies.ts";
import { createLocalCluster, type LocalCluster, type LocalClusterOptions } from "../../src/run/local-cluster.ts";
import { read, replyValue, within, wordsOf, write } from "./requests.ts";

const READY_MS = 30_000;
const FLIPS = 40;

const isReady = (cluster: LocalCluster, index: number): boolean => cluster.replicas[index]?.ready().ready === true;

async function filled(options: LocalClusterOptions = {}): Promise<{
  readonly cluster: LocalCluster;
  fill(): Promise<void>;
  compare(index: number): Promise<void>;
}> {
  const cluster = await createLocalCluster(options);
  onTestFinished(() => cluster.close());
  const values = new Map<string, string>();
  let step = 0;
  return {
    cluster,
    async fill() {
      step += 1;
      const running = cluster.replicas.filter((replica) => replica !== undefined);
      const writes = Array.from({ length: 30 }, (_, nth) => {
        values.set(`key:${nth}`, `${step}.${nth}`.padEnd(nth * 20, "v"));
        return write(running[nth % running.length]!, `SET key:${nth} ${values.get(`key:${nth}`)}`);
      });
      for (const outcome of await Promise.all(writes)) expect(replyValue(outcome)).toBe("OK");
    },
    async compare(index) {
      const keys = [...values.keys()];
      const answer = replyValue(await read(cluster.replica(index), `MGET ${keys.join(" ")}`));
      expect(answer).toEqual(keys.map((key) => values.get(key)));
    },
  };
}

/** Flips a bit of a file, usually in a byte that is not zero. */
function flipIn(path: string, rng: Rng): void {
  const bytes = readFileSync(path);
  let at = rng.integer(bytes.length);
  for (let tries = 0; bytes[at] === 0 && tries < 2_000; tries++) at = rng.integer(bytes.length);
  if (bytes[at] === 0) at = rng.integer(4_096);
  flip(path, at, rng.integer(8));
}

/** Flips one bit of a file. It writes in place, because a replica may have the file open or mapped. */
function flip(path: string, at: number, bit: number): void {
  const file = openSync(path, "r+");
  writeSync(file, Buffer.from([readFileSync(path)[at]! ^ (1 << bit)]), 0, 1, at);
  closeSync(file);
}

it("a bit flipped in a file of a stopped member is detected or harmless, and never served", async () => {
  const { cluster, compare, fill } = await filled();
  const rng = createRng("stopped");
  const counts = { refused: 0, emptied: 0, harmless: 0 };
  for (let nth = 0; nth < FLIPS; nth++) {
    await fill();
    const data = cluster.directoryOf(2);
    const { incarnation } = cluster.replica(2).status().replica;
    await (nth % 2 === 0 ? cluster.stop(2) : cluster.kill(2));
    const files = readdirSync(data, { recursive: true, encoding: "utf8" })
      .map((name) => join(data, name))
      // A corrupt LMDB file can crash the process that reads it: see corrupt-state.all.test.ts.
      .filter((path) => statSync(path).isFile() && statSync(path).size > 0 && !path.endsWith("data.mdb"));
    expect(files.length).toBeGreaterThan(3);
    // Most files are unused, and each rebuild begins a new log. So the first flips aim at the segment that is in use.
    const inUse = join(data, `log-${incarnation}`, "0000000001.log");
    flipIn(counts.refused <= 2 && rng.chance(0.6) ? inUse : rng.pick(files), rng);
    try {
      await cluster.start(2);
      counts.harmless += 1;
    } catch (error) {
      expect(error).toMatchObject({ code: "corruption" });
      counts.refused += 1;
      await cluster.start(2, { rebuild: true }).catch(async (refusal: unknown) => {
        // A rebuild must not delete data whose cluster or member is unknown.
        expect(refusal).toMatchObject({ code: "corruption", message: expect.stringContaining("empty the directory") });
        rmSync(data, { recursive: true });
        counts.emptied += 1;
        await cluster.start(2);
      });
    }
    await waitUntil(() => isReady(cluster, 2));
    await compare(2);
  }
  expect(counts.refused).toBeGreaterThan(2);
  expect(counts.harmless).toBeGreaterThan(2);
});

it("a running member detects a bit flipped in its log, and rebuilds", async () => {
  const { cluster, compare, fill } = await filled();
  const rng = createRng("running");
  for (let times = 1; times <= 2; times++) {
    await fill();
    const path = join(cluster.directoryOf(2), `log-${times}`, "0000000001.log");
    const bytes = readFileSync(path);
    const at = 200 + rng.integer(bytes.findLastIndex((byte) => byte !== 0) - 400);
    flip(path, at, rng.integer(8));
    const incarnation = (): number => cluster.replica(2).status().replica.incarnation;
    await within(READY_MS, () => incarnation() > times && isReady(cluster, 2));
    const found = { flipped: at, incarnation: incarnation(), ...cluster.replica(2).ready() };
    expect(found).toMatchObject({ incarnation: times + 1, ready: true });
    await compare(2);
  }
});

it("a running member detects a bit flipped in its state, never serves it, and rebuilds only the state", async () => {
  let rebuilds = 0;
  const error = (_: object, message: string): void => void (rebuilds += Number(message.endsWith("rebuilds the state")));
  const { cluster, fill } = await filled({ logger: { ...SILENT, error } });
  await fill();
  const replica = cluster.replica(1);
  const marked = "unmistakable".repeat(8);
  for (const way of ["read", "stale", "write", "scrub"]) {
    expect(replyValue(await write(replica, `SET marked ${marked}`))).toBe("OK");
    await waitUntil(() => replica.status().storage.flushedIndex === replica.appliedIndex);
    const path = join(stateOf(cluster.directoryOf(1))!, "data.mdb");
    const bytes = readFileSync(path);
    let count = 0;
    for (let at = bytes.indexOf(marked); at !== -1; at = bytes.indexOf(marked, at + 1)) {
      flip(path, at + 5, 2);
      count += 1;
    }
    expect(count).toBeGreaterThan(0);
    const before = rebuilds;
    // Keys in use are in memory. The scrub reads the disk.
    const answers: Outcome[] = [];
    if (way === "read") answers.push(await read(replica, "GET marked"));
    if (way === "stale") answers.push(replica.readStale(wordsOf("GET marked")));
    for (const answer of answers) if (answer.kind !== "refused") expect(replyValue(answer)).toBe(marked);
    if (way === "write") expect(replyValue(await write(cluster.replica(0), "APPEND marked !"))).toBe(marked.length + 1);
    await waitUntil(() => rebuilds > before);
    await waitUntil(() => replica.ready().ready);
    expect(replica.status().replica.incarnation).toBe(1);
    expect(replyValue(await read(replica, "GET marked"))).toBe(way === "write" ? `${marked}!` : marked);
  }
});
