// Keys that come from a backup, or from another etcd.
import { fastDigester, MemoryStore, restoreAsNew } from "@quorate/machine";
import { clusterOf } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { EtcdDriver } from "./driver.ts";

function restored(from: EtcdDriver, id: string, restoredAt = 0): EtcdDriver {
  const store = new MemoryStore();
  restoreAsNew(store, fastDigester, from.snapshot().pieces);
  return new EtcdDriver({ store, cluster: { ...clusterOf(1), id, restoredAt }, time: from.time + 3_600_000 });
}

it("a restore raises the revision before any write, compacts the old ones, and its leases have most of their time left", () => {
  const old = new EtcdDriver({ cluster: clusterOf(1) });
  old.must("", "ETCD.GRANT 10 ID 7", "ETCD.PUT a 1 LEASE 7", "ETCD.PUT b 1", "ETCD.PUT b 2");
  const driver = restored(old, "c2");
  expect([driver.status("revision"), driver.status("compacted")]).toEqual([1_000_000_004, 1_000_000_004]);
  expect(() => driver.keys("b", "REVISION", 4)).toThrow(/compacted/);
  driver.must("", "ETCD.PUT c 1");
  driver.passDeadlines(7499);
  expect(driver.keys().map(({ modRevision }) => modRevision)).toEqual([2, 4, 1_000_000_005]);
  expect(driver.recordsOf("etcd.history")).toHaveLength(4);
  expect(restored(driver, "c3").status("revision")).toBe(2_000_000_005);
});

const NOON = Date.UTC(2027, 0, 1, 12);

it("no revision repeats after restores of any backups, if a cluster writes at most 100 revisions in a millisecond", async () => {
  const restore = fc.record({ from: fc.nat(), afterMs: fc.integer({ min: 1, max: 1e9 }), writes: fc.nat(3) });
  await fc.assert(
    fc.property(fc.array(restore, { maxLength: 6 }), (restores) => {
      const first = new EtcdDriver({ cluster: clusterOf(1) });
      first.must("", "PING");
      // Its backup has no etcd keys yet.
      const backups = [first];
      let now = NOON;
      let seen = 1000;
      for (const { afterMs, from, writes } of restores) {
        const driver = restored(backups[from % backups.length]!, `d${backups.length}`, (now += afterMs));
        expect(driver.status("compacted")).toBeGreaterThan(seen);
        driver.must("", "PING", ...Array(writes).fill("ETCD.PUT a 1"));
        seen = driver.status("revision");
        backups.push(driver);
      }
    }),
    { numRuns: 20 },
  );
});

it("a restored cluster that has never had etcd keys takes an import with a lower revision", () => {
  const driver = new EtcdDriver({ cluster: { ...clusterOf(1), restoredAt: NOON } });
  driver.must("", "ETCD.IMPORT BEGIN 50", "ETCD.IMPORT END 1", "ETCD.PUT a 1");
  driver.passDeadlines(5000);
  expect([driver.status("revision"), driver.status("compacted"), driver.names]).toEqual([51, 50, ["a"]]);
});

it("an import refuses the reads of a part and all writes, and its leases do not end before it does", () => {
  const driver = new EtcdDriver();
  driver.must("", "ETCD.IMPORT BEGIN 50", "ETCD.IMPORT KEYS 1 a x 3 9 2 7");
  expect(driver.cli("ETCD.RANGE a")).toMatch(/^\(error\) UNAVAILABLE/);
  driver.must("", "ETCD.IMPORT EVENTS 1 b y 51 51 1 0 c y 51 51 1 0", 'ETCD.IMPORT EVENTS 1 b "" 0 52 0 0');
  expect(driver.cli("ETCD.PUT d 1")).toMatch(/^\(error\) UNAVAILABLE/);
  driver.passDeadlines(60_000);
  driver.must("", "ETCD.IMPORT LEASES 1 7 30 4", "ETCD.IMPORT END 1");
  expect(driver.keys("a", "END", "z", "REVISION", 51).map(({ key }) => key)).toEqual(["a", "b", "c"]);
  expect(driver.keys("a")).toEqual([
    { key: "a", value: "x", createRevision: 3, modRevision: 9, version: 2, lease: "7" },
  ]);
  driver.passDeadlines(4000);
  expect([driver.names, driver.status("revision")]).toEqual([["c"], 53]);
});

it("imported keys of one revision keep their own values", () => {
  const driver = new EtcdDriver();
  driver.must("", "ETCD.IMPORT BEGIN 50", "ETCD.IMPORT KEYS 1 a x 3 9 2 0 b y 9 9 1 0", "ETCD.IMPORT END 1");
  driver.must("", "ETCD.PUT a z");
  expect(driver.keys("a", "END", "c", "REVISION", 50).map(({ value }) => value)).toEqual(["x", "y"]);
});

it("a new import discards an unfinished one and refuses its late steps, but never replaces keys that serve", () => {
  const driver = new EtcdDriver();
  driver.must("", "ETCD.IMPORT BEGIN 50", "ETCD.IMPORT KEYS 1 a x 3 9 2 7", "ETCD.IMPORT BEGIN 20");
  expect(driver.cli("ETCD.IMPORT KEYS 1 b x 3 9 2 0")).toMatch(/^\(error\) PRECONDITION this import has ended/);
  driver.must("", "ETCD.IMPORT KEYS 2 c x 3 9 2 0", "ETCD.IMPORT END 2");
  driver.passDeadlines(60_000);
  expect([driver.names, driver.recordsOf("etcd", "etcd.history").length, driver.miscounted()]).toEqual([["c"], 3, []]);
  expect(driver.cli("ETCD.IMPORT BEGIN 90")).toMatch(/^\(error\) PRECONDITION the store has keys/);
});
