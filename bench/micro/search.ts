// CPU time of search on LMDB, the store of the replicas, compared with MiniSearch in the same process.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { bytesOf } from "@quorate/machine";
import { LmdbStore } from "@quorate/replica/internals";
import { searchModule } from "@quorate/search/module";
import MiniSearch from "minisearch";
import { Chance } from "../../services/redis/test/module/compare/chance.ts";
import { Feeder, type Words } from "./feeder.ts";

const VOCABULARY = 30_000;
/**
 * The generated texts draw their words from a vocabulary that is ranked by frequency. This is the rank of the most frequent word
 * that they use. In a real language, the words that are more frequent still would be stop words, which are not indexed.
 */
const COMMONEST = 10;
const TEXT_WORDS = 16;
const QUERIES = 300;
const ROUNDS = 3;
const COMMIT_COMMANDS = 500;
const FLUSH_COMMANDS = 5000;
const PLAIN_WRITES = 20_000;
const PLAIN_PAIRS = 7;
const VECTORS = 10_000;
const DIMENSIONS = 384;

const chance = new Chance(1);
const fraction = (): number => chance.below(2 ** 24) / 2 ** 24;

/**
 * Returns a random word, with frequencies that follow Zipf's law. Every word ends in a vowel that stemming does not remove, so
 * Quorate's search, which stems words, finds the same texts as MiniSearch, with which it is compared.
 */
function randomWord(): string {
  const rank = Math.floor(COMMONEST * (VOCABULARY / COMMONEST) ** fraction());
  return `${[...rank.toString(16)].map((digit) => "bdfgklmnprstvzch"[Number.parseInt(digit, 16)]).join("a")}xo`;
}

const randomWords = (count: number): string => Array.from({ length: count }, randomWord).join(" ");
const randomVector = (): string =>
  Buffer.from(Float32Array.from({ length: DIMENSIONS }, () => fraction() - 0.5).buffer).toString("latin1");

async function cpuMs(run: () => unknown): Promise<number> {
  const began = process.cpuUsage();
  await run();
  const { user, system } = process.cpuUsage(began);
  return (user + system) / 1000;
}

function heapMegabytes(): number {
  globalThis.gc?.();
  return process.memoryUsage().heapUsed / 1e6;
}

type Machine = Feeder<LmdbStore>;

/** Applies `count` commands, and returns the CPU time per command in microseconds, including the flush to disk. */
async function write(feeder: Machine, count: number, make: (n: number) => Words): Promise<number> {
  const { machine, store } = feeder;
  const ms = await cpuMs(async () => {
    for (let start = 0; start < count; start += FLUSH_COMMANDS) {
      feeder.feed(Math.min(FLUSH_COMMANDS, count - start), COMMIT_COMMANDS, make, start);
      store.release(machine.index);
      await store.flush();
    }
  });
  return (1000 * ms) / count;
}

/** Runs an `FT.SEARCH` query, and returns the number of matches. */
function search({ machine, time }: Machine, ...words: Words): number {
  const answer = machine.query(["FT.SEARCH", ...words].map(bytesOf), time);
  const reply = "reply" in answer && answer.reply.kind === "dual" ? answer.reply.resp2 : undefined;
  const total = reply?.kind === "array" ? reply.items[0] : undefined;
  if (total?.kind !== "integer") throw new Error(`the search failed: ${JSON.stringify(answer)}`);
  return Number(total.value);
}

/** Runs the measuring functions alternately for several rounds, and returns the lowest time of each function. */
async function fastest(...runs: readonly (() => Promise<number>)[]): Promise<number[]> {
  const times = runs.map(() => Number.POSITIVE_INFINITY);
  for (let round = 0; round < ROUNDS; round++)
    for (const [at, run] of runs.entries()) times[at] = Math.min(times[at]!, await run());
  return times;
}

const row = (measure: string, own: number, other?: number, name = "MiniSearch") => ({
  measure,
  Quorate: own.toFixed(2),
  beside: other === undefined ? "" : `${other.toFixed(2)} (${name})`,
  ratio: other === undefined ? "" : (own / other).toFixed(2),
});

async function measureTexts(feeder: Machine, count: number): Promise<object[]> {
  const texts = Array.from({ length: count }, () => randomWords(TEXT_WORDS));
  feeder.commit(["FT.CREATE texts PREFIX 1 text: SCHEMA text TEXT".split(" ")]);
  const addMicros = await write(feeder, count, (n) => ["HSET", `text:${n}`, "text", texts[n]!]);
  const queries = Array.from({ length: QUERIES }, () => randomWords(2));
  for (const query of queries) search(feeder, "texts", query);
  const heap = heapMegabytes();
  const library = new MiniSearch({ fields: ["text"], storeFields: ["text"] });
  const libraryMs = await cpuMs(() => library.addAll(texts.map((text, id) => ({ id, text }))));
  const rows = [
    row(`add one of ${count} texts, µs`, addMicros, (1000 * libraryMs) / count),
    row("heap, MB", heap, heapMegabytes() - heap),
  ];
  for (const [combineWith, operator] of [
    ["AND", " "],
    ["OR", "|"],
  ] as const) {
    const own = () => queries.map((query) => search(feeder, "texts", query.replace(" ", operator)));
    const other = () => queries.map((query) => library.search(query, { combineWith }).length);
    if (String(own()) !== String(other())) throw new Error("the two engines find different numbers of texts");
    const [ownMs, otherMs] = await fastest(
      () => cpuMs(own),
      () => cpuMs(other),
    );
    rows.push(row(`query of two words (${combineWith}), ms`, ownMs! / QUERIES, otherMs! / QUERIES));
  }
  return [
    ...rows,
    row(
      "replace a text, µs",
      await write(feeder, 2000, (n) => ["HSET", `text:${(n * 7919) % count}`, "text", randomWords(TEXT_WORDS)]),
    ),
  ];
}

async function measureVectors(feeder: Machine): Promise<object> {
  feeder.commit([
    `FT.CREATE vectors PREFIX 1 vector: SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM ${DIMENSIONS} DISTANCE_METRIC COSINE`.split(
      " ",
    ),
  ]);
  await write(feeder, VECTORS, (n) => ["HSET", `vector:${n}`, "v", randomVector()]);
  const [ms] = await fastest(() =>
    cpuMs(() => search(feeder, "vectors", "*=>[KNN 10 @v $v]", "PARAMS", "2", "v", randomVector())),
  );
  return row(`ten nearest of ${VECTORS} vectors with ${DIMENSIONS} dimensions, ms`, ms!);
}

async function measurePlainWrites(indexed: Machine, plain: Machine): Promise<object[]> {
  indexed.commit(["FT.CREATE texts PREFIX 1 text: SCHEMA text TEXT".split(" ")]);
  const rows: object[] = [];
  for (const [name, ...args] of [
    ["SET", "value"],
    ["HSET", "field", "value"],
  ]) {
    const on = (feeder: Machine) => () => write(feeder, PLAIN_WRITES, (n) => [name!, `${name}:${n % 5000}`, ...args]);
    const pairs: [number, number][] = [];
    while (pairs.length < PLAIN_PAIRS) pairs.push([await on(indexed)(), await on(plain)()]);
    // The pair with the median ratio.
    const [own, other] = pairs.sort((a, b) => a[0] / a[1] - b[0] / b[1])[PLAIN_PAIRS >> 1]!;
    rows.push(row(`${name} of a key outside of the index, µs`, own, other, "no index"));
  }
  return rows;
}

async function withMachine<T>(use: (feeder: Machine) => Promise<T>): Promise<T> {
  const path = mkdtempSync(join(tmpdir(), "quorate-search-"));
  const store = LmdbStore.open({ path, genesisHash: new Uint8Array(32) });
  try {
    return await use(new Feeder(store, [searchModule]));
  } finally {
    await store.abandon();
    rmSync(path, { recursive: true, force: true });
  }
}

export async function benchSearch(texts: number): Promise<object[]> {
  return [
    ...(await withMachine((feeder) => measureTexts(feeder, texts))),
    await withMachine(measureVectors),
    ...(await withMachine((indexed) => withMachine((plain) => measurePlainWrites(indexed, plain)))),
  ];
}
