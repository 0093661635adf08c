// Large deletions take effect at once, and later commits write their events.
import { fastDigester, MemoryStore, restoreAsNew } from "@quorate/machine";
import { scaled } from "@quorate/test-kit";
import { clusterOf } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { ALL_KEYS, rangeOf } from "../../src/module/key-range.ts";
import { itemsIn, keyValueIn, numberIn, textIn } from "../../src/replies.ts";
import type { WatchEvent } from "../../src/watch/watches.ts";
import { Model, putsOf, txnOf } from "../model.ts";
import { EtcdDriver, HASH } from "./driver.ts";
import { Watcher } from "./watcher.ts";

/** The steps of a commit suffice for a few keys. */
const SLOW = { backgroundStepsPerCommit: 700, backgroundStepsPerStep: 1 };

function withKeys(count: number, ...options: readonly string[]): EtcdDriver {
  const driver = new EtcdDriver({ config: SLOW, cluster: clusterOf(1) });
  driver.must("", "ETCD.GRANT 1000 ID 7");
  driver.commit(putsOf("k", count, "v", ...options));
  return driver;
}

const key = fc.constantFrom("a", "k00001", "k00270", "k00271", "k00290", "k00299", "k003", "z");
const lease = fc.constantFrom([], ["LEASE", "7"], ["LEASE", "8"]);
const command = fc.oneof(
  { weight: 5, arbitrary: fc.tuple(key, lease).map(([name, more]) => [["ETCD.PUT", name, "new", ...more]]) },
  { weight: 1, arbitrary: key.map((name) => [txnOf([["DELETE", name, "END", "k00295"]])]) },
  {
    weight: 3,
    arbitrary: fc.constantFrom("k00280", "l", "\0").map((end) => [["ETCD.DELETE", "k", "END", end, "LAZY"]]),
  },
  {
    weight: 2,
    arbitrary: fc.constantFrom("7", "8").map((id) => [
      ["ETCD.REVOKE", id],
      ["ETCD.GRANT", "1000", "ID", id],
    ]),
  },
  { weight: 1, arbitrary: lease.map((more) => putsOf("k", 265, "again", ...more)) },
  { weight: 1, arbitrary: fc.constant([["ETCD.COMPACT"]]) },
);

const sorted = (events: readonly WatchEvent[]): string[] =>
  events.map(({ after, before }) => JSON.stringify([after, before])).sort();

it("during large deletions and revocations, reads, leases, histories and watches equal a model", async () => {
  const ranges = [ALL_KEYS, rangeOf("k00290"), rangeOf("k00001"), rangeOf("k0027", "k0028"), rangeOf("z")];
  await fc.assert(
    fc.property(fc.array(command, { minLength: 6, maxLength: 12 }), (steps) => {
      const driver = new EtcdDriver({ config: SLOW });
      const model = new Model();
      const watcher = new Watcher(driver);
      const watches = ranges.map((range) => ({ range, start: 2, events: watcher.add(range, 0) }));
      const counts = new Map<number, number>();
      const run = (given: readonly string[]): void => {
        const words = given[0] === "ETCD.COMPACT" ? [...given, String(model.revision)] : given;
        const reply = driver.run(...words);
        const { length } = model.events;
        if (reply.kind !== "error") model.apply(words);
        if (words.includes("LAZY") && itemsIn(reply)[1]?.kind === "null")
          counts.set(model.revision, model.events.length - length);
        watcher.run();
      };
      for (const id of "78") run(["ETCD.GRANT", "1000", "ID", id]);
      for (const words of putsOf("k", 300, "v", "LEASE", "7")) run(words);
      for (const [at, commands] of steps.entries()) {
        driver.time += 600;
        for (const words of commands) run(words);
        const first = Math.max(1, driver.status("compacted"));
        const last = model.revision;
        expect(driver.status("revision")).toBe(last);
        for (const revision of new Set([Math.max(first, last - 2), Math.max(first, last - 1), last]))
          expect(JSON.stringify(driver.keys("\0", "END", "\0", "REVISION", revision))).toBe(
            JSON.stringify(model.keysAt(revision, ALL_KEYS)),
          );
        const attached = model.keysAt(last, ALL_KEYS).flatMap((each) => (each.lease === "7" ? each.key : []));
        expect(itemsIn(itemsIn(driver.read("ETCD.LEASE", 7, "KEYS"))[3]).map(textIn)).toEqual(attached);
        const versions = itemsIn(driver.read("ETCD.HISTORY", "k00290")).map((item) => keyValueIn(item)!);
        expect(versions.filter(({ modRevision }) => modRevision > first).reverse()).toEqual(
          model.eventsIn(rangeOf("k00290"), first + 1).map(({ after }) => after),
        );
        const range = ranges[at % ranges.length]!;
        const start = Math.max(first + 1, last - 1);
        watches.push({ range, start, events: watcher.add(range, start) });
        watcher.run();
        // No watch has a part of a revision.
        for (const { events, range, start } of watches)
          expect(events.length).toBe(model.eventsIn(range, start, events.at(-1)?.after.modRevision ?? 0).length);
      }
      // The deletions end although each commit adds more keys to their ranges than a step passes.
      for (let round = 1000; watches[0]!.events.length < model.events.length; round++) {
        expect(round).toBeLessThan(2000);
        for (const words of putsOf(`k00279/${round}/`, 8, "v", "LEASE", "7")) run(words);
      }
      for (const end = driver.time + 60_000; driver.nextDeadline! < end; watcher.run()) {
        driver.time = Math.max(driver.time, driver.nextDeadline!);
        driver.commit([]);
      }
      for (const { events, range, start } of watches)
        expect(sorted(events)).toEqual(sorted(model.eventsIn(range, start)));
      for (const [revision, count] of counts) expect(numberIn(driver.read("ETCD.DELETED", revision))).toBe(count);
      expect([driver.status("keys"), driver.status("compacting"), driver.miscounted()]).toEqual([
        driver.names.length,
        0,
        [],
      ]);
    }),
    { endOnFailure: true, numRuns: scaled({ small: 2, all: 25, long: 3000 }) },
  );
});

it("a large deletion delays only the watches and the progress that it concerns, and keeps the order of its keys", () => {
  const driver = withKeys(400);
  const watcher = new Watcher(driver);
  const inside = watcher.add(rangeOf("k", "l"), 0);
  const outside = watcher.add(rangeOf("z"), 0);
  driver.must("", "ETCD.DELETE k END l LAZY", "ETCD.PUT z 1");
  watcher.stream.requestProgress();
  watcher.run();
  expect([driver.names, inside, outside.length, watcher.progress]).toEqual([["z"], [], 1, []]);
  expect(driver.cli("ETCD.DELETED 6")).toBe("(nil)");
  driver.passDeadlines(2000);
  watcher.run();
  const names = inside.map(({ after }) => after.key);
  expect([names.length, names, watcher.progress]).toEqual([400, names.toSorted(), [7]]);
});

it.each([
  ["a deletion", "ETCD.DELETE k END l LAZY"],
  ["a revocation", "ETCD.REVOKE 7"],
])("%s ends although each commit adds more keys to its range than one step passes", (_, line) => {
  const driver = new EtcdDriver();
  driver.must("", "ETCD.GRANT 1000 ID 7");
  driver.commit([...putsOf("k", 800, "v", "LEASE", "7"), ["ETCD.PUT", "kz", "v", "LEASE", "7"]]);
  const watcher = new Watcher(driver);
  const events = watcher.add(rangeOf("k", "k1"), 0);
  driver.commit([line.split(" "), ["ETCD.GRANT", "1000", "ID", "7"]]);
  for (const round of "1234") driver.commit(putsOf(`k${round}`, 400, "v", "LEASE", "7"));
  watcher.run();
  expect([events.length, driver.status("keys")]).toEqual([800, 1600]);
});

it("a deletion that finds only deleted keys has no revision", () => {
  const driver = withKeys(600);
  driver.must("", "ETCD.DELETE k END l LAZY");
  expect(driver.cli("ETCD.DELETE k END l LAZY")).toBe("1) (integer) 8\n2) (integer) 0\n3) (empty array)");
});

it("reads and deletions do not pay for the deleted keys at the start of their range", () => {
  const driver = withKeys(6000);
  driver.must("", "ETCD.DELETE k END l LAZY");
  driver.passDeadlines(60_000);
  driver.must("", "ETCD.PUT kz v", "SETTING.SET step-limit 30000");
  expect(driver.keys("k", "END", "l")).toHaveLength(1);
  expect(driver.cli("ETCD.DELETE k END l LAZY")).toContain("2) (integer) 1");
});

it("a deletion and the end of a lease wait while a pending deletion covers many of their keys", () => {
  const driver = withKeys(0);
  driver.must("", "ETCD.GRANT 2 ID 8");
  driver.commit([...putsOf("k", 6000, "v", "LEASE", "8"), ["ETCD.PUT", "z", "v", "LEASE", "8"]]);
  driver.must("", "ETCD.DELETE k END l LAZY");
  for (const line of ["ETCD.DELETE k END l LAZY", "ETCD.REVOKE 8"]) expect(driver.cli(line)).toContain("OVERLOADED");
  driver.time += 2000;
  driver.passDeadlines(5000);
  expect([driver.status("keys"), driver.cli("WORK.LIST")]).toEqual([0, "(empty array)"]);
});

it("a backup during a deletion has none of its keys, and the restored cluster frees their space", () => {
  const old = withKeys(400, "LEASE", "7");
  old.must("", "ETCD.REVOKE 7");
  const store = new MemoryStore();
  restoreAsNew(store, fastDigester, old.snapshot().pieces);
  const driver = new EtcdDriver({ store, config: SLOW, cluster: { ...clusterOf(1), id: "c2" }, time: old.time });
  expect(driver.names).toEqual([]);
  driver.commit([]);
  driver.passDeadlines(5000);
  expect([driver.recordsOf("etcd", "etcd.history"), driver.nextDeadline]).toEqual([["s"], undefined]);
});

it("a ninth large deletion is refused without an effect, and a lease ends when there is room", () => {
  const driver = withKeys(0);
  driver.must("", "ETCD.GRANT 2 ID 8");
  const prefixes = [..."abcdefghi"];
  for (const prefix of prefixes) driver.commit(putsOf(prefix, 300, "v", "LEASE", prefix === "i" ? "8" : "0"));
  driver.passDeadlines(1999);
  const replies = driver.commit(prefixes.map((prefix) => ["ETCD.DELETE", prefix, "END", `${prefix}z`, "LAZY"]));
  expect([replies.at(-1), driver.names.length]).toMatchObject([{ text: expect.stringMatching(/^OVERLOADED /) }, 300]);
  driver.passDeadlines(5000);
  expect([driver.status("keys"), driver.cli("WORK.LIST")]).toEqual([0, "(empty array)"]);
});

it.each([
  ["covers the keys of an earlier lease", ["k"]],
  ["is one of eight", [..."kabcdefg"]],
])("a small lease ends on time while a pending deletion %s", (_, prefixes) => {
  const driver = withKeys(0);
  for (const line of ["ETCD.GRANT 2 ID 8", "ETCD.GRANT 2 ID 9", "ETCD.PUT z v LEASE 9"]) driver.must("", line);
  driver.commit(putsOf("k", 3000, "v", "LEASE", "8"));
  for (const prefix of prefixes.slice(1)) driver.commit(putsOf(prefix, 300, "v"));
  driver.passDeadlines(1999);
  driver.commit(prefixes.map((prefix) => ["ETCD.DELETE", prefix, "END", `${prefix}z`, "LAZY"]));
  expect(driver.names).toEqual(["z"]);
  driver.passDeadlines(100);
  expect(driver.names).toEqual([]);
});

it("one large lease ends despite eight pending deletions, and a second one waits without delaying a small one", () => {
  const driver = withKeys(0);
  const prefixes = [..."abcdefgh"];
  for (const prefix of prefixes) driver.commit(putsOf(prefix, 600, "v"));
  for (const [id, count] of Object.entries({ 1: 300, 2: 400, 3: 1 }))
    driver.commit([["ETCD.GRANT", "2", "ID", id], ...putsOf(`x${id}`, count, "v", "LEASE", id)]);
  driver.passDeadlines(1999);
  driver.commit(prefixes.map((prefix) => ["ETCD.DELETE", prefix, "END", `${prefix}z`, "LAZY"]));
  driver.passDeadlines(1000);
  expect(driver.names).toHaveLength(400);
  driver.passDeadlines(10_000);
  expect([driver.names, driver.cli("WORK.LIST")]).toEqual([[], "(empty array)"]);
});

it("the audit log names the user of a large deletion for each key, even if another user writes the key first", () => {
  const driver = withKeys(400);
  driver.must("", `USER.SET root HASH ${HASH} +@all`);
  driver.must("root", `USER.SET ann HASH ${HASH} +@all`, "AUDIT.RULE ADD k0039[89]");
  driver.must("ann", "ETCD.DELETE k END l LAZY");
  driver.must("root", "ETCD.PUT k00399 new");
  driver.passDeadlines(2000);
  const entries = driver.as("root", "AUDIT.READ keys 0").replaceAll("\\", "");
  const found = [...entries.matchAll(/"user":"(\w*)".*"command":"etcd.(\w+)","args":\["(\w+)"/g)];
  expect(found.map((match) => match.slice(1).join(" ")).sort()).toEqual([
    "ann delete k00398",
    "ann delete k00399",
    "root put k00399",
  ]);
});

it("a tenant far above its quota of bytes completes a large deletion, which leaves the keys of the cluster", () => {
  const driver = withKeys(300);
  driver.must("", `USER.SET root HASH ${HASH} +@all`);
  driver.must("root", "TENANT.SET shop", `USER.SET ann HASH ${HASH} +@all TENANT shop`);
  driver.user = "ann";
  driver.commit(putsOf("k", 400));
  driver.must("root", "TENANT.SET shop BYTES 1000");
  driver.must("ann", "ETCD.DELETE k END l LAZY");
  driver.passDeadlines(2000);
  expect([driver.as("ann", "ETCD.DELETED 6"), driver.names.length]).toEqual(["(integer) 400", 300]);
});

it("only the user of a large deletion learns its number of keys", () => {
  const driver = withKeys(400);
  driver.must("", `USER.SET root HASH ${HASH} +@all`);
  driver.must("root", ...["ann", "eve"].map((name) => `USER.SET ${name} HASH ${HASH} +@all`));
  driver.must("ann", "ETCD.DELETE k END l LAZY");
  driver.passDeadlines(2000);
  expect(driver.as("ann", "ETCD.DELETED 6")).toBe("(integer) 400");
  expect(driver.as("eve", "ETCD.DELETED 6")).toContain("is not known");
});

it("a user whose prefix covers the keys of a large lease revokes it without a check of each key", () => {
  const driver = withKeys(6000, "LEASE", "7");
  driver.must("", `USER.SET root HASH ${HASH} +@all`);
  driver.must(
    "root",
    `USER.SET ann HASH ${HASH} +@all resetkeys ~k*`,
    `USER.SET eve HASH ${HASH} +@all resetkeys ~k000*`,
  );
  driver.must("root", "SETTING.SET step-limit 30000");
  expect(driver.as("eve", "ETCD.REVOKE 7")).toContain("permission denied");
  expect(driver.as("ann", "ETCD.REVOKE 7")).toMatch(/^\(integer\)/);
});

it("deletions keep up with commits that each put and delete a thousand keys", () => {
  const driver = new EtcdDriver({ cluster: clusterOf(1) });
  for (let commit = 10; commit < 26; commit++, driver.time += 20) {
    const puts = Array.from({ length: 1000 }, (_, nth) => ["ETCD.PUT", `${commit}/${nth}`, "v"]);
    const replies = driver.commit([...puts, ["ETCD.DELETE", `${commit}/`, "END", `${commit}0`, "LAZY"]]);
    expect(replies.at(-1)).not.toMatchObject({ kind: "error" });
  }
});

it("the events of a pending revocation name no key outside of the requested range", () => {
  const driver = withKeys(600, "LEASE", "7");
  driver.must("", "ETCD.REVOKE 7");
  const first = String(numberIn(itemsIn(driver.run("ETCD.PUT", "z", "v"))[0]) - 1);
  const page = JSON.stringify(driver.query(["ETCD.EVENTS", "k004", "END", "k005", "FROM", first, "KEYSONLY"]));
  expect(page.match(/k\d+/g)).toEqual(["k004", "k005"]);
});
