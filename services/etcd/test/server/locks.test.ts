import { usedBytes } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { openServer } from "./open-server.ts";

async function withLeases() {
  const opened = await openServer();
  for (const ID of [10, 11, 12]) await opened.client.call("LeaseGrant", { ID, TTL: 600 });
  const contenders = (count: number) => expect.poll(async () => (await opened.client.values()).length).toBe(count);
  return { ...opened, contenders };
}

it("a lock passes to its contenders in order, and a contender that gives up leaves the queue", async () => {
  const { client, contenders } = await withLeases();
  const { key } = await client.call("Lock", { name: "job", lease: 10 });
  const givingUp = client.open("Lock", { name: "job", lease: 11 }, true);
  await contenders(2);
  let isHeld = false;
  const third = client.call("Lock", { name: "job", lease: 12 }).finally(() => (isHeld = true));
  await contenders(3);
  givingUp.cancel();
  await contenders(2);
  expect([key, isHeld]).toEqual(["job/a", false]);
  await client.call("Unlock", { key });
  expect((await third).key).toBe("job/c");
});

it("a contender whose lease has ended does not get the lock", async () => {
  const { client, contenders } = await withLeases();
  await client.call("Lock", { name: "job", lease: 10 });
  const second = client.attempt("Lock", { name: "job", lease: 11 });
  await contenders(2);
  for (const ID of [11, 10]) await client.call("LeaseRevoke", { ID });
  expect((await second).message).toBe("mutex: session is expired");
});

it("an observer sees each leader and each proclaimed value, and a former leader cannot proclaim", async () => {
  const { client, contenders } = await withLeases();
  expect((await client.attempt("Leader", { name: "e" })).message).toBe("election: no leader");
  const observer = client.open("Observe", { name: "e" }, true);
  const seen = async () => (await observer.next()).kv.value;
  const { leader } = await client.call("Campaign", { name: "e", lease: 10, value: "one" });
  expect(await seen()).toBe("one");
  const second = client.call("Campaign", { name: "e", lease: 11, value: "two" });
  await contenders(2);
  for (const value of ["x", "y"]) await client.call("Proclaim", { leader, value });
  await client.call("Resign", { leader });
  expect([await seen(), await seen(), await seen(), (await second).leader.key]).toEqual(["x", "y", "two", "e/b"]);
  expect((await client.attempt("Proclaim", { leader, value: "z" })).message).toBe("election: not leader");
});

it("a call that gives up leaves the key of a repeated call with the same lease", async () => {
  const { client, contenders, metric } = await withLeases();
  const { key } = await client.call("Lock", { name: "job", lease: 10 });
  const first = client.open("Lock", { name: "job", lease: 11 }, true);
  await contenders(2);
  const repeated = client.call("Lock", { name: "job", lease: 11 });
  await expect.poll(() => metric("revision")).toBe(4);
  first.cancel();
  await expect.poll(() => metric("calls")).toBe(1);
  await client.call("Unlock", { key });
  expect((await repeated).key).toBe("job/b");
});

it("an observer of a very long name keeps no copies of it, and a lock of that name is refused", async () => {
  const { client, metric } = await withLeases();
  const name = "n".repeat(1e6);
  const before = usedBytes();
  for (let opened = 0; opened < 10; opened++) client.open("Observe", { name }, true);
  await expect.poll(() => metric("watchers")).toBe(10);
  // The requests themselves take 10 MB, which count against the limit for clients.
  expect(usedBytes() - before).toBeLessThan(25e6);
  await expect(client.call("Lock", { name, lease: 10 })).rejects.toThrow(/key/);
});
