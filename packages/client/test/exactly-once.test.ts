// Writes during failures: the cluster applies each write at most once, and the reported outcome is correct.
import { pause, scaled } from "@quorate/test-kit";
import { afterEach, describe, expect, it } from "vitest";
import { cmd, connect, IndeterminateError, type Outcome, RejectedError } from "../src/index.ts";
import { FakeCluster, seeded } from "./fake-cluster.ts";

let cluster: FakeCluster;
afterEach(() => cluster.stop());

const TIMEOUTS = { timeoutMs: 4_000, attemptMs: 150 };

/** Drops the next response, whichever replica sends it. */
function dropNextResponse(): void {
  let drops = 1;
  for (const replica of cluster.replicas) replica.dropsResponse = () => drops-- > 0;
}

describe("a write", () => {
  it("succeeds when two of three replicas are down", async () => {
    cluster = await FakeCluster.start(3);
    await cluster.replicas[0]!.stop();
    await cluster.replicas[1]!.stop();
    const client = connect(cluster.urls, TIMEOUTS);
    expect(await client.incr("n")).toBe(1);
    expect(await client.get("n")).toBe("1");
  });

  it("is applied once and returns the stored reply when its response is lost", async () => {
    cluster = await FakeCluster.start(2);
    const client = connect(cluster.urls, TIMEOUTS);
    await client.incr("n");
    dropNextResponse();
    expect(await client.incr("n")).toBe(2);
    expect(cluster.countApplied("INCR", "n")).toBeGreaterThan(2);
    expect(await client.get("n")).toBe("2");
  });

  it("continues at another replica when one does not respond", async () => {
    cluster = await FakeCluster.start(2);
    const client = connect(cluster.urls, TIMEOUTS);
    await client.incr("n");
    cluster.replicas[0]!.hangs = true;
    expect(await client.incr("n")).toBe(2);
    cluster.replicas[0]!.hangs = false;
    cluster.replicas[1]!.hangs = true;
    expect(await client.incr("n")).toBe(3);
  });

  it("waits for a quorum, and for a replica that restarts", async () => {
    cluster = await FakeCluster.start(1);
    const replica = cluster.replicas[0]!;
    const client = connect(cluster.urls, TIMEOUTS);
    replica.isolated = true;
    setTimeout(() => (replica.isolated = false), 200);
    expect(await client.incr("n")).toBe(1);
    await replica.stop();
    setTimeout(() => void replica.start(), 200);
    expect(await client.incr("n")).toBe(2);
  });

  it.each([0, 1])(
    "is repeated after growing pauses while all replicas refuse it (byzantine: %i)",
    async (byzantine) => {
      cluster = await FakeCluster.start(3);
      for (const replica of cluster.replicas) replica.isolated = true;
      const client = connect(cluster.urls, { timeoutMs: 2_000, attemptMs: 150, byzantine });
      const [first] = await client.tryPipeline([cmd.incr("n"), cmd.incr("n")]);
      expect(first.kind).toBe("rejected");
      // With pauses of 50 ms there would be more than 100.
      const requests = cluster.replicas.reduce((sum, { requestCount }) => sum + requestCount, 0);
      expect(requests).toBeLessThan(50);
    },
  );

  it("is rejected when no replica can have received it", async () => {
    cluster = await FakeCluster.start(2);
    const client = connect(cluster.urls, { timeoutMs: 300, attemptMs: 100 });
    for (const replica of cluster.replicas) replica.isolated = true;
    await expect(client.incr("n")).rejects.toThrow(RejectedError);
    await expect(client.incr("n")).rejects.toMatchObject({ code: "NOQUORUM" });
    for (const replica of cluster.replicas) await replica.stop();
    await expect(client.incr("n")).rejects.toMatchObject({ code: "UNAVAILABLE" });
    expect(cluster.countApplied("INCR", "n")).toBe(0);
  });

  it("is indeterminate when a replica may have received it, and resolves to its outcome", async () => {
    cluster = await FakeCluster.start(1);
    const replica = cluster.replicas[0]!;
    const client = connect(cluster.urls, { timeoutMs: 300, attemptMs: 100 });
    for (const isApplied of [true, false]) {
      const before = await client.incr("n");
      replica.dropsResponse = () => isApplied;
      replica.dropsRequest = () => !isApplied;
      const error: unknown = await client.incr("n").catch((thrown: unknown) => thrown);
      expect(error).toBeInstanceOf(IndeterminateError);
      replica.dropsResponse = () => false;
      replica.dropsRequest = () => false;
      const outcome = await (error as IndeterminateError).resolve();
      if (isApplied) expect(outcome).toMatchObject({ kind: "committed", value: before + 1 });
      else expect(outcome).toMatchObject({ kind: "rejected", error: { code: "REJECTED" } });
      // The outcome is final.
      expect(await (error as IndeterminateError).resolve()).toMatchObject({ kind: outcome.kind });
    }
    expect(await client.incr("n")).toBe(4);
  });

  it("with `certain` is resolved by the client", async () => {
    cluster = await FakeCluster.start(1);
    const replica = cluster.replicas[0]!;
    const client = connect(cluster.urls, { timeoutMs: 300, attemptMs: 200 });
    await client.incr("n");
    replica.dropsRequest = (path) => !path.startsWith("/v1/ops/");
    const outcome = await client.with({ certain: true }).try(cmd.incr("n"));
    expect(outcome).toMatchObject({ kind: "rejected" });
    replica.dropsRequest = () => false;
    expect(await client.get("n")).toBe("1");
  });

  it("that fails in the state machine is rejected with its code, even when a response was lost", async () => {
    cluster = await FakeCluster.start(2);
    const client = connect(cluster.urls, TIMEOUTS);
    await client.set("s", "text");
    await expect(client.incr("s")).rejects.toMatchObject({ name: "RejectedError", code: "ERR" });
    await expect(client.lpush("s", "x")).rejects.toMatchObject({ code: "WRONGTYPE" });
    dropNextResponse();
    await expect(client.lpush("s", "x")).rejects.toMatchObject({ code: "WRONGTYPE" });
    await expect(client.command("NOSUCH", "x")).rejects.toThrow("unknown command");
  });

  it("uses a new session when the old one has ended, and is indeterminate if it was already sent", async () => {
    cluster = await FakeCluster.start(2, { sessionTimeoutMs: 1000 });
    const client = connect(cluster.urls, { ...TIMEOUTS, sessionMs: 60_000 });
    await client.incr("n");
    cluster.state.clockOffsetMs += 120_000;
    expect(await client.incr("n")).toBe(2);
    expect(cluster.countApplied("SESSION.OPEN", "TIMEOUT", "60000")).toBe(2);
    // The response is lost, and the session ends before the client sends the write again.
    let drops = 1;
    for (const replica of cluster.replicas) {
      replica.dropsResponse = () => {
        if (drops-- <= 0) return false;
        cluster.state.clockOffsetMs += 120_000;
        return true;
      };
    }
    const error: unknown = await client.incr("n").catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(IndeterminateError);
    expect((error as Error).message).toContain("session has ended");
    expect(await (error as IndeterminateError).resolve()).toMatchObject({ kind: "indeterminate" });
    expect(await client.get("n")).toBe("3");
  });

  it("is indeterminate when its signal is aborted after it was sent, and rejected when before", async () => {
    cluster = await FakeCluster.start(1);
    const client = connect(cluster.urls, TIMEOUTS);
    await client.incr("n");
    cluster.replicas[0]!.hangs = true;
    const stop = new AbortController();
    setTimeout(() => stop.abort(), 50);
    await expect(client.with({ signal: stop.signal }).incr("n")).rejects.toThrow(IndeterminateError);
    await expect(client.with({ signal: stop.signal }).incr("n")).rejects.toThrow(RejectedError);
  });
});

describe("concurrent writes during crashes and lost messages", () => {
  const { seeds, writesPerWorker } = scaled({
    small: { seeds: [1], writesPerWorker: 5 },
    all: { seeds: [1, 2], writesPerWorker: 25 },
    long: { seeds: [1, 2, 3, 4], writesPerWorker: 25 },
  });
  const WORKERS = 8;
  const RESOLVES_MAX = 20;

  it.each(seeds)("are applied exactly once, or indeterminate and resolved (seed %i)", async (seed) => {
    cluster = await FakeCluster.start(3);
    const random = seeded(seed);
    const client = connect(cluster.urls, { timeoutMs: 1_500, attemptMs: 60 });
    for (const replica of cluster.replicas) {
      replica.dropsRequest = () => random() < 0.15;
      replica.dropsResponse = () => random() < 0.25;
    }
    let isRunning = true;
    const faults = (async () => {
      while (isRunning) {
        const crashed = cluster.replicas[Math.floor(random() * 3)]!;
        await crashed.stop();
        await pause(20 + random() * 80);
        await crashed.start();
        const hanging = cluster.replicas[Math.floor(random() * 3)]!;
        hanging.hangs = true;
        await pause(random() * 100);
        hanging.hangs = false;
      }
    })();
    const outcomes: Outcome<number>[] = [];
    const worker = async (): Promise<void> => {
      for (let at = 0; at < writesPerWorker; at++) outcomes.push(await client.try(cmd.incr("n")));
    };
    await Promise.all(Array.from({ length: WORKERS }, worker));
    isRunning = false;
    await faults;
    for (const replica of cluster.replicas) {
      replica.dropsRequest = () => false;
      replica.dropsResponse = () => false;
    }
    const values: number[] = [];
    let indeterminate = 0;
    for (const outcome of outcomes) {
      let final: Outcome<unknown> = outcome;
      if (outcome.kind === "indeterminate") {
        indeterminate++;
        // On a busy machine, one attempt may take longer than the client's timeouts.
        for (let tries = 0; final.kind === "indeterminate" && tries < RESOLVES_MAX; tries++)
          final = await outcome.error.resolve();
      }
      expect(final.kind).not.toBe("indeterminate");
      if (final.kind === "committed") values.push(final.value as number);
    }
    // The values 1 to n, each once: no write was lost or applied twice.
    expect(values.toSorted((a, b) => a - b)).toEqual(values.map((_, at) => at + 1));
    expect(await client.get("n")).toBe(String(values.length));
    expect(values.length + indeterminate).toBeGreaterThan((WORKERS * writesPerWorker) / 2);
  });
});

describe("a pipeline", () => {
  it("returns typed replies in the order of the commands, with one request", async () => {
    cluster = await FakeCluster.start(1);
    const client = connect(cluster.urls);
    const [visits, name, set]: [number, string | null, boolean] = await client.pipeline([
      cmd.incr("visits"),
      cmd.get("name"),
      cmd.set("name", "Ada"),
    ]);
    expect([visits, name, set]).toEqual([1, null, true]);
    // The others read the status and open the session.
    expect(cluster.replicas[0]!.requestCount).toBe(3);
  });

  it("keeps its order when responses are lost: a read never returns a later write", async () => {
    cluster = await FakeCluster.start(2);
    const client = connect(cluster.urls, TIMEOUTS);
    const random = seeded(7);
    for (const replica of cluster.replicas) replica.dropsResponse = () => random() < 0.4;
    await client.set("a", "0");
    for (let at = 1; at <= scaled({ small: 10, all: 30 }); at++) {
      const [before, , after] = await client.pipeline([cmd.get("a"), cmd.set("a", at), cmd.get("a")]);
      expect([before, after]).toEqual([String(at - 1), String(at)]);
    }
  });

  it("reports the outcome of each command when one fails", async () => {
    cluster = await FakeCluster.start(1);
    const client = connect(cluster.urls);
    const commands = [cmd.set("a", "x"), cmd.incr("a"), cmd.get("a"), cmd.lpop("a")] as const;
    const outcomes = await client.tryPipeline(commands);
    expect(outcomes.map(({ kind }) => kind)).toEqual(["committed", "rejected", "committed", "rejected"]);
    await expect(client.pipeline(commands)).rejects.toMatchObject({ name: "PipelineError", outcomes: { length: 4 } });
  });

  it("is split into several requests when it is long", async () => {
    cluster = await FakeCluster.start(1);
    const client = connect(cluster.urls);
    const replies = await client.pipeline(Array.from({ length: 600 }, () => cmd.incr("n")));
    expect(replies.at(-1)).toBe(600);
  });
});
