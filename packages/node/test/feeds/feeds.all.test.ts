import { readFileSync } from "node:fs";
import { createMetrics } from "@quorate/replica/open";
import { clusterOf } from "@quorate/test-kit/driver";
import { createSoloReplica } from "@quorate/test-kit/solo-replica";
import { expect, it, onTestFinished } from "vitest";
import { FeedDriver } from "./copy.ts";

const HASH = `#${"0".repeat(64)}`;

function withFeed(options = ""): FeedDriver {
  const driver = new FeedDriver();
  driver.cli(`FEED.CREATE f PREFIX a ${options}`);
  expect(driver.take("f")).toEqual(["RESET a; READY a"]);
  return driver;
}

it("the commands of docs/feeds.md print what the page shows", () => {
  const page = readFileSync(new URL("../../../../docs/feeds.md", import.meta.url), "utf8");
  const driver = new FeedDriver();
  for (const [, line, output] of page.matchAll(/^\$ redis-cli -p 700\d (.*)\n(.*)/gm))
    expect(driver.cli(line!)).toBe(output);
  expect(driver.take("users")).toEqual(["RESET user:; SET user:1 Ada; READY user:", "HSET user:2 name Bo"]);
});

it("a feed marks transactions, omits undone ones, and records votes, timers and expiry", () => {
  const driver = withFeed();
  driver.commit(
    ["MSET a1 x b y a2 z", "TXN THEN 3 SET a3 x 2 INCR a3", "SET a1 y PX 50"].map((line) => line.split(" ")),
  );
  for (const line of [
    "PANEL.SET p VOTERS v",
    "VOTE.OPEN p x 600 THEN 3 SET a4 v",
    "VOTE.CAST 1 v yes",
    "TIMER.SET t 9 INCR a5",
  ])
    driver.cli(line);
  driver.passDeadlines(100);
  expect(driver.take("f")).toEqual(["SET a1 x; SET a2 z", "SET a1 y PXAT 1000050", "SET a4 v", "SET a5 1", "DEL a1"]);
});

it("a hash of 100,000 fields arrives over several commits, and one HSET then takes under 1 kB", () => {
  const source = new FeedDriver();
  const copy = new FeedDriver();
  for (let part = 0; part < 4; part++)
    source.run("HSET", "a", ...Array.from({ length: 50_000 }, (_, at) => `${part}:${at}`));
  source.cli("FEED.CREATE f PREFIX a");
  expect(source.info("f", "state")).toBe("copying");
  while (source.info("f", "state") === "copying") source.commit([]);
  copy.replay(source.feed("f"));
  expect(copy.read("HLEN", "a")).toBe(100_000);
  source.take("f");
  source.cli("HSET a 0:0 new");
  expect(source.info("f", "bytes")).toBeLessThan(1000);
  expect(source.take("f")).toEqual(["HSET a 0:0 new"]);
});

it("a full feed trims or refuses", () => {
  const trimming = withFeed("MAXLEN 10");
  const refusing = withFeed("MAXLEN 10 WHENFULL REFUSE");
  for (let at = 0; at < 12; at++) for (const driver of [trimming, refusing]) driver.cli("INCR a");
  expect(trimming.feed("f")[0]!.id).toBe("1000000-5");
  expect(refusing.cli("INCR a")).toContain("FEEDFULL");
  expect(refusing.take("f")).toHaveLength(10);
  expect(refusing.cli("INCR a")).toBe("(integer) 11");
});

it.each(["%R~a1* ~quorate:*", "%R~a*"])("a feed stops when its owner has only %s", (rules) => {
  const driver = new FeedDriver();
  driver.cli(`USER.RULES ann on ${HASH} +@all %R~a* ~quorate:*`);
  driver.user = "ann";
  for (const options of ["PREFIX b", "PREFIX a WHENFULL REFUSE"])
    expect(driver.cli(`FEED.CREATE f ${options}`)).toContain("NOPERM");
  expect(driver.cli("FEED.CREATE f PREFIX a")).toBe("OK");
  driver.user = "";
  for (const line of ["SET a 1", `USER.RULES ann resetkeys ${rules}`, "SET a 2", "SET a 3"]) driver.cli(line);
  expect(driver.take("f").slice(1)).toEqual(["SET a 1", "STOP a permission"]);
});

it("a feed stays inside its tenant, and ends with it", () => {
  const driver = new FeedDriver();
  for (const line of ["USER.RULES root on nopass +@all ~*", "TENANT.SET shop", "USER.SET web +@all TENANT shop"])
    driver.cli(line);
  driver.user = "web";
  for (const line of ['FEED.CREATE f PREFIX ""', "SET a 1"]) driver.cli(line);
  driver.user = "";
  driver.cli("SET b 2");
  expect(driver.read("FEED.LIST")).toEqual([]);
  driver.user = "web";
  expect(driver.take("f").slice(1)).toEqual(["SET a 1"]);
  driver.user = "";
  for (const line of ["USER.DROP web CASCADE", "TENANT.DROP shop"]) driver.cli(line);
  expect(driver.machine.stats.captures).toEqual([]);
});

it.each(["TRIM", "REFUSE"])("a feed with %s stops growing at twice a quota or maxmemory", (policy) => {
  const limits = [
    ["USER.RULES root on nopass +@all ~*", "TENANT.SET shop BYTES 20000", "USER.SET web +@all TENANT shop"],
    ["SETTING.SET memory-limit 20000 noeviction"],
  ];
  for (const lines of limits) {
    const driver = new FeedDriver();
    for (const line of lines) driver.cli(line);
    if (lines.length > 1) driver.user = "web";
    for (const line of [`FEED.CREATE f PREFIX a WHENFULL ${policy}`, `SET a0 ${"x".repeat(5000)}`]) driver.cli(line);
    // These commands add no data, so no limit refuses them.
    const replies = Array.from({ length: 100 }, (_, at) => driver.cli(`RENAME a${at % 2} a${(at + 1) % 2}`));
    expect(driver.info("f", "bytes")).toBeLessThan(50_000);
    expect(replies.some((reply) => reply.includes("FEEDFULL"))).toBe(policy === "REFUSE");
    expect(driver.info("f", "length") === driver.info("f", "entries")).toBe(policy === "REFUSE");
    expect(driver.info("f", "state")).toBe(policy === "REFUSE" ? "full" : "following");
    expect(driver.cli("DEL a0 a1")).toBe("(integer) 1");
  }
});

const SHOP = ["USER.RULES root on nopass +@all ~*", "TENANT.SET shop", "USER.SET web +@all TENANT shop"];
const numbers = (count: number): string[] => Array.from({ length: count }, (_, at) => String(at));

/**
 * Returns a test driver for a state machine with a low step limit, which sends its commands as the user of a tenant. The tests
 * measure the steps that feeds add to commands such as FLUSHDB. Outside of a tenant, these commands would also write to the audit
 * log, and its steps would hide those of the feeds.
 */
function smallTenant(): FeedDriver {
  const driver = new FeedDriver({ config: { stepsPerCommand: 20_000 } });
  for (const line of SHOP) driver.cli(line);
  driver.user = "web";
  return driver;
}

function addFeeds(driver: FeedDriver, count: number): void {
  for (const name of numbers(count)) expect(driver.cli(`FEED.CREATE f${name} PREFIX a`)).toBe("OK");
}

function expectCopy(source: FeedDriver, name: string): void {
  for (let left = 1000; left > 0 && source.info(name, "state") !== "following"; left--) source.passDeadlines(250);
  const copy = new FeedDriver();
  copy.replay(source.feed(name));
  expect(copy.contents("a")).toEqual(source.contents("a"));
}

it("feeds defer a key that is too large for them, and the write and the other keys stay", () => {
  const driver = new FeedDriver({ config: { stepsPerCommand: 20_000 } });
  for (const part of ["x", "y", "z"]) driver.run("RPUSH", "big", ...numbers(2000).map((at) => part + at));
  driver.cli("SET a0 kept");
  addFeeds(driver, 16);
  expect(driver.cli("TXN THEN 3 RENAME big a1 3 RPUSH a1 more 3 SET a2 new")).not.toContain("error");
  const shown = driver.feed("f0").map(({ words }) => words.slice(0, 3).join(" "));
  expect(shown.slice(3, 7)).toEqual(["DEFER a a1", "DEL a1", "SET a2 new", "RPUSH a1 x0"]);
  const restarted = new FeedDriver({ store: driver.store, time: driver.time });
  restarted.commit([]);
  for (const name of ["f0", "f15"]) {
    expectCopy(restarted, name);
    expect(restarted.info(name, "last-reset")).toBe("1000000-1");
  }
});

it("the work of 16 feeds for one command is bounded, and a later feed takes no steps from an earlier one", () => {
  const driver = smallTenant();
  addFeeds(driver, 16);
  expect(driver.run("MSET", ...numbers(300).flatMap((at) => [`a${at}`, "x"])).kind).toBe("simple");
  const commandsOf = (name: string) => driver.feed(name).map(({ words }) => words[0]);
  expect(commandsOf("f0").slice(2)).toEqual(Array(300).fill("SET"));
  expect(commandsOf("f15").indexOf("DEFER")).toBeLessThan(50);
  expect(commandsOf("f15").lastIndexOf("RESET")).toBeGreaterThan(0);
  expectCopy(driver, "f15");
  expect(driver.cli("EVAL \"for _ = 1, 150 do redis.call('FLUSHDB') end\" 0")).toBe("(nil)");
  // Each change of a feed's state takes steps.
  expect(commandsOf("f0").filter((command) => command === "RESET").length).toBeLessThan(100);
  expectCopy(driver, "f15");
});

it("a feed that starts again does not wait for the room of its old entries", () => {
  const driver = new FeedDriver({ config: { stepsPerCommand: 20_000 } });
  for (const line of [
    ...numbers(15).map((name) => `FEED.CREATE o${name} PREFIX b`),
    "FEED.CREATE f PREFIX a MAXLEN 1000",
  ])
    driver.cli(line);
  for (let at = 0; at < 600; at++) driver.cli("INCR a");
  driver.run("MSET", ...numbers(300).flatMap((at) => [`a${at}`, "x"]));
  expect(driver.feed("f")[0]!.id).toBe(driver.info("f", "last-reset"));
  expect(driver.info("f", "last-reset")).not.toBe("1000000-1");
  expectCopy(driver, "f");
});

it.each([
  ["maxmemory", "", ["SETTING.SET memory-limit 20000 noeviction"]],
  ["eviction", "", ["SETTING.SET memory-limit 20000 allkeys-random"]],
  ["a quota of bytes", "web", [...SHOP, "TENANT.SET shop BYTES 20000"]],
  ["a quota of steps", "web", [...SHOP, "TENANT.SET shop STEPS 20000"]],
])("feeds that trim leave %s to the writers", (_, user, lines) => {
  const driver = new FeedDriver();
  for (const line of lines) driver.cli(line);
  driver.user = user;
  addFeeds(driver, 16);
  driver.cli(`SET b ${"x".repeat(10_000)}`);
  for (let at = 0; at < 100; at++) {
    driver.time += 10;
    driver.cli("DEL a");
    expect(driver.cli(`SET a ${"x".repeat(3000)}`)).toBe("OK");
  }
  if (user === "") for (const line of ["SET b 1", "SWAPDB 0 1", "SWAPDB 0 1"]) driver.cli(line);
  expect([driver.cli("SET a 1"), driver.read("EXISTS", "b")]).toEqual(["OK", 1]);
  for (const name of numbers(16)) driver.cli(`FEED.DROP f${name}`);
  driver.cli("DEL a b");
  driver.user = "";
  expect(driver.cli("SETTING.GET memory-limit")).toContain("3) (integer) 0\n4) (integer) 0");
});

it("a feed becomes ready although each commit changes the middle of a large list", () => {
  const driver = new FeedDriver({ config: { stepsPerCommit: 10_000 } });
  driver.run("RPUSH", "a", ...numbers(10_000).map((at) => String(Number(at) % 5000)));
  addFeeds(driver, 1);
  for (let at = 0; at < 200 && driver.info("f0", "state") === "copying"; at++)
    driver.commit([
      ["LINSERT", "a", at % 2 === 0 ? "BEFORE" : "AFTER", String(4999 - 37 * at), "new"],
      ["LREM", "a", String((at % 5) - 2), String(25 * at)],
    ]);
  expect(driver.info("f0", "state")).toBe("following");
  expectCopy(driver, "f0");
});

it.each([
  ["crash", 0, "101000"],
  ["Byzantine", 1, "1001000"],
])("in %s mode, a feed believes the clock of an author only if all members are honest", (_, byzantine, at) => {
  const driver = new FeedDriver({ cluster: clusterOf(4, byzantine) });
  driver.cli("SET a 1 PX 1000");
  addFeeds(driver, 1);
  driver.aheadMs = 900_000;
  driver.cli("INCR a");
  expect(driver.take("f0").at(-1)).toBe(`SET a 2 PXAT ${at}`);
});

it("the gauges count feeds, stopped feeds and entries", async () => {
  const driver = withFeed();
  const metrics = createMetrics();
  const replica = createSoloReplica();
  onTestFinished(() => {
    metrics.stop();
    return replica.close();
  });
  metrics.watch({ status: () => replica.status(), stats: () => driver.machine.stats, transport: () => undefined });
  driver.cli(`USER.RULES ann on ${HASH} +@all ~*`);
  driver.user = "ann";
  driver.cli("FEED.RESTART f");
  driver.user = "";
  for (const line of ["FEED.CREATE g PREFIX a", "USER.RULES ann resetkeys", "SET a 1", "SYNC.OPEN 1"]) driver.cli(line);
  const { text } = await metrics.instruments.scrape();
  expect(text.match(/^quorate_feed.*/gm)).toEqual([
    "quorate_feeds 2",
    "quorate_feeds_stopped 1",
    "quorate_feed_entries 8",
  ]);
});

// Without users, a Byzantine member can state any name.
it("the owner of a feed is the same after a restart, even if its name is not ASCII", () => {
  const driver = new FeedDriver();
  driver.user = "€";
  driver.cli("FEED.CREATE f PREFIX a");
  expect(new FeedDriver({ store: driver.store }).cli("FEED.INFO f")).toBe(driver.cli("FEED.INFO f"));
});

function shopWith(quotas: string): FeedDriver {
  const driver = new FeedDriver();
  for (const line of [...SHOP, `TENANT.SET shop ${quotas}`]) driver.cli(line);
  driver.user = "web";
  return driver;
}

it.each(["RENAME quorate:feed:f0 copy", "RENAMENX quorate:feed:f0 copy", "MOVE quorate:feed:f0 1"])(
  "%s is refused, because the feed would create its stream again beyond all limits",
  (line) => {
    const driver = new FeedDriver();
    for (const each of ["SETTING.SET memory-limit 20000 noeviction", `SET a0 ${"x".repeat(5000)}`]) driver.cli(each);
    addFeeds(driver, 1);
    for (let at = 0; at < 100; at++)
      for (const each of [`RENAME a${at % 2} a${(at + 1) % 2}`, line.replace("copy", `copy${at}`)]) driver.cli(each);
    expect((driver.read("SETTING.GET", "memory-limit") as number[])[2]).toBeLessThan(6000);
    expect(driver.cli(line)).toContain("cannot be renamed, moved or copied");
  },
);

it.each([
  ["small entries precede large ones", 1, "for _ = 1, 1000 do redis.call('SET', 'a', 1) end", 20],
  ["each of 16 feeds has one large entry", 16, "", 1],
])("the streams of a tenant stay in their room when %s", (_, feeds, before, large) => {
  const driver = shopWith("BYTES 100000");
  addFeeds(driver, feeds);
  const script = `${before} for _ = 1, ${large} do redis.call('SET', 'a', string.rep('x', 90000)) end`;
  expect(driver.run("EVAL", script, "0").kind).toBe("null");
  const words = numbers(feeds).flatMap((name) => driver.feed(`f${name}`).flatMap((entry) => entry.words));
  expect(words.join("").length).toBeLessThanOrEqual(100_000);
});

it("a feed gets its share of the room that an older feed has filled", () => {
  const driver = shopWith("BYTES 100000");
  driver.cli("FEED.CREATE old PREFIX b");
  for (let at = 0; at < 200; at++) driver.cli(`SET b ${"x".repeat(1000)}`);
  for (const at of numbers(20)) driver.cli(`SET a${at} ${"x".repeat(500)}`);
  addFeeds(driver, 1);
  expectCopy(driver, "f0");
  driver.cli("SET b 1");
  expect(Number(driver.info("old", "bytes")) + Number(driver.info("f0", "bytes"))).toBeLessThanOrEqual(100_000);
});

it("eviction leaves the stream of a feed that trims, because its entries do not count for maxmemory", () => {
  const driver = new FeedDriver();
  for (const line of ["SETTING.SET memory-limit 100000 allkeys-random", "FEED.CREATE f PREFIX a"]) driver.cli(line);
  for (const at of numbers(200)) for (const line of ["INCR a", `SET b${at} ${"x".repeat(9000)}`]) driver.cli(line);
  expect(driver.info("f", "length")).toBe(driver.info("f", "entries"));
});

it("a script cannot repeat a flush as often with 16 feeds as without", () => {
  const outcomeWith = (feeds: number): string => {
    const driver = smallTenant();
    addFeeds(driver, feeds);
    return driver.run("EVAL", "for _ = 1, 300 do redis.call('FLUSHDB') end", "0").kind;
  };
  expect([0, 16].map(outcomeWith)).toEqual(["null", "error"]);
});
