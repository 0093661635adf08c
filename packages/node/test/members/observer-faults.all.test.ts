// Observers with large replies, members that stop or lack space, and lost or differing data.
import { rmSync } from "node:fs";
import { defineModule } from "@quorate/machine";
import { nodeFiles } from "@quorate/replica";
import { call, tryCall } from "@quorate/server";
import { waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { describe, expect, it } from "vitest";

const MIB = 1024 * 1024;

describe("an observer", () => {
  it("gets large replies of one commit that exceed the queue of a link, through two tiers", async () => {
    const cluster = await startCluster({ replicas: 1 });
    const edge = cluster.replica(await cluster.addObserver([await cluster.addObserver()]));
    const keys = Array.from({ length: 24 }, (_, at) => `k${at}`);
    for (const key of keys) await call(cluster.replica(0), "SETRANGE", key, MIB - 1, "x");
    const outcomes = await Promise.all(keys.map((key) => tryCall<string>(edge, ["GETDEL", key])));
    expect(outcomes.map((each) => (each.error === undefined ? each.value.length : each.kind))).toEqual(
      keys.map(() => MIB),
    );
  });

  it("returns no error, and applies each write once, while each member stops in order and one is replaced", async () => {
    const cluster = await startCluster();
    const observer = cluster.replica(await cluster.addObserver());
    const errors: string[] = [];
    let isWriting = true;
    let count = 0;
    const writers = Array.from({ length: 8 }, async () => {
      while (isWriting) {
        const outcome = await tryCall(observer, ["INCR", "n"]);
        if (outcome.kind === "committed") count++;
        else errors.push(outcome.error.message);
      }
    });
    for (const member of [0, 1, 2]) {
      await cluster.stop(member);
      await cluster.start(member);
      await cluster.ready();
    }
    await cluster.replace(0);
    isWriting = false;
    await Promise.all(writers);
    expect([errors, await call(observer, "GET", "n")]).toEqual([[], String(count)]);
  });

  it("cannot add data through a member whose disk is nearly full", async () => {
    let isFull = false;
    const freeBytes = (directory: string) => (isFull && directory.includes("r1") ? 200 * MIB : 8192 * MIB);
    const cluster = await startCluster({ replicas: 1, files: { ...nodeFiles, freeBytes } });
    const observer = cluster.replica(await cluster.addObserver());
    await call(observer, "SET", "k", "v");
    isFull = true;
    await cluster.replica(0).alive();
    expect([cluster.replica(0).pressure, observer.pressure]).toEqual(["soft", "none"]);
    for (const value of ["v", "v".repeat(MIB)])
      await expect(call(observer, "SET", "more", value)).rejects.toMatchObject({ code: "OOM", outcome: "rejected" });
    expect(await call(observer, "DEL", "k", "more")).toBe(1);
  });

  it("stops when its state differs from that of the members, stays stopped, and can be rebuilt", async () => {
    let aheadMs = 0;
    const clock = { monotonic: () => performance.now(), wall: () => Date.now() + aheadMs };
    let value = "v";
    const modules = [defineModule({ name: "local", commands: { write: (state) => void state.set("k", value) } })];
    const cluster = await startCluster({ replicas: 1, clock, modules });
    const member = cluster.replica(0);
    const index = await cluster.addObserver();
    await cluster.stop(index);
    await call(member, "SET", "k", "v");
    await call(member, "LOCAL.WRITE");
    value = "other";
    const { stopped } = await cluster.start(index);
    let failure: Error | undefined;
    void stopped.then((end) => (failure = end.failure));
    await waitUntil(async () => {
      aheadMs += 500;
      await call(member, "INCR", "n");
      return failure !== undefined;
    }, "the observer to stop");
    expect(failure!.message).toMatch(/the state differs from that of r1 .* --rebuild/);
    await cluster.stop(index);
    await expect(cluster.start(index)).rejects.toThrow(/the state differs/);
    await cluster.start(index, { rebuild: true });
    await cluster.ready();
    expect(await call(cluster.replica(index), "GET", "k")).toBe("v");
  });

  it("copies the data again after both tiers have lost their disks and the members have changed", async () => {
    const cluster = await startCluster();
    const feeder = await cluster.addObserver();
    const both = [feeder, await cluster.addObserver([feeder])];
    await Promise.all(both.map((index) => cluster.kill(index)));
    await cluster.replace(0);
    await call(cluster.replica(1), "SET", "k", "v");
    for (const index of both) {
      rmSync(cluster.directoryOf(index), { recursive: true });
      await cluster.start(index);
    }
    await cluster.ready();
    for (const index of both) expect(await call(cluster.replica(index), "GET", "k")).toBe("v");
  });
});
