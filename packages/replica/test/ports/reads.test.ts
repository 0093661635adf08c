import type { Read } from "@quorate/engine";
import { byteString, bytesOf, OK } from "@quorate/machine";
import { Driver } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { Reads, type ReadsOptions } from "../../src/ports/reads.ts";

/** Creates `Reads` on a fake engine, which adds each read to `queue`, so that the test decides when its barrier ends. */
function readsOn(queue: Read[], options: object): Reads {
  return new Reads({
    runtime: { read: (read: Read) => queue.push(read), time: 0 },
    clock: { monotonic: () => 0 },
    gate: { acceptedCount: 0 },
    observer: { read() {} },
    reports: { check() {} },
    refusal: () => ({ kind: "refused" }),
    ...options,
  } as unknown as ReadsOptions);
}

it("a stale read is answered when the log has passed an expiry in a commit that is not applied yet", () => {
  const driver = new Driver({ time: 1000 });
  driver.run("SET", "a", "1", "PX", "100");
  const reports = { check: () => undefined };
  const clock = { monotonic: () => 0 };
  const runtime = { logTime: 2000 };
  const reads = new Reads({ machine: driver.machine, clock, reports, runtime } as unknown as ReadsOptions);
  expect(reads.stale(["GET", "a"].map(bytesOf), "")).toMatchObject({ reply: { value: "1" } });
});

it("the later reads of a connection wait for one that has found a deadline", () => {
  const driver = new Driver({ time: 1000 });
  driver.run("SET", "a", "1", "PX", "100");
  const queue: Read[] = [];
  const answered: string[] = [];
  const reads = readsOn(queue, {
    machine: driver.machine,
    runtime: { read: (read: Read) => queue.push(read), time: 2000, advanceTime() {} },
  });
  const origin = { isClosed: false };
  for (const key of ["a", "b"]) reads.add(["GET", key].map(bytesOf), () => answered.push(key), "", origin);
  reads.add(["GET", "c"].map(bytesOf), () => answered.push("c"), "", { isClosed: false });
  for (const read of queue.splice(0)) read.ready();
  driver.time = 2000;
  driver.run("SET", "d", "1");
  reads.applied();
  for (const read of queue.splice(0)) read.ready();
  expect(answered).toEqual(["c", "a", "b"]);
});

it("the reads of a connection run in their order and after their own barriers, however the barriers end", async () => {
  const sent = fc.record({ connection: fc.nat(2), fails: fc.nat(9).map((n) => n === 0), isSlow: fc.boolean() });
  await fc.assert(
    fc.property(fc.array(sent, { maxLength: 20 }), fc.iterator(fc.nat(), { minLength: Infinity }), (all, choices) => {
      const queue: Read[] = [];
      const passed = new Set<Read>();
      const answered: number[][] = [[], [], []];
      let now = 0;
      const query = ([at]: readonly Uint8Array[]) => {
        expect(passed).toContain(barriers[at![0]!]);
        if (all[at![0]!]!.isSlow) now += 15;
        return { reply: OK };
      };
      const reads = readsOn(queue, { machine: { query }, clock: { monotonic: () => now } });
      const origins = answered.map(() => ({ isClosed: false }));
      for (const [at, { connection }] of all.entries()) {
        const answer = ({ kind }: { kind: string }) => kind === "reply" && answered[connection]!.push(at);
        reads.add([Uint8Array.of(at)], answer, "", origins[connection]);
      }
      const barriers = [...queue];
      while (queue.length > 0) {
        const [read] = queue.splice(choices.next().value! % queue.length, 1);
        if (all[barriers.indexOf(read!)]?.fails) read!.fail();
        else {
          passed.add(read!);
          read!.ready();
        }
      }
      expect(reads.size).toBe(0);
      for (const own of answered) expect(own).toEqual(own.toSorted((a, b) => a - b));
      if (!all.some(({ fails }) => fails)) expect(answered.flat()).toHaveLength(all.length);
    }),
  );
});

it("another user reads after a few large replies, even if their queries take no time", () => {
  const queue: Read[] = [];
  const answered: string[] = [];
  const reply = { kind: "bulk", value: "x".repeat(2 ** 20) };
  const reads = readsOn(queue, { machine: { query: () => ({ reply }) } });
  for (const user of [...Array(100).fill("eve"), "ann"])
    reads.add([], () => answered.push(user), user, { isClosed: false });
  for (const read of queue) read.ready();
  expect(answered.indexOf("ann")).toBeLessThan(10);
  expect(answered).toHaveLength(101);
});

it.each([
  { readMs: 200, backlog: 0, pauseMs: 4 },
  { readMs: 200, backlog: 50, pauseMs: 51 },
  { readMs: 200, backlog: Infinity, pauseMs: 200 },
  { readMs: 3000, backlog: Infinity, pauseMs: 250 },
])("reads of $readMs ms pause for $pauseMs ms if $backlog new connections wait", ({ backlog, pauseMs, readMs }) => {
  const queue: Read[] = [];
  const starts: number[] = [];
  const gate = { acceptedCount: 0 };
  let now = 0;
  const query = () => {
    starts.push(now);
    now += readMs;
    return { reply: OK };
  };
  const reads = readsOn(queue, { machine: { query }, clock: { monotonic: () => now }, gate });
  for (let at = 0; at < 2; at++) reads.add([], () => {}, "eve", { isClosed: false });
  for (; queue.length > 0; now++) {
    for (const read of queue.splice(0)) read.ready();
    if (gate.acceptedCount < backlog) gate.acceptedCount++;
  }
  expect(starts).toEqual([0, readMs + pauseMs]);
});

describe("a connection with many slow reads", () => {
  /**
   * Sets up a replica's `Reads` on a fake engine, and queues five reads: four of one connection, and one of another. A read of a
   * key that begins with `slow` takes a second of simulated time. The reads wait until the test calls the returned `release`,
   * which lets them run one at a time, in order.
   */
  function start() {
    const queue: Read[] = [];
    const ran: string[] = [];
    const answers: string[] = [];
    let now = 0;
    const query = ([key]: readonly Uint8Array[]) => {
      ran.push(byteString(key!));
      if (ran.at(-1)!.startsWith("slow")) now += 1000;
      return { reply: OK };
    };
    const reads = readsOn(queue, { machine: { query }, clock: { monotonic: () => now } });
    const origin = { isClosed: false };
    const add = (key: string, from = origin): void =>
      reads.add([bytesOf(key)], ({ kind }) => answers.push(kind), "", from);
    for (const key of ["slow1", "slow2", "fast3", "slow4"]) add(key);
    add("other", { isClosed: false });
    const release = (count: number): void => {
      for (let at = 0; at < count; at++) queue.shift()?.ready();
    };
    return { answers, origin, queue, ran, reads, release };
  }

  it("lets another connection read after the first of them, and keeps their order", () => {
    const { ran, reads, release } = start();
    release(100);
    expect([ran, reads.size]).toEqual([["slow1", "other", "slow2", "fast3", "slow4"], 0]);
  });

  it("lets another user read before the other connections of its own user", () => {
    const { ran, reads, release } = start();
    reads.add([bytesOf("ann")], () => {}, "ann", { isClosed: false });
    release(100);
    expect([ran.slice(0, 3), reads.size]).toEqual([["slow1", "ann", "other"], 0]);
  });

  it("runs no more of them after it has closed", () => {
    const { origin, ran, reads, release } = start();
    release(2);
    origin.isClosed = true;
    release(100);
    expect([ran, reads.size]).toEqual([["slow1", "other"], 0]);
  });

  it("gets an answer to each of them if the engine fails its reads", () => {
    const { answers, queue, release } = start();
    release(3);
    for (const read of queue) read.fail();
    expect(answers).toEqual(["reply", "refused", "refused", "refused", "refused"]);
  });
});
