// Locks, semaphores, elections, timers and limits against the real state machine.
import { pause, scaled } from "@quorate/test-kit";
import { afterEach, describe, expect, it } from "vitest";
import { type Client, cmd, connect, type Lease, LeaseError, RejectedError } from "../src/index.ts";
import { FakeCluster, seeded, toJson } from "./fake-cluster.ts";

let cluster: FakeCluster;
afterEach(() => cluster.stop());

const TIMEOUTS = { timeoutMs: 3_000, attemptMs: 200 };
const eventually = <T>(read: () => T) => expect.poll(read, { timeout: 10_000 });

describe("a lock", () => {
  it("is granted to waiting clients in the order of their requests", async () => {
    cluster = await FakeCluster.start(2);
    const one = connect(cluster.urls);
    const two = connect(cluster.urls);
    const three = connect(cluster.urls);
    const first = await one.lock("server");
    expect(await two.tryLock("server")).toBeUndefined();
    const order: string[] = [];
    const wait = async (client: Client, name: string): Promise<Lease> => {
      const lease = await client.lock("server");
      order.push(name);
      return lease;
    };
    const second = wait(two, "two");
    await eventually(async () => (await one.lockHolder("server"))?.waiting).toBe(1);
    const third = wait(three, "three");
    await eventually(async () => (await one.lockHolder("server"))?.waiting).toBe(2);
    expect(order).toEqual([]);
    expect(await first.release()).toBe(true);
    const held = await second;
    expect(held.token).toBeGreaterThan(first.token);
    await held.release();
    expect((await third).token).toBeGreaterThan(held.token);
    expect(order).toEqual(["two", "three"]);
  });

  it("leaves the queue when the wait times out or is aborted", async () => {
    cluster = await FakeCluster.start(1);
    const one = connect(cluster.urls);
    const two = connect(cluster.urls);
    const first = await one.lock("server");
    await expect(two.lock("server", { waitMs: 100 })).rejects.toMatchObject({ name: "LeaseError", code: "NOTGRANTED" });
    const stop = new AbortController();
    const waiting = two.lock("server", { signal: stop.signal });
    await pause(50);
    stop.abort(new Error("aborted"));
    await expect(waiting).rejects.toThrow("aborted");
    await eventually(async () => (await one.lockHolder("server"))?.waiting).toBe(0);
    await first.release();
    expect(await one.lockHolder("server")).toBeNull();
  });

  it("is extended automatically, and aborts its signal when the cluster is unreachable", async () => {
    cluster = await FakeCluster.start(1);
    const client = connect(cluster.urls, TIMEOUTS);
    const lease = await client.lock("server", { leaseMs: 2400, marginMs: 800 });
    await pause(4000);
    expect(lease.signal.aborted).toBe(false);
    expect(lease.held).toBe(true);
    await cluster.replicas[0]!.stop();
    await eventually(() => lease.signal.aborted).toBe(true);
    expect(lease.signal.reason).toBeInstanceOf(LeaseError);
    expect(lease.held).toBe(false);
    await expect(lease.extend()).rejects.toMatchObject({ code: "LOST" });
    await expect(lease.fenced.set("a", 1)).rejects.toMatchObject({ code: "LOST" });
  });

  it("rejects fenced writes of the previous holder", async () => {
    cluster = await FakeCluster.start(1);
    const one = connect(cluster.urls);
    const two = connect(cluster.urls);
    const first = await one.lock("server", { autoExtend: false });
    expect(await first.fenced.incr("n")).toBe(1);
    expect(await first.fenced.get("n")).toBe("1");
    await expect(first.fenced.lpush("n", "x")).rejects.toMatchObject({ code: "WRONGTYPE" });
    await one.del("server");
    const second = await two.lock("server");
    // The client does not know yet that the lock is lost.
    expect(first.held).toBe(true);
    await expect(first.fenced.incr("n")).rejects.toMatchObject({ name: "LeaseError", code: "LOST" });
    expect(first.signal.aborted).toBe(true);
    expect(await second.fenced.incr("n")).toBe(2);
    expect(await first.release()).toBe(false);
    expect(second.held).toBe(true);
  });

  it("stays held if a fenced script fails with FENCED for another reason", async () => {
    cluster = await FakeCluster.start(1);
    const lease = await connect(cluster.urls).lock("server", { autoExtend: false });
    for (const script of [
      "return redis.call('FENCE', 'another', 1, 'SET', 'a', 1)",
      `return redis.error_reply("FENCED token ${lease.token} does not hold 'server'")`,
    ]) {
      const failure = { name: "RejectedError", code: "FENCED" };
      await expect(lease.fenced.command("EVAL", script, 0)).rejects.toMatchObject(failure);
      expect(lease.held).toBe(true);
    }
  });

  it("is released by withLock, even when the callback throws", async () => {
    cluster = await FakeCluster.start(1);
    const client = connect(cluster.urls);
    expect(await client.withLock("server", (lease) => lease.fenced.incr("n"))).toBe(1);
    const failing = client.withLock("server", () => {
      throw new Error("failed");
    });
    await expect(failing).rejects.toThrow("failed");
    expect(await client.lockHolder("server")).toBeNull();
  });

  it("counts its remaining time from before the request was sent", async () => {
    cluster = await FakeCluster.start(1);
    const slow: typeof fetch = async (input, init) => {
      const response = await fetch(input, init);
      await pause(300);
      return response;
    };
    const client = connect(cluster.urls, { ...TIMEOUTS, attemptMs: 2_000, fetch: slow });
    const lease = await client.lock("server", { leaseMs: 5_000, marginMs: 1_000, autoExtend: false });
    expect(lease.leftMs).toBeLessThanOrEqual(3_700);
    await lease.extend(9_000);
    expect(lease.leftMs).toBeLessThanOrEqual(7_700);
    // A shorter extension does not shorten the lease.
    await lease.extend(2_000);
    expect(lease.leftMs).toBeGreaterThan(5_000);
    await lease.release();
  });

  it("must be longer than its margin", async () => {
    cluster = await FakeCluster.start(1);
    await expect(connect(cluster.urls).lock("server", { leaseMs: 400 })).rejects.toMatchObject({ code: "USAGE" });
  });

  const { seeds, locksPerWorker } = scaled({
    small: { seeds: [1], locksPerWorker: 3 },
    all: { seeds: [1, 2], locksPerWorker: 6 },
  });
  it.each(seeds)("never has two holders during failures (seed %i)", async (seed) => {
    cluster = await FakeCluster.start(3);
    const random = seeded(seed);
    for (const replica of cluster.replicas) {
      replica.dropsRequest = () => random() < 0.1;
      replica.dropsResponse = () => random() < 0.15;
    }
    const leases = new Map<number, Lease>();
    const overlaps: string[] = [];
    let holder = 0;
    // After each commit: when the state machine has a new holder, the lease of the previous one must have ended.
    cluster.state.onCommit(() => {
      const answer = cluster.state.machine.query(
        ["LOCK.HOLDER", "server"].map((it) => Buffer.from(it)),
        0,
      );
      const held = "reply" in answer ? toJson(answer.reply) : null;
      const token = (held as [[[string, number, number]], number] | null)?.[0][0][1] ?? 0;
      if (token === holder) return;
      const before = leases.get(holder);
      if (before?.held === true || before?.signal.aborted === false) overlaps.push(`${holder} and ${token}`);
      holder = token;
    });
    let granted = 0;
    const worker = async (client: Client): Promise<void> => {
      for (let at = 0; at < locksPerWorker; at++) {
        const options = { leaseMs: 700, marginMs: 200, waitMs: 4000, autoExtend: random() < 0.5 };
        const lease = await client.lock("server", options).catch((error: unknown) => error as Error);
        if (lease instanceof Error) continue;
        leases.set(lease.token, lease);
        granted++;
        // Some holders release the lock in time, others are slow and lose it.
        await pause(random() * (random() < 0.75 ? 100 : 1000));
        if (random() < 0.7) await lease.release().catch(() => {});
        else await pause(lease.leftMs > 0 && options.autoExtend ? 0 : lease.leftMs);
        if (!lease.signal.aborted) await lease.release().catch(() => {});
      }
    };
    await Promise.all(Array.from({ length: 4 }, () => worker(connect(cluster.urls, TIMEOUTS))));
    expect(overlaps).toEqual([]);
    expect(granted).toBeGreaterThan((4 * locksPerWorker) / 3);
  });

  it("can have two holders when clocks differ by more than the margin", async () => {
    cluster = await FakeCluster.start(1);
    const client = connect(cluster.urls);
    const lease = await client.lock("server", { leaseMs: 5000, marginMs: 10, autoExtend: false });
    cluster.state.clockOffsetMs += 5100;
    await connect(cluster.urls).lock("server");
    expect(lease.held).toBe(true);
  });
});

describe("a semaphore", () => {
  it("has at most as many holders as permits", async () => {
    cluster = await FakeCluster.start(1);
    const one = connect(cluster.urls);
    const two = connect(cluster.urls);
    const three = connect(cluster.urls);
    const first = await one.permit("licenses", 2);
    await two.permit("licenses", 2);
    expect(await three.tryPermit("licenses", 2)).toBeUndefined();
    const third = three.permit("licenses", 2);
    await pause(50);
    await first.release();
    expect((await third).held).toBe(true);
    expect((await one.semaphoreHolders("licenses"))?.holders).toHaveLength(2);
  });
});

describe("an election", () => {
  it("has one winner at a time, and reports each new winner to observers", async () => {
    cluster = await FakeCluster.start(2);
    const ada = connect(cluster.urls);
    const bob = connect(cluster.urls);
    const observer = connect(cluster.urls);
    const winners: (string | undefined)[] = [];
    const observing = (async () => {
      for await (const winner of observer.observe("mayor")) {
        winners.push(winner?.candidate);
        if (winners.length === 4) return;
      }
    })();
    await eventually(() => winners).toEqual([undefined]);
    const first = await ada.campaign("mayor", { owner: "ada" });
    await eventually(() => winners.at(-1)).toBe("ada");
    const second = bob.campaign("mayor", { owner: "bob" });
    await eventually(async () => (await ada.electionWinner("mayor"))?.waiting).toBe(1);
    expect(await first.release()).toBe(true);
    const office = await second;
    expect(office.token).toBeGreaterThan(first.token);
    await eventually(() => winners.at(-1)).toBe("bob");
    await office.release();
    await observing;
    expect(winners).toEqual([undefined, "ada", "bob", undefined]);
  });
});

describe("a timer", () => {
  it("runs its command at its time unless it is cancelled", async () => {
    cluster = await FakeCluster.start(1);
    const client = connect(cluster.urls);
    await client.after("tidy", 60_000, cmd.set("room", "tidy"));
    expect(await client.timer("tidy")).toBeGreaterThan(50_000);
    await client.at("party", new Date(cluster.state.now + 60_000), cmd.set("cake", "yes"));
    expect(await client.cancelTimer("party")).toBe(true);
    expect(await client.cancelTimer("party")).toBe(false);
    cluster.state.clockOffsetMs += 61_000;
    expect(await client.get("room")).toBe("tidy");
    expect(await client.get("cake")).toBeNull();
    expect(await client.timer("tidy")).toBeNull();
  });
});

describe("limits", () => {
  it("a rate limit allows the given number per window", async () => {
    cluster = await FakeCluster.start(1);
    const client = connect(cluster.urls);
    const limit = { limit: 2, windowMs: 60_000 };
    expect(await client.takeRate("login", limit)).toMatchObject({ allowed: true, left: 1, retryMs: 0 });
    expect(await client.takeRate("login", limit)).toMatchObject({ allowed: true, left: 0 });
    const refused = await client.takeRate("login", limit);
    expect(refused.allowed).toBe(false);
    expect(refused.retryMs).toBeGreaterThan(0);
  });

  it("a bounded counter stays within its bounds", async () => {
    cluster = await FakeCluster.start(1);
    const client = connect(cluster.urls);
    expect(await client.addWithin("stock", 2, { max: 5 })).toBe(2);
    expect(await client.addWithin("stock", -3, { min: 0 })).toBeNull();
    await expect(client.addWithin("stock", 0.5, {})).rejects.toThrow(RejectedError);
  });
});
