import { freePorts, RespClient, waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { expect, it } from "vitest";
import { RedisServer, redisVersion } from "../../../../services/redis/test/module/compare/redis-server.ts";
import { EXIT } from "../../src/cli/base/exit-code.ts";
import { run, start } from "../cli/run.ts";

const startOne = async (): Promise<number> =>
  (await startCluster({ replicas: 1, durability: "memory", redis: {} })).redisPort(0);

it.each(redisVersion() === undefined ? ["a cluster"] : ["a cluster", "Redis"])(
  "a connector to %s resumes, is fenced, and reports refused entries and gaps",
  async (kind) => {
    const ports = [await startOne(), kind === "Redis" ? (await RedisServer.start()).port : await startOne()];
    const source = await RespClient.connect(ports[0]!);
    const target = await RespClient.connect(ports[1]!);
    const [from, to] = ports.map((port) => `redis://127.0.0.1:1,127.0.0.1:${port}`) as [string, string];
    const send = async (...lines: string[]) => {
      for (const line of lines) await source.run(...line.split(" "));
    };
    const argv = ["forward", `${from}/feed/f`, to];
    await send("RPUSH a:list 1", "FEED.CREATE f PREFIX a:", "XADD s * n 1", "XADD s * n 2");
    await target.run("SET", "a:old", "x");
    expect((await run(...argv)).stderr).toContain("--replace deletes them");
    const first = start([...argv, "--replace"]);
    await waitUntil(async () => (await target.run("LLEN", "a:list")) === ":1");
    expect((await run(...argv, "--catch-up")).code).toBe(0);
    expect([await first.code, first.output.stderr]).toEqual([1, expect.stringContaining("has taken over")]);

    await target.run("SET", "a:set", "x");
    await send("RPUSH a:list 2", "SADD a:set x", "RPUSH a:list 3");
    const [, id = ""] = /WRONGTYPE.*--skip (\S+)/.exec((await run(...argv)).stderr) ?? [];
    expect((await run(...argv, "--catch-up", "--skip", id)).code).toBe(0);
    expect(await target.run("LRANGE", "a:list", "0", "-1")).toBe('["1" "2" "3"]');

    await send("RPUSH a:list 4", "XTRIM quorate:feed:f MAXLEN 0");
    expect((await run(...argv)).stderr).toContain("gap: entries 7 to 7");
    await send("FEED.RESTART f");
    expect((await run(...argv, "--catch-up")).code).toBe(0);
    target.send(["LLEN", "a:list"], ["TYPE", "a:set"], ["EXISTS", "a:old"]);
    expect(await target.replies(3)).toEqual([":4", "set", ":0"]);

    const streams = ["forward", `${from}/stream/s`, `${to}/stream/t`, "--catch-up", "--trim"];
    expect((await run(...streams)).stdout).toContain("forwarded 2 entries");
    expect([await source.run("XLEN", "s"), await target.run("XLEN", "t")]).toEqual([":0", ":2"]);
    await send("XADD s * n 3", "XADD s MAXLEN 1 * n 4");
    expect((await run(...streams)).stderr).toContain("gap: 1 entries");
    expect((await run("forward", `${from}/feed/f`, to.replace("//", "//ann:wrong@"))).code).toBe(6);
    expect((await run("forward", `${from}/feed/f`, "redis://127.0.0.1:1", "--retry-for", "0")).code).toBe(4);
  },
  60_000,
);

it("a connector that is stopped while a server is unreachable does not report that it has caught up", async () => {
  const connector = start(["forward", "redis://[::1]:1/stream/s", "redis://127.0.0.1:1/stream/t"]);
  await waitUntil(() => connector.output.stderr.includes("cannot connect to [::1]:1"));
  connector.signal("SIGTERM");
  expect([await connector.code, connector.output.stdout]).toEqual([
    0,
    "forwarded 0 entries (0.0 MiB), not connected\n",
  ]);
});

/** Starts a source cluster and a target cluster. The source has the feed `f` for the prefix `a:`. */
async function startPair(options = "") {
  const ports = [await startOne(), await startOne()];
  const source = await RespClient.connect(ports[0]!);
  const target = await RespClient.connect(ports[1]!);
  await source.run(...`FEED.CREATE f PREFIX a: ${options}`.trim().split(" "));
  const argv = ["forward", `redis://127.0.0.1:${ports[0]}/feed/f`, `redis://127.0.0.1:${ports[1]}`];
  return { argv, source, target };
}

/** Fetches the metrics at this URL, and returns their values keyed by name, without labels and without the prefix `quorate_`. */
async function metricsAt(url: string): Promise<Readonly<Record<string, number>>> {
  const text = await (await fetch(`${url}/metrics`)).text();
  return Object.fromEntries(
    [...text.matchAll(/^quorate_(\w+)\S* (\S+)$/gm)].map(([, name, value]) => [name, Number(value)]),
  );
}

it("a connector splits a transaction that exceeds the target's limits, passes a gap, and counts both", async () => {
  const { argv, source, target } = await startPair();
  const [port] = await freePorts(1);
  const address = `127.0.0.1:${port}`;
  const options = ["--accept-gaps", "--metrics"];
  await target.run("SETTING.SET", "step-limit", "20000");
  await run(...argv, "--catch-up");
  await source.run("SET", "a:lost", "x");
  await source.run("XTRIM", "quorate:feed:f", "MAXLEN", "0");
  await source.run("MSET", ...Array.from({ length: 1000 }, (_, at) => [`a:${at}`, "x"]).flat());
  const connector = start([...argv, ...options, address]);
  await waitUntil(async () => (await target.run("DBSIZE")) === ":1001");
  await waitUntil(async () => (await metricsAt(`http://${address}`))["forward_entries_total"] === 1000);
  const metrics = await metricsAt(`http://${address}`);
  expect(metrics).toMatchObject({ forward_gaps_total: 1, forward_connected: 1, forward_lag_entries: 0 });
  expect(metrics["forward_splits_total"]).toBeGreaterThan(0);
  expect((await fetch(`http://${address}/`)).status).toBe(404);
  expect((await run(...argv, ...options, address)).stderr).toContain("give another address to --metrics");
  connector.signal("SIGTERM");
  expect(await connector.code).toBe(0);
  expect(connector.output.stderr).toMatch(/gap: entries 3 to 3 .*a transaction is too large for the target/s);
}, 60_000);

it("a connector writes a transaction with a deferred key at once", async () => {
  const { argv, source, target } = await startPair();
  await run(...argv, "--catch-up");
  await source.run("RPUSH", "big", ...Array<string>(3000).fill("x".repeat(1000)));
  await source.run("SETTING.SET", "step-limit", "20000");
  await source.run(..."TXN THEN 3 RENAME big a:big 3 SET a:flag 1".split(" "));
  await source.run("SETTING.SET", "step-limit", "0");
  expect(await source.run("XRANGE", "quorate:feed:f", "-", "+", "COUNT", "3")).toContain("DEFER");
  expect((await run(...argv, "--catch-up")).code).toBe(0);
  expect(await target.run("LLEN", "a:big")).toBe(":3000");
  const commits = [...(await target.run("CHANGES.READ", "1", "COUNT", "1000")).matchAll(/"a:\w+" :(\d+)/g)];
  expect(new Set(commits.map(([, index]) => index)).size).toBe(1);
}, 60_000);

it("a connector keeps back the transaction of a deferred key if the feed stops before READY", async () => {
  const { argv, source, target } = await startPair();
  const send = async (user: string, ...lines: string[]) => {
    for (const line of [`AUTH ${user} any`, ...lines]) await source.run(...line.split(" "));
  };
  const forward = () => run(...argv.with(1, argv[1]!.replace("//", "//web:any@")), "--catch-up");
  const users = ["ann", "web"].map((name) => `USER.SET ${name} PASSWORD any +@all TENANT shop`);
  await send("default", "USER.RULES default on nopass +@all ~*", "TENANT.SET shop", ...users);
  await send("ann", "SET a:big old", "SETRANGE big 1000000 x", "FEED.CREATE f PREFIX a:");
  await forward();
  // The deferred key waits for steps of the tenant.
  await send("default", "SETTING.SET step-limit 20000", "TENANT.SET shop STEPS 10");
  await send("web", "RENAME big a:big");
  await send("default", "USER.SET ann OFF", "TENANT.SET shop STEPS 0", "SETTING.SET step-limit 0");
  await send("web", "SET a:flag 1");
  expect(await source.run("XRANGE", "quorate:feed:f", "-", "+")).toMatch(/DEFER.*STOP/);
  expect((await forward()).stderr).toContain("has stopped");
  expect(await target.run("GET", "a:big")).toBe('"old"');
  await send("web", "FEED.RESTART f");
  expect((await forward()).code).toBe(0);
  expect(await target.run("STRLEN", "a:big")).toBe(":1000001");
}, 60_000);

it("the copy of a feed with NOTTL has no expiry, and loses a key with the source", async () => {
  const { argv, source, target } = await startPair("NOTTL");
  for (const line of ["SET a:1 x EX 1000", "HSET a:2 f x", "EXPIRE a:2 1000", "HEXPIRE a:2 1000 FIELDS 1 f"])
    await source.run(...line.split(" "));
  await run(...argv, "--catch-up");
  target.send(["TTL", "a:1"], ["TTL", "a:2"], ["HTTL", "a:2", "FIELDS", "1", "f"]);
  expect(await target.replies(3)).toEqual([":-1", ":-1", "[:-1]"]);
  await source.run("PEXPIRE", "a:1", "1");
  await waitUntil(async () => (await source.run("EXISTS", "a:1")) === ":0");
  await run(...argv, "--catch-up");
  expect(await target.run("EXISTS", "a:1", "a:2")).toBe(":1");
}, 60_000);

it("a connector to Kafka says how to install kafkajs", async () => {
  const { argv } = await startPair();
  const { code, stderr } = await run(...argv.with(2, "kafka://127.0.0.1:1/topic"));
  expect([code, stderr]).toEqual([
    EXIT.configuration,
    expect.stringContaining("npm install --prefix DIRECTORY kafkajs"),
  ]);
});
