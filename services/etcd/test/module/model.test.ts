// Random writes and compactions. Each revision that the store keeps must equal a replay of all events.
import { scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { ALL_KEYS, rangeOf } from "../../src/module/key-range.ts";
import { itemsIn, keyValueIn, numberIn } from "../../src/replies.ts";
import { Model, putsOf, txnOf } from "../model.ts";
import { EtcdDriver } from "./driver.ts";

const key = fc.constantFrom("a", "a\0", "ab", "b", "c", "\xff");
const lease = fc.constantFrom("7", "-9223372036854775808");
const put = fc
  .tuple(key, fc.constantFrom("", "x", "y".repeat(5000)), fc.option(lease, { freq: 2 }))
  .map(([name, value, id]) => ["PUT", name, value, ...(id === null ? [] : ["LEASE", id])]);
const deletion = fc.tuple(key, fc.constantFrom("", "b", "c")).map(([name, end]) => ["DELETE", name, "END", end]);
const command = fc.oneof(
  { weight: 6, arbitrary: fc.oneof(put, put, deletion).map(([name, ...args]) => [`ETCD.${name}`, ...args]) },
  { weight: 2, arbitrary: fc.array(fc.oneof(put, deletion), { maxLength: 4 }).map(txnOf) },
  { weight: 2, arbitrary: lease.map((id) => ["ETCD.GRANT", "1000000", "ID", id]) },
  { weight: 1, arbitrary: lease.map((id) => ["ETCD.REVOKE", id]) },
  { weight: 2, arbitrary: fc.nat(4).map((behind) => ["ETCD.COMPACT", String(behind)]) },
);

function eventsFrom(driver: EtcdDriver, first: number): unknown[] {
  const events: unknown[] = [];
  for (let next = first, skipped = 0; next <= driver.status("revision");) {
    const page = itemsIn(driver.read("ETCD.EVENTS", "\0", "END", "\0", "FROM", next, "SKIP", skipped, "PREVIOUS"));
    for (const [after, before] of itemsIn(page[4]).map(itemsIn))
      events.push({ after: keyValueIn(after), before: keyValueIn(before) });
    expect(page[4]?.kind).toBe("array");
    [next, skipped] = [numberIn(page[2]), numberIn(page[3])];
  }
  return events;
}

it("reads, events and histories equal a model at each kept revision, and a compaction leaves only the keys", async () => {
  const steps = fc.array(fc.tuple(command, fc.constantFrom(0, 0, 400, 1100)), { minLength: 20, maxLength: 60 });
  await fc.assert(
    fc.property(steps, (all) => {
      const driver = new EtcdDriver({ config: { backgroundStepsPerCommit: 50, backgroundStepsPerStep: 1 } });
      const model = new Model();
      for (const [given, pauseMs] of all) {
        const words = given[0] === "ETCD.COMPACT" ? given.with(1, String(model.revision - Number(given[1]))) : given;
        driver.time += pauseMs;
        if (driver.run(...words).kind !== "error") model.apply(words);
        const first = Math.max(1, driver.status("compacted"));
        for (const revision of new Set([first, (first + model.revision) >> 1, model.revision]))
          expect(driver.keys("\0", "END", "\0", "REVISION", revision)).toEqual(model.keysAt(revision, ALL_KEYS));
        expect(eventsFrom(driver, first)).toEqual(model.eventsIn(ALL_KEYS, first));
        const newer = itemsIn(driver.read("ETCD.HISTORY", "a")).map((item) => keyValueIn(item)!);
        expect(newer.filter(({ modRevision }) => modRevision > first).reverse()).toEqual(
          model.eventsIn(rangeOf("a"), first + 1).map(({ after }) => after),
        );
      }
      for (const id of ["7", "-9223372036854775808"]) driver.run("ETCD.REVOKE", id);
      driver.run("ETCD.PUT", "last", "");
      driver.run("ETCD.COMPACT", String(driver.status("revision")));
      driver.passDeadlines(5000);
      const { length } = driver.names;
      // Besides a head and a version of each key: the state, and the event of the last revision.
      expect([driver.status("keys"), driver.recordsOf("etcd", "etcd.history").length]).toEqual([
        length,
        2 * length + 2,
      ]);
      expect([driver.miscounted(), driver.nextDeadline]).toEqual([[], undefined]);
    }),
    { endOnFailure: true, numRuns: scaled({ small: 10, all: 60, long: 5000 }) },
  );
});

it("a key with many versions and deletions has each of them at its revision, within 1,000 steps", async () => {
  const driver = new EtcdDriver({ config: { stepsPerQuery: 1000 } });
  const count = scaled({ small: 5000, all: 40_000, long: 1_000_000 });
  const isDeletion = (revision: number): boolean => revision % 7 === 0;
  const commandOf = (revision: number) =>
    isDeletion(revision) ? ["ETCD.DELETE", "a"] : ["ETCD.PUT", "a", `${revision}`];
  for (let first = 2; first < count; first += 1000)
    driver.commit(Array.from({ length: 1000 }, (_, at) => commandOf(first + at)));
  const check = (min: number): Promise<void> =>
    fc.assert(
      fc.property(fc.integer({ min, max: count }), (revision) => {
        const values = driver.keys("a", "REVISION", revision).map(({ value }) => value);
        expect(values).toEqual(isDeletion(revision) ? [] : [`${revision}`]);
      }),
      { examples: [[min], [4096], [4097]], numRuns: 200 },
    );
  await check(2);
  driver.must("", "ETCD.COMPACT 3000");
  driver.passDeadlines(5000);
  await check(3000);
});

it("puts add their history behind all earlier records of its two kinds", () => {
  const driver = new EtcdDriver();
  driver.commit(putsOf("k", 100));
  const before = driver.recordsOf("etcd.history");
  driver.commit(putsOf("k", 100));
  const after = driver.recordsOf("etcd.history");
  expect([after.length, ...after.slice(0, 100), ...after.slice(200, 300)]).toEqual([400, ...before]);
});

it("a transaction that puts a key and then deletes it gives two events, both with the key as it was before", () => {
  const driver = new EtcdDriver();
  driver.run("ETCD.PUT", "b", "old");
  driver.run(
    ...txnOf([
      ["PUT", "b", "new"],
      ["DELETE", "a", "END", "\0"],
    ]),
  );
  const before = { value: "old" };
  expect(eventsFrom(driver, 3)).toMatchObject([
    { after: { value: "new" }, before },
    { after: { version: 0 }, before },
  ]);
  expect(driver.keys("b", "REVISION", 3)).toEqual([]);
});

it("the pages of a large revision have each event once", () => {
  const driver = new EtcdDriver();
  const model = new Model();
  for (const words of [...putsOf("k", 1300), ["ETCD.DELETE", "k", "END", "l"], ["ETCD.PUT", "z", "1"]]) {
    driver.run(...words);
    model.apply(words);
  }
  expect(eventsFrom(driver, 1)).toEqual(model.events);
});

it("the store stops growing under steady transactions, although each commit has time for one deadline", () => {
  const driver = new EtcdDriver({ config: { backgroundStepsPerCommit: 50 } });
  driver.run("ETCD.RETAIN", "10");
  const sizes = [1, 2, 3].map(() => {
    for (let round = 0; round < 40; round++, driver.time += 200) driver.commit(putsOf("k", 50));
    return driver.status("history-bytes");
  });
  expect(sizes[2]).toBeLessThan(1.2 * sizes[0]!);
  expect(driver.status("revision") - driver.status("compacted")).toBeGreaterThanOrEqual(10);
});

it("a higher operation limit allows no deeper transactions", () => {
  let inner = ["TXN"];
  for (let depth = 0; depth < 200; depth++) inner = ["TXN", "THEN", String(inner.length), ...inner];
  expect(new EtcdDriver().run("ETCD.TXN", "OPERATIONS", "10000", ...inner.slice(1))).toMatchObject({
    text: expect.stringContaining("too many operations"),
  });
});
