import { expect, it } from "vitest";
import { EtcdDriver } from "./driver.ts";

const MINUTE = 60_000;

it("a store that retains an hour keeps each revision of that hour, and at most a fifth more", () => {
  const driver = new EtcdDriver();
  driver.must("", "ETCD.RETAIN 1 HOURS");
  for (let minute = 1; minute <= 200; minute++) {
    driver.passDeadlines(MINUTE);
    driver.must("", "ETCD.PUT a 1");
    const kept = driver.status("revision") - Math.max(1, driver.status("compacted"));
    expect(kept).toBeGreaterThanOrEqual(Math.min(minute, 60));
    expect(kept).toBeLessThanOrEqual(72);
  }
  driver.passDeadlines(130 * MINUTE);
  expect([driver.status("compacted"), driver.nextDeadline]).toEqual([201, undefined]);
});

it.each(["0", "2 HOURS", "1000"])("ETCD.RETAIN %s cancels the compactions of a shorter time", (setting) => {
  const driver = new EtcdDriver();
  driver.must("", "ETCD.PUT a 1", "ETCD.PUT a 2", "ETCD.RETAIN 5 MINUTES", `ETCD.RETAIN ${setting}`);
  driver.passDeadlines(100 * MINUTE);
  expect(driver.status("compacted")).toBe(-1);
});

it("a revision that was noted before an import does not compact the imported keys", () => {
  const driver = new EtcdDriver();
  driver.must("", "ETCD.RETAIN 5 MINUTES", "ETCD.IMPORT BEGIN 90", "ETCD.IMPORT KEYS 1 a x 3 9 2 0");
  driver.passDeadlines(MINUTE);
  driver.must("", "ETCD.IMPORT EVENTS 1 a y 3 91 3 0", "ETCD.IMPORT BEGIN 20", "ETCD.IMPORT END 2");
  driver.passDeadlines(10 * MINUTE);
  expect([driver.status("compacted"), driver.cli("WORK.LIST")]).toEqual([20, "(empty array)"]);
});
