// Finds the programs that repeat a command after a lost reply, and the options that prevent the repetition. Such a program can
// apply a command twice. The test compares the results with docs/reference/redis.md.

import { readFileSync } from "node:fs";
import { byteString } from "@quorate/machine";
import { atEnd } from "@quorate/test-kit";
import { Redis } from "ioredis";
import { Redis as Redis5 } from "ioredis5";
import { describe, expect, it } from "vitest";
import { openTestServer } from "../server/open-server.ts";
import { LIBRARIES } from "./libraries.ts";
import { LossyProxy } from "./lossy-proxy.ts";
import { has, run } from "./tools.ts";

const SET = /\r\nset\r\n/i;

/**
 * Starts a replica behind a proxy that drops the reply to the first SET. The returned `applied` counts the SET commands that the
 * replica has run.
 */
async function open() {
  const { port, replica } = await openTestServer();
  const proxy = await LossyProxy.open(port, SET);
  atEnd(() => proxy.close());
  const applied = (): number =>
    replica.submissions.filter(({ words }) => byteString(words[0]!).toLowerCase() === "set").length;
  return { port: proxy.port, applied };
}

const page = readFileSync(new URL("../../../../docs/reference/redis.md", import.meta.url), "utf8");

/**
 * Returns whether, according to docs/reference/redis.md, this program sends a command again after a lost reply: "yes", "no", or
 * undefined if it is not listed.
 */
function documented(name: string): string | undefined {
  return new RegExp(`^\\| \`${name.replace("/", "\\/")}\` \\| (yes|no)\\b`, "m").exec(page)?.[1];
}

describe("when an answer is lost", () => {
  it.each(LIBRARIES)("$name does as the page says", async ({ name, open: openProgram, resends }) => {
    const { applied, port } = await open();
    const session = await openProgram(port);
    const outcome = await session.write("a", "1").then(
      () => "written",
      () => "failed",
    );
    expect([outcome, applied()]).toEqual(resends ? ["written", 2] : ["failed", 1]);
    expect(documented(name.replace(/ .*/, ""))).toBe(resends ? "yes" : "no");
    expect(await session.read("a")).not.toBeNull();
    await session.close();
  });

  it.skipIf(!has("redis-cli"))("redis-cli does as the page says", async () => {
    const { applied, port } = await open();
    await expect(run("redis-cli", ["-p", String(port), "SET", "a", "1"])).rejects.toThrow(/Server closed/);
    expect(applied()).toBe(1);
    const other = await open();
    const { stderr, stdout } = await run("redis-cli", ["-p", String(other.port)], "SET a 1\nGET a\n");
    expect([stderr.trim(), stdout.trim()]).toEqual(["Error: Server closed the connection", "1"]);
    expect(other.applied()).toBe(1);
    expect(documented("redis-cli")).toBe("no");
  });

  it("ioredis with maxRetriesPerRequest: 0 tells it as a failure, and goes on with the next command", async () => {
    const { applied, port } = await open();
    const redis = new Redis({ port, host: "127.0.0.1", maxRetriesPerRequest: 0 });
    redis.on("error", () => {});
    atEnd(() => redis.disconnect());
    await expect(redis.set("a", "1")).rejects.toThrow(/max retries per request/);
    expect(applied()).toBe(1);
    expect(await redis.get("a")).toBe("1");
    expect(page).toContain("`maxRetriesPerRequest: 0`");
  });

  it("ioredis with autoResendUnfulfilledCommands: false rejects the command after it reconnects", async () => {
    const { applied, port } = await open();
    const redis = new Redis({ port, host: "127.0.0.1", autoResendUnfulfilledCommands: false });
    redis.on("error", () => {});
    atEnd(() => redis.disconnect());
    await expect(redis.set("a", "1")).rejects.toThrow(/aborted/);
    expect(applied()).toBe(1);
    expect(await redis.get("a")).toBe("1");
  });

  it("ioredis 5 with autoResendUnfulfilledCommands: false never says what became of the command", async () => {
    const { applied, port } = await open();
    const redis = new Redis5({ port, host: "127.0.0.1", autoResendUnfulfilledCommands: false });
    redis.on("error", () => {});
    atEnd(() => redis.disconnect());
    const lost = redis.set("a", "1").then(
      () => "written",
      () => "failed",
    );
    await new Promise((resolve) => redis.once("reconnecting", resolve));
    expect(await Promise.race([lost, redis.get("a").then(() => "nothing")])).toBe("nothing");
    expect(applied()).toBe(1);
    expect(page).toContain("`autoResendUnfulfilledCommands: false`");
  });
});
