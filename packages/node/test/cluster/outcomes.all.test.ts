// Scripts that fail after a write, also with the codes of servers, through each interface of real replicas.
import { once } from "node:events";
import { connect } from "@quorate/client";
import { failingCommands } from "@quorate/sim";
import { atEnd, RespClient } from "@quorate/test-kit";
import { type ProcessCluster, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { startProxy } from "@quorate/test-kit/proxy";
import { beforeAll, expect, it } from "vitest";
import { WebSocket } from "ws";
import { type CallError, call, createLocalCluster, tryCall } from "../../src/index.ts";
import { start } from "../cli/run.ts";

type Words = readonly [string, ...string[]];

const START_MS = 300_000;
const LIBRARY =
  "#!lua name=pay\nredis.register_function('pay', function(keys) redis.call('RPUSH', keys[1], 'id') error('late') end)";

let cluster: ProcessCluster;
let redis: RespClient;
beforeAll(async () => {
  cluster = await startProcessCluster();
  redis = await RespClient.connect(cluster.redisPort(1));
  await redis.run("FUNCTION", "LOAD", LIBRARY);
}, START_MS);

function casesOf(key: string): readonly { readonly words: Words; readonly hasEffect: boolean }[] {
  const scripts = failingCommands(key, "id").filter(({ words }) => words[0] === "EVAL");
  return [
    ...scripts.map(({ hasEffect, words }) => ({ hasEffect, words: words as Words })),
    { words: ["FCALL", "pay", "1", key], hasEffect: true },
    { words: ["ONCE", key, ...scripts[0]!.words], hasEffect: true },
  ];
}

/** Compares the outcomes that `send` reports with the state. */
async function check(key: string, send: (words: Words) => Promise<string>, cases = casesOf(key)): Promise<void> {
  for (const { hasEffect, words } of cases) {
    const result = [words, await send(words), await redis.run("LLEN", key)];
    expect(result).toEqual([words, hasEffect ? "committed" : "rejected", hasEffect ? ":1" : ":0"]);
    if (hasEffect) await redis.run("DEL", key);
  }
}

it("HTTP reports true outcomes, and no status that asks for a retry or a password", () =>
  check("http", async (words) => {
    const request = {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ words }),
    };
    const response = await fetch(`${cluster.httpUrl(0)}/v1/commands`, request);
    expect([200, 400, 403, 404, 409]).toContain(response.status);
    return ((await response.json()) as { readonly outcome: string }).outcome;
  }));

it("a WebSocket reports true outcomes", async () => {
  const socket = new WebSocket(`${cluster.httpUrl(0).replace("http", "ws")}/v1/ws`);
  atEnd(() => socket.terminate());
  await once(socket, "open");
  await check("socket", async (words) => {
    socket.send(JSON.stringify({ id: 1, kind: "command", words }));
    return JSON.parse(String((await once(socket, "message"))[0])).outcome;
  });
});

it("the client reports true outcomes, and uses one session", async () => {
  const events: string[] = [];
  const options = { timeoutMs: 60_000, attemptMs: 60_000 };
  const client = connect([cluster.httpUrl(0), cluster.httpUrl(2)], {
    ...options,
    log: ({ kind }) => events.push(kind),
  });
  atEnd(() => client.close());
  const outcomes: Readonly<Record<string, string>> = { CommittedError: "committed", RejectedError: "rejected" };
  await check("client", (words) => client.command(...words).then(String, ({ name }) => outcomes[name] ?? name));
  expect(events.filter((kind) => kind !== "replica-added")).toEqual(["session-opened"]);
});

it("a Redis client gets the script's own error once, directly and through the proxy", async () => {
  const ports = [cluster.redisPort(0), (await startProxy(cluster)).port];
  const cases = casesOf("redis").filter(({ words }) => words[0] === "EVAL" && words.at(-1) !== "");
  for (const client of await Promise.all(ports.map((port) => RespClient.connect(port))))
    for (const { hasEffect, words } of cases) {
      expect(await client.run(...words)).toContain(`-${words.at(-1)} from the script`);
      expect(await redis.run("LLEN", "redis")).toBe(hasEffect ? ":1" : ":0");
      if (hasEffect) await redis.run("DEL", "redis");
    }
});

it("quorate call has the exit code 12 only for a script that has written", async () => {
  const cases = casesOf("cli").filter(({ words }) => words.at(-1) === "INDETERMINATE" && words[1]!.includes("return"));
  const outcomes: Readonly<Record<string, string>> = { 12: "committed", 1: "rejected" };
  await check(
    "cli",
    async (words) => outcomes[await start(["call", "--url", cluster.httpUrl(0), ...words]).code]!,
    cases,
  );
});

it("an embedded replica reports true outcomes", async () => {
  const local = await createLocalCluster({ replicas: 1 });
  atEnd(() => local.close());
  const replica = local.replica(0);
  for (const { hasEffect, words } of casesOf("list").filter(({ words }) => words[0] !== "FCALL")) {
    const { error, kind } = await tryCall(replica, words, { timeoutMs: 60_000 });
    const outcome = hasEffect ? "committed" : "rejected";
    expect([words, kind, error?.outcome, await call(replica, "DEL", "list")]).toEqual([
      words,
      outcome,
      outcome,
      +hasEffect,
    ]);
  }
  const [late, early] = casesOf("list").map(({ words }) => [words.length, ...words]);
  const replies = await call<CallError[]>(replica, "TXN.EXEC", 0, ...late!, ...early!);
  expect(replies.map(({ outcome }) => outcome)).toEqual(["committed", "rejected"]);
});
