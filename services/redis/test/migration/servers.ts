// The real servers from which and to which the tests move data, and a comparison that shares no code with `--verify`.
import { execFile, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { promisify } from "node:util";
import { atEnd, RespClient, scaled, waitUntil } from "@quorate/test-kit";
import { expect } from "vitest";
import { exchange, type Words } from "../module/compare/compare.ts";
import { REDIS_8, RedisServer, VALKEY } from "../module/compare/redis-server.ts";
import { VALUES } from "../module/compare/values.ts";
import type { Wire } from "../module/compare/wire.ts";

export const SERVERS: readonly { readonly name: string; readonly program: string }[] = [
  { name: "the Redis of the system", program: "redis-server" },
  { name: "Redis 8", program: REDIS_8 },
  { name: "Valkey", program: VALKEY },
];

export const hasServers: boolean =
  existsSync(REDIS_8) && existsSync(VALKEY) && spawnSync("redis-server", ["--version"]).status === 0;

export const TIMEOUT_MS: number = scaled({ small: 300_000, all: 300_000, long: 3_600_000 });
export const FAR = "4102444800000";
export const LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)";

export interface Side {
  readonly port: number;
  readonly url: string;
  readonly client: RespClient;
}

export const sideAt = async (port: number): Promise<Side> => ({
  port,
  url: `redis://127.0.0.1:${port}`,
  client: await RespClient.connect(port),
});

export async function startServer(program: string, settings: Readonly<Record<string, string>> = {}) {
  const server = await RedisServer.start({ "repl-diskless-sync-delay": "0", ...settings }, program);
  const side = await sideAt(server.port);
  const hasFieldExpiry = (await side.client.run("COMMAND", "INFO", "HEXPIRE")).includes("hexpire");
  return { ...side, hasFieldExpiry, stop: () => server.stop() };
}

/** Runs a program that belongs to a server, such as `cli` or `check-rdb`, and returns its output. Rejects if it fails. */
export async function runTool(server: string, tool: string, ...args: readonly string[]): Promise<string> {
  return (await promisify(execFile)(server.replace(/server$/, tool), args)).stdout;
}

export async function write({ client }: Side, ...commands: readonly Words[]): Promise<void> {
  const replies = await exchange(client, commands);
  expect(replies.filter(({ type }) => type === "-")).toEqual([]);
}

/** Splits a text into commands at semicolons and line breaks. */
export const commandsIn = (text: string): readonly Words[] => text.split(/[;\n]/).map((line) => line.trim().split(" "));

/** Writes a key of each type and encoding, expiries, a pending entry that was deleted, a second database and a function. */
export async function writeSamples(side: Side, hasFieldExpiry: boolean): Promise<void> {
  const samples = Object.entries(VALUES).filter(([key]) => hasFieldExpiry || !key.endsWith("with expiries"));
  await write(
    side,
    ...samples.flatMap(([key, [create]]) => create.map((words) => words.map((word) => (word === "v" ? key : word)))),
    ["XDEL", "a stream with groups", "5-1"],
    ["PEXPIREAT", "a long list", FAR],
    ["FUNCTION", "LOAD", LIBRARY],
    ...commandsIn(`SET expires 1 PXAT ${FAR}; SELECT 15; SET other 1; SELECT 0`),
  );
}

type Plain = string | null | readonly Plain[];
const plain = ({ value }: Wire): Plain => (typeof value === "string" || value === null ? value : value.map(plain));
const pairsOf = (flat: readonly string[]): string[][] =>
  flat.flatMap((word, at) => (at % 2 ? [] : [[word, flat[at + 1]!]]));

async function readValue(client: RespClient, type: string, key: string): Promise<unknown> {
  const ask = async <T = string[]>(...words: Words): Promise<T> => plain((await exchange(client, [words]))[0]!) as T;
  if (type === "list") return ask("LRANGE", key, "0", "-1");
  if (type === "set") return (await ask("SMEMBERS", key)).sort();
  if (type === "zset")
    return pairsOf(await ask("ZRANGE", key, "0", "-1", "WITHSCORES")).map(
      ([member, score]) => `${member} ${Number(score!.replace("inf", "Infinity"))}`,
    );
  if (type === "hash") {
    const fields = pairsOf(await ask("HGETALL", key)).sort();
    const times = await ask("HPEXPIRETIME", key, "FIELDS", String(fields.length), ...fields.map(([name]) => name!));
    return fields.map((field, at) => [...field, Array.isArray(times) ? times[at] : "-1"]);
  }
  if (type === "string") {
    const value = await ask<string>("GET", key);
    // A HyperLogLog has a cached count.
    return value.startsWith("HYLL") ? `${value.length > 16} ${await ask<string>("PFCOUNT", key)}` : value;
  }
  const info = Object.fromEntries(pairsOf(await ask("XINFO", "STREAM", key)));
  const groups: unknown[] = [];
  for (const fields of await ask<string[][]>("XINFO", "GROUPS", key)) {
    const { name, "last-delivered-id": last } = Object.fromEntries(pairsOf(fields));
    const pending = await ask<string[][]>("XPENDING", key, name, "-", "+", "100000");
    groups.push([name, last, pending.map((entry) => entry.toSpliced(2, 1))]);
  }
  return [info["last-generated-id"], info["entries-added"], groups, await ask("XRANGE", key, "-", "+")];
}

/** Returns the functions and all keys of a server, as texts that do not depend on the encodings. */
export async function contentOf({ client }: Side): Promise<Record<string, string>> {
  const [libraries] = await exchange(client, [["FUNCTION", "LIST", "WITHCODE"]]);
  const content: Record<string, string> = {
    functions: JSON.stringify((plain(libraries!) as string[][]).map((library) => library.at(-1)).sort()),
  };
  const databases = Array.from({ length: 16 }, (_, at) => String(at));
  const found = await exchange(
    client,
    databases.flatMap((database) => [
      ["SELECT", database],
      ["KEYS", "*"],
    ]),
  );
  for (const database of databases)
    for (const key of plain(found[2 * Number(database) + 1]!) as string[]) {
      const [, type, at] = (
        await exchange(client, [
          ["SELECT", database],
          ["TYPE", key],
          ["PEXPIRETIME", key],
        ])
      ).map(plain);
      if (type !== "none")
        content[`${database} ${key}`] = JSON.stringify([type, at, await readValue(client, String(type), key)]);
    }
  await client.run("SELECT", "0");
  return content;
}

export async function expectEqual(copy: Side, original: Side): Promise<void> {
  expect(await contentOf(copy)).toEqual(await contentOf(original));
}

let marks = 0;

/** Waits until a copy has all writes of the original. `describe` explains a timeout. */
export async function arrives(copy: Side, original: Side, describe: () => string = () => "the copy"): Promise<void> {
  const mark = `mark ${++marks}`;
  await exchange(original.client, [["DISCARD"], ["SELECT", "0"], ["SET", "mark", mark]]);
  await waitUntil(async () => (await copy.client.run("GET", "mark")) === `"${mark}"`, describe, 60_000);
}

/** Opens a TCP proxy whose connections can be cut. `redirect` changes the target of later connections. */
export async function openProxy(first: number) {
  let target = first;
  const sockets = new Set<Socket>();
  const cut = (): void => {
    for (const socket of sockets) socket.destroy();
  };
  const server = createServer({ noDelay: true }, (client) => {
    const other = connect({ port: target, host: "127.0.0.1", noDelay: true });
    for (const [from, to] of [
      [client, other],
      [other, client],
    ] as const) {
      sockets.add(from);
      from.on("error", () => {}).pipe(to);
      from.on("close", () => sockets.delete(from) && to.end());
    }
  });
  atEnd(() => {
    server.close();
    cut();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { port: (server.address() as AddressInfo).port, cut, redirect: (port: number): void => void (target = port) };
}
