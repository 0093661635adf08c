// Observers in this process, with real disks and servers. `npm run test:long` has 50 of them.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "@quorate/client";
import type { MembersReport } from "@quorate/client/api";
import type { Transport } from "@quorate/replica";
import { call } from "@quorate/server";
import { atEnd, freeOffset, RespClient, scaled, temporaryDirectory, waitUntil } from "@quorate/test-kit";
import { type Cluster, startCluster } from "@quorate/test-kit/cluster";
import { describe, expect, it } from "vitest";
import { consoleExamples, outputPattern } from "../cli/console-examples.ts";
import { type Run, run, start } from "../cli/run.ts";

const [FEEDERS, FED] = scaled({ small: [2, 2], all: [2, 2], long: [5, 45] });

function staleValue(cluster: Cluster, index: number, key: string): string | undefined {
  const outcome = cluster.replica(index).readStale([Buffer.from("GET"), Buffer.from(key)]);
  return outcome.kind === "reply" && outcome.reply.kind === "bulk" ? outcome.reply.value : undefined;
}

const reaches = (cluster: Cluster, indexes: readonly number[], key: string, value: string) =>
  waitUntil(
    () => indexes.every((index) => staleValue(cluster, index, key) === value),
    () => indexes.map((index) => staleValue(cluster, index, key)).join(),
  );

/** Wraps a transport so that it replaces the word "honest" by "forged" in each frame that it sends. */
function forging(transport: Transport): Transport {
  return {
    send(to, channel, frame) {
      const text = Buffer.from(frame).toString("latin1");
      transport.send(to, channel, Buffer.from(text.replace("honest", "forged"), "latin1"));
    },
    flush: () => transport.flush(),
    setPeers: (roster) => transport.setPeers(roster),
    open: (events) => transport.open(events),
    close: () => transport.close(),
  };
}

describe("observers", () => {
  it(`follow a cluster in two tiers, ${FEEDERS! + FED!} of them, and one refuses a forged commit`, async () => {
    const refused = new Set<unknown>();
    const warn = ({ event, peer }: { event?: string; peer?: string }) =>
      void (event === "follower-refused" && refused.add(peer));
    const log = { debug() {}, info() {}, warn, error() {} };
    const cluster = await startCluster({
      logger: log,
      wrapTransport: (transport, index) => (index === 3 ? forging(transport) : transport),
    });
    const feeders: number[] = [];
    const fed: number[] = [];
    while (feeders.length < FEEDERS!) feeders.push(await cluster.addObserver());
    // Only the first one depends on the feeder that forges.
    while (fed.length < FED!)
      fed.push(await cluster.addObserver([feeders[fed.length && 1 + (fed.length % (FEEDERS! - 1))]!]));
    const all = [...feeders, ...fed];
    const linked = () =>
      cluster
        .replica(0)
        .status()
        .observers.map(({ name }) => name);
    await waitUntil(
      () => linked().length === FEEDERS,
      () => linked().join(),
    );

    await Promise.all(
      all.map(async (index) => {
        for (let count = 0; count < 20; count++) await call(cluster.replica(index), "INCR", "n");
      }),
    );
    await reaches(cluster, all, "n", String(20 * all.length));
    expect([...refused]).toEqual([]);

    const seen = new Set<string | undefined>();
    cluster.replica(fed[0]!).onCommit(() => seen.add(staleValue(cluster, fed[0]!, "word")));
    await call(cluster.replica(0), "SET", "word", "honest");
    await reaches(cluster, all, "word", "honest");
    expect([[...refused], seen.has("forged")]).toEqual([["r4"], false]);

    await cluster.replace(0);
    await call(cluster.replica(fed.at(-1)!), "SET", "word", "later");
    await reaches(cluster, all, "word", "later");
  });

  it("report the change of a key that the script of a tracking client has read", async () => {
    const cluster = await startCluster({ replicas: 1, redis: {} });
    const cache = await RespClient.connect(cluster.redisPort(await cluster.addObserver()));
    await cache.run("HELLO", "3");
    await cache.run("CLIENT", "TRACKING", "ON");
    await cache.run("EVAL", "return redis.call('GET', KEYS[1])", "1", "k");
    await cache.run("GET", "last");
    await call(cluster.replica(0), "MSET", "k", "1", "last", "1");
    expect(await cache.reply()).toBe('>["invalidate" ["k"]]');
  });

  it("serve Redis and HTTP clients, and stale reads with their age after a restart without any link", async () => {
    const cluster = await startCluster({ redis: {}, http: {} });
    const feeder = await cluster.addObserver();
    const edge = await cluster.addObserver([feeder]);
    const [redis, waiter] = await Promise.all(
      [edge, edge].map((index) => RespClient.connect(cluster.redisPort(index))),
    );
    const client = connect(cluster.httpUrl(edge), { attemptMs: 20_000, timeoutMs: 60_000 });
    atEnd(() => client.close());
    const large = "x".repeat(3_000_000);
    await call(cluster.replica(edge), "SET", "large", large);
    expect((await client.command("GETDEL", "large")) === large).toBe(true);
    const popped = waiter!.run("BLPOP", "jobs", "0");
    await call(cluster.replica(0), "RPUSH", "jobs", "one");
    expect(await popped).toContain("one");
    await call(cluster.replica(1), "SET", "k", "v");
    expect(await redis!.run("GET", "k")).toContain("v");
    expect(await redis!.run("INCR", "k")).toMatch(/^-ERR value is not an integer/);
    expect(await redis!.run("WAIT", "2", "0")).toMatch(/^:2/);
    const report = (await (await fetch(`${cluster.httpUrl(0)}/v1/members`)).json()) as MembersReport;
    expect(report.observers).toMatchObject([
      { name: "r4", up: true },
      { name: "r5", feeders: ["r4"] },
    ]);
    expect(cluster.replica(edge).explain()).toMatchObject({ healthy: true });

    await cluster.stop(edge);
    await Promise.all([0, 1, 2, feeder].map((index) => cluster.kill(index)));
    await cluster.start(edge);
    const stale = await fetch(`${cluster.httpUrl(edge)}/v1/kv/k?stale`);
    expect([await stale.text(), Number(stale.headers.get("quorate-age-ms")) > 0]).toEqual(["v", true]);
    for (const method of ["GET", "DELETE"])
      expect((await fetch(`${cluster.httpUrl(edge)}/v1/kv/k`, { method })).status).toBe(503);
    expect(cluster.replica(edge).explain().diagnostics[0]!.what).toMatch(/was last up to date .* no link to r4/);

    // The feeder stays down.
    await Promise.all([0, 1, 2].map((index) => cluster.start(index)));
    await cluster.ready();
    expect(await client.incr("n")).toBe(1);
    // Without a replica, the client would try to close its session for a whole attempt.
    await client.close();
    await cluster.remove(edge);
  });
});

it("docs/observers.md shows the real output, with replicas that have real links", async () => {
  const directory = temporaryDirectory("observers");
  const offset = await freeOffset(4);
  const replicas = new Map<string, Run>();
  const launch = async (name: string, ...argv: readonly string[]): Promise<void> => {
    const replica = start(argv);
    replicas.set(name, replica);
    atEnd(async () => {
      replica.signal("SIGTERM");
      await replica.code;
    });
    await replica.sent("ready");
  };
  await run("init", "--members", `a=127.0.0.1:${9_001 + offset}`, "--dir", directory);
  await launch(
    "a",
    "start",
    "--config",
    join(directory, "a", "quorate.yaml"),
    "--redis-listen",
    "off",
    "--http-listen",
    `127.0.0.1:${8_001 + offset}`,
  );
  const urlOf = (place: number): string => `http://127.0.0.1:${8_000 + place + offset}`;
  let token = "";
  for (const { line, output } of consoleExamples(
    readFileSync(new URL("../../../../docs/observers.md", import.meta.url), "utf8"),
  )) {
    const [, ...words] = line.split(" ");
    if (words[0] === "join") {
      await launch(words[3]!, "join", token, "--dir", join(directory, words[3]!));
      await waitUntil(async () => (await run("status", "--url", urlOf(replicas.size))).code === 0, "the observer");
      continue;
    }
    const { stderr, stdout } = await run(...words, "--url", urlOf(1));
    expect(stdout.trim(), stderr).toMatch(outputPattern(output));
    token = stdout.trim().split("\n").at(-1)!;
  }
  expect(await replicas.get("paris")!.code).toBe(0);
  await waitUntil(async () => (await run("call", "--url", urlOf(3), "SET", "k", "v")).code === 0, "a write");
  expect((await run("status", "--url", urlOf(3))).stdout).toMatch(/observer +last up to date/);
  expect(await (await fetch(`${urlOf(3)}/metrics`)).text()).toMatch(/^quorate_observer_age_seconds \d/m);
});
