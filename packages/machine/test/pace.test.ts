// Background work leaves time for clients, and keeps up with them.
import { Driver } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";

const KEYS = 6000;

const setKeys = (prefix: string, count: number, options = ""): string[] => [
  "EVAL",
  `for i = 1, ${count} do redis.call('SET', '${prefix}:' .. i, 'v' ${options}) end`,
  "0",
];
const recordCount = ({ store }: Driver): number => store.range({ from: "", limit: 1e6 }).length;

/** The kinds of background work. Each entry starts its work, and returns a function that counts the items that are left. */
const WORK: Readonly<Record<string, (driver: Driver) => () => number>> = {
  expiry(driver) {
    driver.commit([setKeys("k", KEYS, ", 'PX', 100")]);
    driver.time += 100;
    return () => driver.machine.stats.keys;
  },
  eviction(driver) {
    driver.commit([setKeys("k", KEYS)]);
    driver.cli("SETTING.SET memory-limit 1000 allkeys-random");
    return () => driver.machine.stats.keys;
  },
  garbage(driver) {
    driver.commit([setKeys("k", KEYS)]);
    driver.run("FLUSHALL");
    return () => recordCount(driver);
  },
};

it.each(Object.keys(WORK))("%s does little in each commit while a client writes, and leaves gaps", (name) => {
  const driver = new Driver();
  const left = WORK[name]!(driver);
  const done: number[] = [];
  for (let commit = 0; commit < 100; commit++, driver.time++) {
    const before = left();
    driver.run("PUBLISH", "channel", "message");
    done.push(before - left());
  }
  // The share is 128 items. Eviction completes its last sample, which removes up to 32 keys.
  expect(Math.max(...done)).toBeLessThanOrEqual(160);
  expect(done.filter((count) => count > 40).length).toBeGreaterThan(3);
  expect(done.filter((count) => count > 40).length).toBeLessThan(10);
});

it.each(Object.keys(WORK))("%s uses its full limit when no client has written for a second", (name) => {
  const driver = new Driver();
  const left = WORK[name]!(driver);
  const [before, { index }] = [left(), driver.machine];
  driver.time += 1000;
  driver.commit([]);
  driver.passDeadlines(40);
  expect(before - left()).toBeGreaterThan(KEYS - 300);
  expect(driver.machine.index - index).toBeLessThan(10);
});

it("a lock passes to its waiter on time while many keys expire", () => {
  const driver = new Driver();
  driver.cli("LOCK.WAIT l first 105 60000");
  driver.cli("LOCK.WAIT l second 1000 60000");
  WORK["expiry"]!(driver);
  for (let commit = 0; commit <= 5; commit++, driver.time++) driver.commit([]);
  expect(JSON.stringify(driver.query(["LOCK.HOLDER", "l"]))).toContain("second");
  expect(driver.machine.stats.keys).toBeGreaterThan(KEYS / 2);
});

it("a lock passes to its waiter on time while many abandoned locks end", () => {
  const driver = new Driver();
  driver.commit(Array.from({ length: 2000 }, (_, nth) => ["LOCK.TRY", `abandoned:${nth}`, "owner", "100"]));
  driver.cli("LOCK.WAIT l first 105 60000");
  driver.cli("LOCK.WAIT l second 1000 60000");
  driver.time += 100;
  for (let commit = 0; commit <= 5; commit++, driver.time++) driver.commit([]);
  expect(JSON.stringify(driver.query(["LOCK.HOLDER", "l"]))).toContain("second");
  expect(driver.machine.stats.keys).toBeGreaterThan(1000);
});

it.each([
  ["expiry", (commit: number) => [setKeys(`k${commit}`, 1500, ", 'PX', 1")]],
  ["garbage", (commit: number) => [setKeys(`k${commit}`, 1500), ["FLUSHALL"]]],
])("%s keeps up with scripts that leave more work than the full limit in each commit", (_, commands) => {
  const driver = new Driver({ config: { logEntriesMax: 10 } });
  const counts = [0, 1].map((half) => {
    for (let commit = 0; commit < 6; commit++, driver.time++) driver.commit(commands(6 * half + commit));
    return recordCount(driver);
  });
  // The second half adds 9,000 keys. The counts depend a little on where the last gap began.
  expect(counts[1]).toBeLessThan(counts[0]! + 500);
});

it.each([
  [8, 20_000],
  [2, 150_000],
])("eviction keeps up with %i values of %i bytes that displace many small keys", (count, valueBytes) => {
  const driver = new Driver();
  driver.commit([setKeys("k", KEYS)]);
  const { bytes } = driver.machine.stats.data;
  expect(driver.cli(`SETTING.SET memory-limit ${bytes + 100} allkeys-random`)).toBe("OK");
  for (let commit = 0; commit < count; commit++) driver.run("SET", `large:${commit}`, "v".repeat(valueBytes));
  expect(driver.machine.stats.data.bytes).toBeLessThan(bytes + 100);
});
