// Commands that the server runs itself. The limits of the state machine do not cover them.

import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";
import { SILENT } from "@quorate/server";
import { atEnd, waitUntil } from "@quorate/test-kit";
import { FEW_STEPS } from "@quorate/test-kit/driver";
import { describe, expect, it, vi } from "vitest";
import { RedisClient } from "../../src/server/redis-client.ts";
import { SERVER_COMMANDS } from "../../src/server/router.ts";
import { openTestServer } from "./open-server.ts";

const times = <T>(count: number, create: (nth: number) => T): T[] =>
  Array.from({ length: count }, (_, nth) => create(nth));

const ARGUMENTS = [
  [],
  [""],
  ["*".repeat(3000)],
  ["__proto__", "constructor"],
  ["-1", "9".repeat(30)],
  ["on", "x", "["],
];
/** Matches the commands that the test skips, because they close the connection or change its replies. */
const SKIPPED = /^(QUIT|MONITOR|[PS]?SUBSCRIBE|P?SYNC)$/;

it("no command of the server fails internally, alone or in a transaction", async () => {
  const defects: unknown[] = [];
  const { connect } = await openTestServer({ logger: { ...SILENT, error: (facts) => void defects.push(facts) } });
  const client = await connect();
  const replyTo = async (...commands: string[][]): Promise<string> => {
    client.send(...commands, ["ECHO", "the end"]);
    let text = "";
    while (!text.endsWith('"the end"')) text += await client.reply();
    return text;
  };
  for (const { name, syntax } of SERVER_COMMANDS.values()) {
    if (SKIPPED.test(name)) continue;
    const words = new Set(`${syntax} ${await replyTo([name, "HELP"])}`.match(/\b[A-Z][A-Z-]+\b/g));
    const commands = [[name], ...[...words].map((word) => [name, word])].flatMap((head) =>
      ARGUMENTS.map((rest) => [...head, ...rest]),
    );
    await replyTo(...commands.flatMap((command) => [command, ["MULTI"], command, ["EXEC"]]));
  }
  expect(defects).toEqual([]);
  expect(await client.run("SET", "a", "1")).toBe("OK");
});

describe("a replica serves other clients", () => {
  it("during a pipeline of long stale reads", async () => {
    const { connect } = await openTestServer({ solo: { config: FEW_STEPS } });
    const hostile = await connect();
    const other = await connect();
    hostile.send(["READ.MODE", "STALE"], ...times(1000, () => ["EVAL_RO", "while true do end", "0"]), [
      "SET",
      "ended",
      "1",
    ]);
    await hostile.replies(2);
    expect(await other.run("SELECT", "0")).toBe("OK");
    expect(await other.run("GET", "ended")).toBe("nil");
    await other.run("CLIENT", "KILL", "TYPE", "normal");
  });

  it("after a transaction whose replies about the server are too large", async () => {
    const client = await (await openTestServer()).connect();
    client.send(["MULTI"], ...times(100, () => ["COMMAND"]), ["INCR", "a"], ["EXEC"], ["GET", "a"]);
    const [exec, value] = (await client.replies(104)).slice(-2);
    expect(exec!.slice(-200)).toMatch(/are too large.* :1]$/);
    expect(value).toBe('"1"');
  });
});

it("a server limits client names, the words of its commands, and the lines of MONITOR", async () => {
  const { connect } = await openTestServer();
  const client = await connect();
  const monitor = await connect();
  await monitor.run("MONITOR");
  expect(await client.run("CLIENT", "SETNAME", "x".repeat(200_000))).toContain("more than 1024 bytes");
  expect((await monitor.reply()).length).toBeLessThan(70_000);
  expect(await client.run("COMMAND", "DOCS", "set", "SET")).toEqual(await client.run("COMMAND", "DOCS", "set"));
  expect(await client.run("COMMAND", "DOCS", ...times(3000, () => "set"))).toContain("at most 2048 words");
});

it("a replica refuses to wait for too many keys until other waits end", async () => {
  const { connect } = await openTestServer();
  const first = await connect();
  const second = await connect();
  const keys = (prefix: string) => times(33_000, (nth) => prefix + nth);
  first.send(["BLPOP", ...keys("a"), "0"]);
  await waitUntil(async () => (await second.run("INFO", "clients")).includes("blocked_clients:1"));
  expect(await second.run("BLPOP", ...keys("b"), "0")).toContain("too many keys");
  for (const key of ["a0", "b0"]) await second.run("RPUSH", key, "x");
  await first.reply();
  expect(await second.run("BLPOP", ...keys("b"), "0")).toBe('["b0" "x"]');
});

it("a server keeps no replies that a commit makes between the reset of a connection and its event `close`", async () => {
  const { connect, replica } = await openTestServer();
  const sockets: Socket[] = [];
  const accepted = (message: unknown): void => void sockets.push((message as { socket: Socket }).socket);
  subscribe("net.server.socket", accepted);
  atEnd(() => void unsubscribe("net.server.socket", accepted));
  const unsent = vi.spyOn(RedisClient.prototype, "unsentBytes", "get");
  atEnd(() => unsent.mockRestore());
  const client = await connect();
  await client.run("SET", "large", "x".repeat(100_000));
  const served = unsent.mock.contexts[0] as RedisClient;
  replica.hold();
  client.send(["SET", "a", "1"], ...times(20, () => ["GET", "large"]));
  await waitUntil(() => served.connection.pendingCount === 21);
  // The clock stands still, so that no reply waits for a turn on a slow machine.
  const clock = vi.spyOn(performance, "now").mockReturnValue(performance.now());
  atEnd(() => clock.mockRestore());
  // The reset, the commit and the check follow each other in one phase of the event loop.
  setImmediate(() => sockets[0]!.destroy());
  replica.release();
  await new Promise((resolve) => setImmediate(resolve));
  expect(served.connection).toMatchObject({ isClosed: false, pendingCount: 0 });
  expect(served.unsentBytes).toBe(0);
});
