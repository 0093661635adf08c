import { expect, it } from "vitest";
import { putsOf } from "../model.ts";
import { EtcdDriver } from "./driver.ts";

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

it("after an outage, a lease gets its time again, but only once without a renewal", () => {
  const driver = withLease();
  const outage = (): void => {
    driver.time += 60_000;
    driver.commit([]);
  };
  outage();
  driver.must("", "ETCD.RENEW 7");
  outage();
  expect(driver.names).toEqual(["a", "b", "c"]);
  outage();
  expect(driver.names).toEqual(["c"]);
});

it("large leases that end at the same time end in different commits", () => {
  const driver = new EtcdDriver({ config: { deadlinesPerCommit: 50 } });
  for (const id of ["1", "2", "3"])
    driver.commit([["ETCD.GRANT", "10", "ID", id], ...putsOf(id, 200, "v", "LEASE", id)]);
  driver.time += 10_000;
  const left = [1, 2, 3].map(() => {
    driver.commit([]);
    return driver.status("keys");
  });
  expect(left).toEqual([400, 200, 0]);
});

it("a lease refuses more keys than its end can delete", () => {
  const driver = new EtcdDriver();
  driver.must("", "ETCD.GRANT 10 ID 7");
  const replies = putsOf("k".repeat(1390), 2900, "", "LEASE", "7").map((words) => driver.run(...words));
  expect(replies.at(-1)).toMatchObject({ text: expect.stringMatching(/^EXHAUSTED .* use another lease/) });
  driver.passDeadlines(10_000);
  expect([driver.names, driver.cli("WORK.LIST")]).toEqual([[], "(empty array)"]);
});
