import { RespClient, waitUntil } from "@quorate/test-kit";
import { startCluster } from "@quorate/test-kit/cluster";
import { expect, it } from "vitest";
import { RedisServer, redisVersion } from "../../../../services/redis/test/module/compare/redis-server.ts";
import { run, start } from "../cli/run.ts";

const startOne = async (): Promise<number> =>
  (await startCluster({ replicas: 1, durability: "memory", redis: {} })).redisPort(0);

it.each(redisVersion() === undefined ? ["a cluster"] : ["a cluster", "Redis"])(
  "a connector to %s resumes, is fenced, and reports refused entries and gaps",
  async (kind) => {
    const ports = [await startOne(), kind === "Redis" ? (await RedisServer.start()).port : await startOne()];
    const [source, target] = [await RespClient.connect(ports[0]!), await RespClient.connect(ports[1]!)];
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
