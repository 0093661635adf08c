// Only a feed writes its stream, and eviction spares it.
import { type Module, NO_KEYS, OK } from "@quorate/machine";
import { Driver } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { plain } from "../../../../services/search/test/module/oracle.ts";
import { World } from "../kernel/world.ts";
import { FeedDriver } from "./copy.ts";
import { attacksOn, fieldOf, forgeryIn, PATHS, read, streamOf } from "./forgeries.ts";

const STREAM = streamOf("f");
const REFUSAL = "only a feed may write";
const KIB = 1024;
const SHOP = ["USER.RULES root on nopass +@all ~*", "TENANT.SET shop BYTES 65536", "USER.SET web +@all TENANT shop"];

function driverAfter(...lines: readonly string[]): FeedDriver {
  const driver = new FeedDriver();
  for (const line of lines) expect(driver.cli(line), line).not.toContain("(error)");
  return driver;
}

function shop(): FeedDriver {
  const driver = driverAfter(...SHOP);
  driver.user = "web";
  return driver;
}

it.each(Object.entries(PATHS))(
  "no command creates or forges the stream of a feed %s",
  (_, wrap) => {
    const world = new World();
    world.must("eve", "FEED.CREATE f PREFIX unused:");
    for (const name of ["f", "missing"]) {
      for (const lines of attacksOn(streamOf(name))) {
        // The flush also gives the feed a new stream.
        world.all("eve", [["FLUSHDB"]]);
        for (const words of lines) {
          world.all("eve", [wrap(words)]);
          world.passDeadlines(1);
          expect(forgeryIn(world, name), words.join(" ")).toBeUndefined();
        }
      }
    }
    expect(fieldOf(read(world, "FEED.INFO", "f"), "state")).toBe("following");
  },
  120_000,
);

it.each([
  `XADD ${STREAM} * a 1`,
  `XADD ${STREAM} MAXLEN 0 * a 1`,
  `XSETID ${STREAM} 9999999-0`,
  `PEXPIRE ${STREAM} 100`,
  `SET ${STREAM} a`,
  `RENAME s ${STREAM}`,
  `COPY s ${STREAM} REPLACE`,
  `COPY ${STREAM} t`,
  `MOVE ${STREAM} 1`,
  `SORT l STORE ${STREAM}`,
  `EVAL "return redis.call('RESTORE', KEYS[1], 0, redis.call('DUMP', 's'), 'REPLACE')" 1 ${STREAM}`,
  `TXN THEN 2 DEL ${STREAM} 6 XGROUP CREATE ${STREAM} g 0 MKSTREAM`,
  `BLMOVE l ${streamOf("new")} LEFT LEFT 0`,
  `LOCK.TRY ${streamOf("new")} me 1000`,
  `JSON.SET ${streamOf("new")} $ 1`,
])("%s gets an error that names the rule, and changes nothing", (line) => {
  const driver = driverAfter("XADD s 1-1 a 1", "RPUSH l 1", "FEED.CREATE f PREFIX a");
  const state = () => [driver.contents(""), driver.feed("f"), driver.read("DBSIZE")];
  const before = state();
  expect(driver.cli(line)).toContain(REFUSAL);
  expect(state()).toEqual(before);
});

it("the command of a vote cannot write the stream of a feed", () => {
  const driver = driverAfter("FEED.CREATE f PREFIX a", "PANEL.SET p VOTERS v");
  for (const line of [`VOTE.OPEN p x 600 THEN 5 XADD ${STREAM} * a 1`, "VOTE.CAST 1 v yes"]) driver.cli(line);
  expect([driver.cli("VOTE.GET 1"), driver.read("XLEN", STREAM)]).toEqual([expect.stringContaining(REFUSAL), 2]);
});

it("a user can trim and delete the stream of a feed, and use consumer groups", () => {
  const driver = driverAfter("FEED.CREATE f PREFIX a", "MSET a1 1 a2 2 a3 3 a4 4");
  const lines =
    `XGROUP CREATE S g 0 MKSTREAM; XGROUP CREATECONSUMER S g c; XREADGROUP GROUP g c STREAMS S >; XACK S g 1000000-1
    XCLAIM S g c 0 1000000-2; XAUTOCLAIM S g c 0 0; XACKDEL S g IDS 1 1000000-2; XDELEX S IDS 1 1000000-3; XDEL S 1000000-4
    XGROUP SETID S g 0; XGROUP DELCONSUMER S g c; XGROUP DESTROY S g; XTRIM S MAXLEN 1; DEL S`.split(/; |\n +/);
  for (const line of lines) {
    const before = driver.read("DUMP", STREAM);
    driver.time++;
    expect(driver.cli(line.replace(/\bS\b/, STREAM)), line).not.toContain("(error)");
    expect(driver.read("DUMP", STREAM), line).not.toEqual(before);
  }
  driver.cli("SET a5 5");
  expect([driver.take("f"), driver.info("f", "state")]).toEqual([["SET a5 5"], "following"]);
});

it("a feed does not take the stream that SWAPDB brings from a feed with the same name", () => {
  const driver = new FeedDriver();
  const inOther = (line: string): string => `EVAL "redis.call('SELECT', 1) return redis.call(unpack(ARGV))" 0 ${line}`;
  const create = "FEED.CREATE f PREFIX a WHENFULL REFUSE";
  const write = "SET a";
  // Both streams get the same last ID.
  for (const line of [create, `${write} own`, inOther(create), inOther(`${write} forged`), inOther("DEL a"), "DEL a"])
    expect(driver.cli(line)).not.toContain("(error)");
  driver.cli("SWAPDB 0 1");
  expect(driver.take("f")).toEqual(["RESET a; READY a"]);
});

it.each([
  ["XSETID", (own: string) => [`XSETID ${STREAM} 0-1`, `XSETID ${STREAM} ${own}`]],
  ["DEL and XADD", (own: string) => [`DEL ${STREAM}`, `XADD ${STREAM} ${own} data 1`]],
])("a tenant cannot get its quota back by forging a feed with %s", (_, linesOf) => {
  const driver = shop();
  driver.cli(`FEED.CREATE f PREFIX a MAXBYTES ${2 ** 40}`);
  for (let round = 0, id = 1; round < 8; round++) {
    const [begin, end] = linesOf(String(driver.info("f", "last-id")));
    for (const line of [`XTRIM ${STREAM} MAXLEN 0`, begin!]) driver.cli(line);
    for (let at = 0; at < 8; at++) driver.cli(`XADD ${STREAM} 0-${++id} data ${"x".repeat(4 * KIB)}`);
    expect([driver.cli(end!), driver.cli("SET a 1")]).toEqual([expect.stringContaining(REFUSAL), "OK"]);
  }
  expect(driver.info("f", "bytes")).toBeLessThan(KIB);
});

it.each([
  ["writes a large value", `redis.pcall('SET', 'a', string.rep('x', ${40 * KIB}))`],
  ["writes many small values", "for i = 1, 3000 do redis.pcall('INCR', 'a') end"],
  ["restarts them", "for i = 1, 3000 do redis.pcall('FEED.RESTART', 'f' .. i % 16) end"],
  ["flushes its keys", "for i = 1, 300 do redis.pcall('FLUSHDB') end"],
])("16 feeds that refuse share the quota of a tenant whose script %s", (_, script) => {
  const driver = shop();
  const names = Array.from({ length: 16 }, (_, at) => `f${at}`);
  driver.cli(`SET a1 ${"x".repeat(KIB)}`);
  for (const name of names) expect(driver.cli(`FEED.CREATE ${name} PREFIX a WHENFULL REFUSE`)).toBe("OK");
  expect(driver.run("EVAL", script, "0").kind).toBe("null");
  expect(names.reduce((sum, name) => sum + Number(driver.info(name, "bytes")), 0)).toBeLessThan(2.1 * 64 * KIB);
});

it("the feeds of all databases share maxmemory within one commit", () => {
  const driver = driverAfter(`SETTING.SET memory-limit ${64 * KIB} allkeys-lru`);
  const inEach = (code: string) =>
    driver.run("EVAL", `local sum = 0 for i = 0, 15 do redis.call('SELECT', i) ${code} end return sum`, "0");
  inEach("redis.call('FEED.CREATE', 'f', 'PREFIX', 'a', 'WHENFULL', 'REFUSE')");
  inEach(`for _ = 1, 200 do redis.pcall('SET', 'a', string.rep('x', ${KIB})) end`);
  const bytes = plain(inEach(`sum = sum + redis.call('MEMORY', 'USAGE', '${STREAM}')`));
  expect(bytes).toBeGreaterThan(64 * KIB);
  expect(bytes).toBeLessThan(2.1 * 64 * KIB);
});

const LONG = "a".padEnd(1000, "x");

it.each<[string, (at: number) => string[], (driver: FeedDriver) => void]>([
  ["keys with long names", (at) => ["SET", LONG + at, ""], (driver) => driver.run("DEL", ...driver.keys(LONG))],
  [
    "the fields of a hash with a long name",
    (at) => ["HSETEX", LONG, "PX", String(1000 + at), "FIELDS", "1", String(at), ""],
    (driver) => driver.passDeadlines(2000),
  ],
])("16 feeds that refuse start over instead of storing the removal of %s", (_, write, remove) => {
  const driver = shop();
  const names = Array.from({ length: 16 }, (_, at) => `f${at}`);
  const trim = () => driver.commit(names.map((name) => ["XTRIM", streamOf(name), "MAXLEN", "0"]));
  for (const name of names) driver.cli(`FEED.CREATE ${name} PREFIX a WHENFULL REFUSE`);
  const copy = new FeedDriver();
  for (let at = 0; at < 40; at++) {
    expect(driver.run(...write(at)).kind).not.toBe("error");
    copy.replay(driver.feed("f0"));
    trim();
  }
  driver.cli("SET a:kept 1");
  remove(driver);
  expect(names.reduce((sum, name) => sum + Number(driver.info(name, "bytes")), 0)).toBeLessThan(3.1 * 64 * KIB);
  const entries = driver.feed("f0");
  expect([entries[0]!.words, entries.at(-1)!.words, driver.info("f0", "state")]).toEqual([
    ["SET", "a:kept", "1"],
    ["RESET", "a"],
    "full",
  ]);
  trim();
  driver.passDeadlines(1000);
  copy.replay([...entries, ...driver.feed("f0")]);
  expect([copy.keys("a"), driver.info("f0", "state")]).toEqual([["a:kept"], "following"]);
});

it("the feeds of 16 databases share the limit for removals, and a feed without a backlog does not start over", () => {
  const driver = driverAfter(
    `SETTING.SET memory-limit ${256 * KIB} noeviction`,
    "FEED.CREATE f PREFIX a WHENFULL REFUSE",
    "SET a 1 PX 9000",
  );
  driver.take("f");
  const inOthers = (code: string) =>
    driver.run("EVAL", `local sum = 0 for i = 1, 15 do redis.call('SELECT', i) ${code} end return sum`, "0", LONG);
  const forFeeds = (call: string) => `for f = 1, 4 do ${call} end`;
  inOthers(forFeeds("redis.call('FEED.CREATE', f, 'PREFIX', 'a', 'WHENFULL', 'REFUSE')"));
  for (let at = 0; at < 50; at++) {
    expect(inOthers(`redis.call('HSETEX', ARGV[1], 'PX', ${5000 + at}, 'FIELDS', 1, ${at}, '')`).kind).toBe("integer");
    inOthers(forFeeds("redis.call('XTRIM', 'quorate:feed:' .. f, 'MAXLEN', 0)"));
  }
  for (let at = 0; at < 50; at++) driver.passDeadlines(at === 0 ? 5000 : 1);
  const bytes = plain(inOthers(forFeeds("sum = sum + redis.call('MEMORY', 'USAGE', 'quorate:feed:' .. f)")));
  expect(bytes).toBeGreaterThan(2 * 256 * KIB);
  expect(bytes).toBeLessThan(5 * 256 * KIB);
  driver.passDeadlines(9000);
  expect(driver.take("f")).toEqual(["DEL a"]);
});

it("a feed refuses one change whose entries would take many times the quota", () => {
  const driver = shop();
  driver.cli("FEED.CREATE f PREFIX a WHENFULL REFUSE");
  driver.run("EVAL", "for _ = 1, 1000 do redis.call('XADD', 's', '*', '', '') end", "0");
  expect([driver.cli(`RENAME s ${LONG}`), driver.cli("RENAME s a")]).toEqual([
    expect.stringContaining("FEEDFULL"),
    "OK",
  ]);
});

it("the kernel exempts no more of an output than the quota, even if its module never trims it", () => {
  const hoarder: Module = {
    name: "hoarder",
    families: [
      {
        name: "hoarder",
        title: "Hoarder",
        isForTenants: true,
        commands: [
          {
            name: "HOARD",
            arity: 1,
            flags: ["write"],
            keys: NO_KEYS,
            summary: "Starts a passive feed whose output is the key `out`.",
            syntax: "HOARD",
            examples: [],
            run({ derivedIndexes }) {
              const definition = { module: "hoarder", name: "h", type: "all", prefixes: ["in"] } as const;
              derivedIndexes.create({ ...definition, isPassive: true, outputKey: "out" });
              return OK;
            },
          },
        ],
      },
    ],
  };
  const driver = new Driver({ modules: [hoarder] });
  for (const line of SHOP) driver.cli(line);
  driver.user = "web";
  driver.cli("HOARD");
  for (let at = 0; at < 100; at++) driver.run("XADD", "out", "*", "data", "x".repeat(4 * KIB));
  // One quota is exempt, and one counts.
  expect(driver.cli("XLEN out")).toBe("(integer) 31");
});

it.each(
  ["allkeys-lru", "allkeys-lfu", "allkeys-random", "volatile-lru"].flatMap((policy) => [
    ["TRIM", policy],
    ["REFUSE", policy],
  ]),
)("a feed with %s keeps its entries and its consumer group under %s", (whenFull, policy) => {
  const driver = driverAfter(
    `SETTING.SET memory-limit ${256 * KIB} ${policy}`,
    `FEED.CREATE f PREFIX order: WHENFULL ${whenFull}`,
    `XGROUP CREATE ${STREAM} billing 0`,
  );
  for (let at = 0; at < 200; at++) driver.cli(`SET order:${at} paid`);
  for (let at = 0; at < 400; at++) expect(driver.cli(`SET cache:${at} ${"x".repeat(8 * KIB)} EX 3600`)).toBe("OK");
  expect(driver.feed("f").filter(({ words }) => words[0] === "SET")).toHaveLength(200);
  expect(driver.read("XINFO", "GROUPS", STREAM)).toHaveLength(1);
});

it.each([0, 20])("eviction finds the cache in another database than a large backlog and %i locks", (locks) => {
  const driver = driverAfter(
    `SETTING.SET memory-limit ${256 * KIB} allkeys-lru`,
    "FEED.CREATE f PREFIX a WHENFULL REFUSE",
    ...Array.from({ length: locks }, (_, at) => `LOCK.TRY lock:${at} me 100000`),
  );
  while (Number(driver.info("f", "bytes")) < 248 * KIB) driver.run("SET", "a", "x".repeat(2 * KIB));
  const script = "redis.call('SELECT', 1) return redis.call('SET', ARGV[1], string.rep('x', 100))";
  for (let at = 0; at < 200; at++) expect(driver.run("EVAL", script, "0", `cache:${at}`)).toEqual(OK);
});

it.each([
  ["DESTROY", "g"],
  ["DELCONSUMER", `g ${"c".repeat(900)}`],
])("XGROUP %s frees the memory of consumers, which eviction spares", (subcommand, args) => {
  const driver = driverAfter("FEED.CREATE f PREFIX a", `XGROUP CREATE ${STREAM} g 0`);
  driver.cli(`XGROUP CREATECONSUMER ${STREAM} g ${"c".repeat(900)}`);
  driver.cli("SETTING.SET memory-limit 1500 allkeys-lru");
  const replies = ["SET b 1", `XGROUP ${subcommand} ${STREAM} ${args}`, "SET b 1"].map((line) => driver.cli(line));
  expect(replies).toEqual([expect.stringContaining("OOM"), expect.stringContaining("(integer)"), "OK"]);
});

it("a backlog displaces a cache, and then refuses writes until a reader trims it", () => {
  const driver = driverAfter(
    `SETTING.SET memory-limit ${64 * KIB} allkeys-lru`,
    "FEED.CREATE f PREFIX order WHENFULL REFUSE",
    "SET cache 1",
  );
  const replies = Array.from({ length: 40 }, () => driver.cli(`SET order ${"x".repeat(4 * KIB)}`));
  expect([replies.at(-1), driver.read("EXISTS", "cache")]).toEqual([expect.stringContaining("OOM"), 0]);
  expect(driver.take("f").filter((line) => line.startsWith("SET"))).toHaveLength(
    replies.filter((reply) => reply === "OK").length,
  );
  expect(driver.cli("SET cache 1")).toBe("OK");
});
