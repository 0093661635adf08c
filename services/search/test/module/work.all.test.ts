// The work of indexes is bounded in each commit, keeps up with the writes, and never prevents the removal of a key.
import { guardModules, MemoryStore, type Write } from "@quorate/machine";
import { SEED, scaled } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { Chance } from "../../../redis/test/module/compare/chance.ts";
import { searchModule } from "../../src/module/index.ts";
import { SearchDriver } from "./driver.ts";
import { createIndex, type Kind, pick, randomSearch, randomWrite } from "./oracle.ts";

/** A hundredth of the default steps of a commit. A command earns only as much background work as it does itself. */
const SMALL_COMMITS = { stepsPerCommit: 10_000, backgroundStepsPerCommit: 500, backgroundStepsPerStep: 1 };
const SMALL = { ...SMALL_COMMITS, stepsPerCommand: 20_000, stepsPerQuery: 200_000 };
const SEEDS = Array.from({ length: scaled({ small: 1, all: 1, long: 100 }) }, (_, at) => SEED + at);

const words = (count: number, from = 0): string => Array.from({ length: count }, (_, at) => `w${from + at}`).join(" ");
const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

class CountingStore extends MemoryStore {
  written = 0;

  override commit(index: number, writes: readonly Write[]): void {
    this.written += writes.length;
    super.commit(index, writes);
  }
}

function settle(driver: SearchDriver): void {
  for (let left = 5000; driver.nextDeadline !== undefined; left--) {
    expect(left, "the scheduled work ends").toBeGreaterThan(0);
    driver.time = driver.nextDeadline;
    driver.commit([]);
  }
}

it.each(SEEDS)("with many indexes of large keys, each commit is small and each key can go, with seed %i", (seed) => {
  const chance = new Chance(seed);
  const store = new CountingStore();
  const driver = new SearchDriver({ store, config: SMALL });
  const run = (...commands: string[][]): string[] => {
    const replies = driver.commit(commands).map((reply) => (reply.kind === "error" ? reply.text : ""));
    store.written = 0;
    driver.machine.flush();
    // A written record costs twelve steps.
    expect(store.written, String(commands).slice(0, 80)).toBeLessThan((2 * SMALL.stepsPerCommand) / 12);
    return replies;
  };
  // While a key has the field `gate`, it is in no index, and each write is cheap.
  const create = (name: number) => `FT.CREATE ${name} FILTER !exists(@gate) SCHEMA a TEXT SORTABLE b TEXT`.split(" ");
  for (const key of "pqr") run(["HSET", key, "a", words(600)]);
  for (const name of range(8)) run(create(name));
  for (let round = 0; round < 60; round++) {
    const key = chance.pick([..."pqr"]);
    const ms = String(1 + chance.below(20));
    const text = words(chance.pick([3, 600, 5000]), chance.below(1000));
    const removal = chance.pick([
      ["DEL", key],
      ["PEXPIRE", key, ms],
      ["PERSIST", key],
      ["SET", key, "text"],
    ]);
    const kind = chance.below(4);
    if (kind === 0) expect(run(removal), removal[0]).toEqual([""]);
    else if (kind === 1) run(["HSET", key, "gate", "1", "b", text], ["HPEXPIRE", key, ms, "FIELDS", "1", "gate"]);
    else if (kind === 2) run(["FT.DROPINDEX", String(round % 8)], create(round % 8));
    else run(["DEL", key], ["HSET", key, "a", text]);
    for (let left = chance.below(8); left > 0; left--, driver.time++) run();
  }
  for (const key of "pqr") expect(run(["DEL", key])).toEqual([""]);
  settle(driver);
  // The size, the definition and the status of each index.
  expect(driver.entries().filter(([key]) => key.startsWith("dr")).length).toBe(3 * 8);
  for (const name of range(8)) expect(driver.info(String(name), "num_records")).toBe(0);
});

it("a command removes a key whose entries need more steps, and no query finds the entries that are left", () => {
  const driver = new SearchDriver({ config: SMALL });
  driver.do("HSET large t", words(500));
  for (const name of range(6)) driver.do(`FT.CREATE ${name} SCHEMA t TEXT`);
  settle(driver);
  expect(["PEXPIRE large 5000", "DEL large", "HSET large t w1"].map((line) => driver.do(line))).toEqual([1, 1, 1]);
  expect(driver.info("5", "num_records")).toBeGreaterThan(500);
  const state = () => [driver.info("5", "num_docs"), driver.find("5", "w2"), driver.do("FT.SEARCH 5 w1 WITHSCORES")];
  const before = state();
  expect(before.slice(0, 2)).toEqual([1, []]);
  settle(driver);
  expect([driver.info("5", "num_records"), state()]).toEqual([2, before]);
});

it("a hash that needs too many steps after a field has expired counts as a failure", () => {
  const driver = new SearchDriver({ config: SMALL });
  driver.do("FT.CREATE i SCHEMA n NUMERIC t TEXT");
  driver.do("HSET large n none t", words(5000));
  driver.do("HPEXPIRE large 10 FIELDS 1 n");
  settle(driver);
  expect(driver.info("i", "failures")).toEqual([["key", "large", "error", expect.stringContaining("more steps")]]);
  expect(driver.do("EXPIRE large 10")).toBe(1);
});

it("fields that expire do not take a tenant far beyond its quota, also with a search in the log", () => {
  const driver = new SearchDriver();
  driver.do(`USER.SET root TOKENHASH ${"a".repeat(64)} +@all`);
  for (const line of ["TENANT.SET shop BYTES 5000", "USER.SET web +@all TENANT shop"]) driver.do(line);
  driver.user = "web";
  driver.do("FT.CREATE i FILTER !exists(@gate) SCHEMA t TEXT");
  driver.do("HSET large gate 1 t", words(600));
  driver.do("HPEXPIRE large 10 FIELDS 1 gate");
  driver.time += 10;
  driver.do("FT.SEARCH i w1");
  expect(driver.machine.stats.tenants[0]!.bytes).toBeLessThan(10_000);
  expect(driver.info("i", "hash_indexing_failures")).toBe(1);
});

it("the scans of many new indexes share the steps of a commit, and take turns", () => {
  const driver = new SearchDriver({ config: SMALL_COMMITS });
  driver.run("MSET", ...range(2000).flatMap((at) => [`k${at}`, "1"]));
  for (const name of range(8)) driver.do(`FT.CREATE ${name} SCHEMA t TEXT`);
  const progress = () => range(8).map((name) => driver.info(String(name), "percent_indexed"));
  const moved = range(8).map(() => {
    const before = progress();
    driver.time++;
    driver.commit([]);
    return progress().flatMap((share, name) => (share === before[name] ? [] : [name]));
  });
  expect(moved.toSorted()).toEqual(range(8).map((name) => [name]));
});

it.each(["eviction", "expiry"])("%s keeps up with writes that use all steps of their commits", (kind) => {
  const driver = new SearchDriver();
  driver.do("FT.CREATE i SCHEMA t TEXT");
  if (kind === "eviction") driver.do("SETTING.SET memory-limit 200000 allkeys-lru");
  for (let round = 0; round < 3; round++, driver.time += 10) {
    const keys = range(20).map((at) => `${round}:${at}`);
    const writes = keys.map((key) => ["HSET", key, "t", words(400)]);
    driver.commit(kind === "expiry" ? [...writes, ...keys.map((key) => ["PEXPIRE", key, "10"])] : writes);
    if (kind === "eviction") expect(driver.dataBytes).toBeLessThan(200_000);
    else expect(driver.read(["DBSIZE"])).toBe(20);
  }
});

it("eviction keeps up with plain keys that displace indexed documents", () => {
  const driver = new SearchDriver();
  driver.do("FT.CREATE i ON HASH PREFIX 1 doc: SCHEMA t TEXT");
  for (const page of range(6)) driver.commit(range(100).map((at) => ["HSET", `doc:${page}:${at}`, "t", words(20)]));
  const limit = driver.dataBytes + 100;
  driver.do(`SETTING.SET memory-limit ${limit} allkeys-lru`);
  for (let commit = 0; commit < 10; commit++, driver.time += 2) {
    driver.commit(range(100).map((at) => ["SET", `plain:${commit}:${at}`, "v".repeat(100)]));
    expect(driver.dataBytes).toBeLessThanOrEqual(limit);
  }
});

it("replicas with and without the check of determinism have the same state", () => {
  const digests = [[searchModule], guardModules([searchModule])].map((modules) => {
    const driver = new Driver({ modules, config: SMALL });
    driver.commit(range(200).map((at) => ["JSON.SET", `k${at}`, "$", '"a b c"']));
    driver.run(..."FT.CREATE i ON JSON SCHEMA $ AS t TEXT".split(" "));
    driver.run("JSON.SET", "new", "$", `"${words(100)}"`);
    return driver.machine.digest;
  });
  expect(digests[1]).toBe(digests[0]);
});

it("the steps of a sort do not depend on the algorithm of Node.js", () => {
  const driver = new SearchDriver({ config: { stepsPerQuery: 20_000 } });
  driver.do("FT.CREATE i SCHEMA n NUMERIC");
  driver.commit(range(50).map((at) => ["HSET", `k${at}`, "n", "1"]));
  const query = (orders: number) => ["FT.AGGREGATE", "i", "*", "SORTBY", `${orders}`, ...range(orders).map(() => "@n")];
  const fitting = () => range(25).map((at) => Array.isArray(driver.read(query(16 * at))));
  const before = fitting();
  const { sort } = Array.prototype;
  Array.prototype.sort = function (this: unknown[], compare) {
    for (const item of this) for (const other of this) compare?.(item, other);
    return sort.call(this, compare);
  };
  try {
    expect([new Set(before).size, fitting()]).toEqual([2, before]);
  } finally {
    Array.prototype.sort = sort;
  }
});

const PATHS = ["$.tags[?(@ =~ '^(a|b+)$' && $.n >= 1.5e1)]", "$..['title','n'][0:-1:2]", ".v[*]"];
const AGGREGATE =
  "FT.AGGREGATE hash * LOAD 1 @title APPLY format('%s',log(@n*2e1)) AS x FILTER @n>1||!exists(@x) GROUPBY 1 @tags REDUCE QUANTILE 2 @n 0.5 SORTBY 2 @tags DESC";
const PIECES = [..."()[]{}|@$*%~-:=><\"'\\.,?! \0\xff", "e999", "=>", "x".repeat(2000), "9".repeat(500)];
/** Matches the errors that need not report a position, because they are about a name or a value and not about the syntax. */
const WITHOUT_POSITION =
  /^(WRONGTYPE|LIMIT|No such index|Index already|ERR (Path|Property|the value|the schema has no|could not|new objects|wrong number|an index can|a database can|the name of|.*may have|.*pattern|.*key))/;

it.each(SEEDS)("a damaged query, path, expression or schema gets an error with its position, with seed %i", (seed) => {
  const chance = new Chance(seed);
  const driver = new SearchDriver({ config: SMALL });
  const kinds = ["hash", "json"] as Kind[];
  const randomKey = () => `doc:${chance.below(8)}`;
  for (const kind of kinds) driver.run(...createIndex(kind));
  for (let round = 0; round < 300; round++) {
    if (round % 10 === 0) driver.run(...randomWrite(chance, randomKey));
    const command = chance.pick<() => readonly string[]>([
      () => randomSearch(chance, pick(chance, kinds)).words,
      () => AGGREGATE.split(" "),
      () => [chance.pick(["JSON.GET", "JSON.DEL", "JSON.ARRPOP"]), randomKey(), chance.pick(PATHS)],
      () => ["JSON.MERGE", randomKey(), chance.pick(PATHS), '{"a":[1.5e3,"\\u00e9",null]}'],
      () => createIndex(pick(chance, kinds)).with(1, `other${round % 3}`),
    ])();
    const place = chance.once(2) ? 2 : 2 + chance.below(command.length - 2);
    const text = command[place]!;
    const at = chance.below(command[place]!.length + 1);
    const damaged = command.with(place, text.slice(0, at) + chance.pick(PIECES) + text.slice(at + chance.below(3)));
    const reply = driver.run(...damaged);
    if (reply.kind === "error" && !WITHOUT_POSITION.test(reply.text))
      expect(reply.text, damaged.join(" ").slice(0, 300)).toMatch(/\b(offset|argument) \d+/);
  }
});
