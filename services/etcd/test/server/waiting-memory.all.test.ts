// Compares the memory that waiting calls keep with the memory that they count. A suspended function keeps all its variables, so
// a reply in one of them would stay outside of the account.
import { connect, type SessionOptions } from "node:http2";
import { setImmediate } from "node:timers/promises";
import { atEnd, usedBytes, waitUntil } from "@quorate/test-kit";
import { expect, it, vi } from "vitest";
import { itemsIn } from "../../src/replies.ts";
import { frameHead } from "../../src/wire/frames.ts";
import { METHODS } from "../../src/wire/schema.ts";
import { putsOf } from "../model.ts";
import { openServer } from "./open-server.ts";

const CALLS = 40;
const VALUE = "x".repeat(500_000);
/** Compiled code, the client and the test runner also change the measured memory. */
const NOISE_BYTES = (CALLS * VALUE.length) / 3;

async function openMeasured(http2: SessionOptions = {}) {
  const opened = await openServer();
  const session = connect(opened.url, http2);
  atEnd(() => session.destroy());
  const { memory } = opened.replica.connections.gate;
  let receivedBytes = 0;
  return {
    ...opened,
    memory,
    uncountedBytes: (): number => usedBytes() - memory.bytes,
    hasValues: (count: number) => waitUntil(() => receivedBytes > count * VALUE.length),
    open(method: string, message: object): void {
      const { path, request } = METHODS.get(method)!;
      const bytes = request.encode(message).finish();
      const stream = session.request({ ":method": "POST", ":path": path, "content-type": "application/grpc" });
      stream.on("error", () => {}).on("data", ({ length }: Buffer) => (receivedBytes += length));
      stream.end(Buffer.concat([frameHead(bytes.length), bytes]));
    },
  };
}

it("observers of an election keep no value that they have sent", async () => {
  const { hasValues, open, run, uncountedBytes } = await openMeasured();
  await run(["ETCD.PUT", "election/1", VALUE]);
  const before = uncountedBytes();
  for (let count = 1; count <= CALLS; count++) open("Observe", { name: Buffer.from("election") });
  await hasValues(CALLS);
  expect(uncountedBytes() - before).toBeLessThan(NOISE_BYTES);
  await run(["ETCD.PUT", "election/1", VALUE]);
  await hasValues(2 * CALLS);
  expect(uncountedBytes() - before).toBeLessThan(NOISE_BYTES);
});

it("the events of a large revision count while an observer collects them", async () => {
  const { hasValues, memory, metric, open, run } = await openMeasured();
  open("Observe", { name: Buffer.from("election") });
  await waitUntil(async () => (await metric("watchers")) === 1);
  const update = vi.spyOn(memory, "update");
  await run(["ETCD.TXN", ...[1, 2, 3, 4, 5].flatMap((at) => ["THEN", "3", "PUT", `election/${at}`, VALUE])]);
  await hasValues(1);
  expect(Math.max(...update.mock.calls.map(([, bytes]) => bytes))).toBeGreaterThan(5 * VALUE.length);
  await waitUntil(() => memory.bytes < VALUE.length);
});

// The store of this replica shares the value with the reply, so the size of the heap would not show the difference.
it("a contender for a lock does not keep the value that its key had before", async () => {
  const { metric, open, replica, run } = await openMeasured();
  for (const command of ["ETCD.PUT lock/0 holder", "ETCD.GRANT 1000 ID 1", "ETCD.PUT lock/1 before"])
    await run(command);
  const submit = replica.submit.bind(replica);
  let previous: WeakRef<object> | undefined;
  replica.submit = (submission, answer) =>
    submit(submission, (outcome) => {
      if (outcome.kind === "reply") previous ??= new WeakRef(itemsIn(outcome.reply)[1]!);
      answer(outcome);
    });
  open("Lock", { name: Buffer.from("lock"), lease: 1 });
  await waitUntil(async () => (await metric("watchers")) === 1);
  // The test replica remembers each request with its reply.
  (replica.submissions as unknown[]).length = 0;
  await setImmediate();
  // This collects the garbage.
  usedBytes();
  expect(previous!.deref()).toBeUndefined();
});

it("streamed ranges keep only encoded bytes while their client does not read", async () => {
  const { memory, open, run, uncountedBytes } = await openMeasured({ settings: { initialWindowSize: 0 } });
  for (let at = 0; at < 4; at++) await run(["ETCD.PUT", `k${at}`, VALUE]);
  const before = uncountedBytes();
  for (let count = 1; count <= CALLS; count++) open("RangeStream", { key: Buffer.of(0), rangeEnd: Buffer.of(0) });
  await waitUntil(() => memory.bytes > CALLS * 2 * VALUE.length);
  expect(uncountedBytes() - before).toBeLessThan(NOISE_BYTES);
});

it.each(["Range", "RangeStream"])("the page of a %s counts while the call counts the further keys", async (method) => {
  const { open, replica, run, uncountedBytes } = await openMeasured();
  await run(["ETCD.PUT", "a", VALUE]);
  await Promise.all(putsOf("k", 2000).map(run));
  const waiting: Iterator<undefined, void>[] = [];
  // A spy would keep the tasks with their replies.
  replica.connections.work.add = (task) => void waiting.push(task);
  const before = uncountedBytes();
  const page = { key: Buffer.of(0), rangeEnd: Buffer.of(0), limit: 1, serializable: true };
  for (let count = 1; count <= CALLS; count++) open(method, page);
  await waitUntil(() => waiting.length === CALLS);
  for (const task of waiting.splice(0)) task.next();
  await waitUntil(() => waiting.length === CALLS);
  expect(uncountedBytes() - before).toBeLessThan(NOISE_BYTES);
});
