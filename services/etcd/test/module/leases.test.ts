import { scaled } from "@quorate/test-kit";
import { FEW_STEPS } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { expect, it, onTestFinished, vi } from "vitest";
import { Leases } from "../../src/module/leases.ts";
import { Store } from "../../src/module/store.ts";
import { putsOf } from "../model.ts";
import { EtcdDriver, HASH } from "./driver.ts";

function withLease(options = {}): EtcdDriver {
  const driver = new EtcdDriver(options);
  driver.must("", "ETCD.GRANT 10 ID 7", "ETCD.PUT a 1 LEASE 7", "ETCD.PUT b 1 LEASE 7", "ETCD.PUT c 1");
  return driver;
}

it("the end of a lease deletes its keys in one revision, and leaves no deadline", () => {
  const driver = withLease();
  driver.passDeadlines(9999);
  expect(driver.names).toEqual(["a", "b", "c"]);
  driver.passDeadlines(1);
  expect([driver.names, driver.status("revision"), driver.nextDeadline]).toEqual([["c"], 5, undefined]);
});

it("a renewal gives a lease its whole time again, and uses no revision", () => {
  const driver = withLease();
  for (let round = 0; round < 5; round++) {
    driver.passDeadlines(9000);
    driver.must("", "ETCD.RENEW 7");
  }
  driver.passDeadlines(9999);
  expect([driver.names.length, driver.status("revision")]).toEqual([3, 4]);
  driver.passDeadlines(1);
  expect(driver.names).toEqual(["c"]);
});

it("a key that is written without its lease outlasts that lease", () => {
  const driver = withLease();
  driver.must("", "ETCD.PUT a 2", "ETCD.PUT b 2 KEEPLEASE", "ETCD.REVOKE 7");
  expect(driver.names).toEqual(["a", "c"]);
});

function outage(driver: EtcdDriver, ms: number): void {
  driver.time += ms;
  driver.commit([]);
}

it("an outage of any length takes at most a third of the time that a lease has left, and half a second", async () => {
  const beforeMs = fc.nat(9000);
  const outageMs = fc.oneof(fc.nat(12_000), fc.nat(1e9));
  await fc.assert(
    fc.property(beforeMs, outageMs, (before, ms) => {
      const driver = withLease();
      driver.passDeadlines(before);
      outage(driver, ms);
      // The last update was set when the lease had up to a third more.
      const left = 10_000 - before;
      const lost = Math.ceil((10_000 - before) / 3) + 500;
      driver.passDeadlines(left - lost);
      expect(driver.names).toEqual(["a", "b", "c"]);
      driver.passDeadlines(lost);
      expect([driver.names, driver.nextDeadline]).toEqual([["c"], undefined]);
    }),
    { examples: [[3000, 8000]], numRuns: scaled({ small: 30, all: 300 }) },
  );
});

it("a lease that is granted or renewed after an outage has exactly its time", () => {
  const driver = withLease();
  outage(driver, 60_000);
  driver.must("", "ETCD.RENEW 7", "ETCD.GRANT 2 ID 8", "ETCD.PUT d 1 LEASE 8");
  expect([driver.cli("ETCD.LEASES"), driver.cli("ETCD.LEASE 7")]).toEqual([
    '1) (integer) 5\n2) 1) "8"\n   2) "7"',
    expect.stringContaining("2) (integer) 10\n"),
  ]);
  const counts = [1999, 1, 7999, 1].map((ms) => {
    driver.passDeadlines(ms);
    return driver.names.length;
  });
  expect(counts).toEqual([4, 3, 3, 1]);
});

it("a lease that is renewed after an outage has exactly its time, even if the commit had no room for the update", () => {
  const driver = withLease({ config: { backgroundStepsPerCommit: 50, backgroundStepsPerStep: 1 } });
  // These two deadlines are earlier than the update.
  driver.must("", "SET x 1 PX 1", "ETCD.COMPACT 2");
  driver.time += 3_600_000;
  driver.must("", "ETCD.RENEW 7");
  const counts = [9999, 1].map((ms) => {
    driver.passDeadlines(ms);
    return driver.names.length;
  });
  expect(counts).toEqual([3, 1]);
});

it("a lease without renewals ends even if each commit follows an outage", () => {
  const driver = withLease();
  for (let count = 0; count < 13; count++) outage(driver, 60_000);
  expect(driver.names).toEqual(["c"]);
});

it("a lease of a day causes fewer than 50 commits", () => {
  const driver = new EtcdDriver();
  driver.must("", "ETCD.GRANT 86400");
  driver.passDeadlines(86_400_000);
  expect([driver.machine.index < 50, driver.nextDeadline]).toEqual([true, undefined]);
});

it("leases that end in one commit have a revision each", () => {
  const driver = withLease();
  driver.must("", "ETCD.GRANT 10 ID 8", "ETCD.PUT d 1 LEASE 8");
  driver.passDeadlines(10_000);
  expect([driver.names, driver.status("revision")]).toEqual([["c"], 7]);
});

it("large leases that end at the same time end in different commits", () => {
  const driver = new EtcdDriver({ config: { backgroundStepsPerCommit: 2500 } });
  for (const id of ["1", "2", "3"])
    driver.commit([["ETCD.GRANT", "10", "ID", id], ...putsOf(id, 200, "v", "LEASE", id)]);
  driver.passDeadlines(9999);
  driver.time += 1;
  const left = [1, 2, 3].map(() => {
    driver.commit([]);
    return driver.status("keys");
  });
  expect(left).toEqual([400, 200, 0]);
});

it("a lease with more than 4 MiB of keys ends in one revision, within a low step limit", () => {
  const driver = new EtcdDriver({ config: FEW_STEPS });
  driver.must("", "ETCD.GRANT 10 ID 7");
  for (const words of putsOf("k".repeat(1390), 3100, "", "LEASE", "7")) driver.run(...words);
  driver.passDeadlines(10_000);
  expect([driver.names, driver.status("revision"), driver.status("keys")]).toEqual([[], 33, 3100 - 256]);
  driver.passDeadlines(100);
  expect([driver.status("keys"), driver.nextDeadline, driver.cli("WORK.LIST")]).toEqual([
    0,
    undefined,
    "(empty array)",
  ]);
});

it("the clock of leases runs on, and leases end, while other deadlines are far behind", async () => {
  const loads = fc.record({
    commitMs: fc.integer({ min: 20, max: 100 }),
    leases: fc.integer({ min: 1, max: 6 }),
    keys: fc.nat(250),
  });
  await fc.assert(
    fc.property(loads, ({ commitMs, keys, leases }) => {
      const driver = new EtcdDriver({ config: { backgroundStepsPerCommit: 2500 } });
      driver.commit(Array.from({ length: 2000 }, (_, at) => ["SET", `${at}`, "v", "PX", "1900"]));
      for (let id = 1; id <= leases; id++)
        driver.commit([["ETCD.GRANT", "2", "ID", `${id}`], ...putsOf(`${id}/`, keys, "v", "LEASE", `${id}`)]);
      driver.must("", "ETCD.GRANT 3 ID 9", "ETCD.PUT lock me LEASE 9");
      for (const end = driver.time + 3000; driver.time < end;) {
        driver.time += commitMs;
        driver.run("SET", "other", "v");
      }
      expect(driver.names).toEqual([]);
    }),
    { examples: [[{ commitMs: 20, leases: 6, keys: 250 }]], numRuns: scaled({ small: 1, all: 10 }) },
  );
});

const TENANTS = ["a", "b", "c", "d"];

/** Returns a driver in which each tenant has nine leases that end in a millisecond. A commit has room for one of them. */
function withEndingLeases(): EtcdDriver {
  const driver = new EtcdDriver({ config: { backgroundStepsPerCommit: 250 } });
  driver.must("", `USER.SET root HASH ${HASH} +@all`);
  for (const name of TENANTS) {
    driver.must("root", `TENANT.SET ${name}`, `USER.SET ${name} +@all TENANT ${name}`);
    driver.user = name;
    for (let id = 1; id <= 9; id++)
      driver.commit([["ETCD.GRANT", "2", "ID", `${id}`], ...putsOf(`${id}/`, 20, "v", "LEASE", `${id}`)]);
  }
  driver.passDeadlines(1999);
  onTestFinished(() => void vi.restoreAllMocks());
  return driver;
}

it.each([1, 100])("the expired leases of tenants take turns in commits that are %i ms apart", (commitMs) => {
  const driver = withEndingLeases();
  for (let count = 0; count < 2 * TENANTS.length; count++) driver.commit([], (driver.time += commitMs));
  for (const name of TENANTS) expect(driver.as(name, "ETCD.LEASE 1")).toContain("(integer) -1");
});

it("an update for which a commit has no room runs only once it is late", () => {
  const driver = withEndingLeases();
  const update = vi.spyOn(Leases.prototype, "updateClock");
  driver.commit([], (driver.time += 1));
  expect(update).toHaveBeenCalledTimes(1);
  driver.commit([], (driver.time += 50));
  expect(update).toHaveBeenCalledTimes(1 + TENANTS.length);
});

it("the check of a lease that must wait counts as work of its commit", () => {
  const driver = withEndingLeases();
  const mustWait = vi.spyOn(Store.prototype, "mustWait");
  mustWait.mockImplementation(function (this: Store) {
    // The real check reads more than 256 keys before it says so.
    this.context.meter.step(4 * 256);
    return true;
  });
  driver.commit([], (driver.time += 100));
  expect(mustWait).toHaveBeenCalledTimes(1);
});
