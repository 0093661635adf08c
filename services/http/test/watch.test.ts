import { get, type IncomingMessage } from "node:http";
import type { Change } from "@quorate/client/api";
import { atScale, scaled, waitUntil } from "@quorate/test-kit";
import * as fc from "fast-check";
import { describe, expect, it, vi } from "vitest";
import { openServer } from "./open-server.ts";
import { type Stream, watch } from "./watch-stream.ts";

const revisions = (changes: readonly Change[]): readonly number[] => changes.map(({ revision }) => revision);
const upTo = (last: number, first = 1): readonly number[] =>
  Array.from({ length: last - first + 1 }, (_, at) => first + at);

describe("/v1/watch", () => {
  it("streams changes from now on, or from a given revision", async () => {
    const open = await openServer();
    await open.command("SET", "before", "1");
    const now = await watch(open);
    const all = await watch(open, "?from=1");
    await open.command("SET", "a", "1");
    await open.command("DEL", "a");
    await waitUntil(() => now.changes.length === 2 && all.changes.length === 3);
    expect(now.changes).toMatchObject([
      { revision: 2, event: "set", key: "a", index: 2 },
      { revision: 3, event: "del", key: "a", index: 3 },
    ]);
    expect(revisions(all.changes)).toEqual([1, 2, 3]);
    // The first event tells the client where to resume, even before the first change.
    expect(now.events[0]).toEqual({ kind: "progress", next: 2 });
  });

  it("neither loses nor repeats a revision when clients disconnect and resume", async () => {
    const open = await openServer();
    let revision = 0;
    await fc.assert(
      fc.property(
        fc.array(
          fc.oneof(
            {
              weight: 5,
              arbitrary: fc.record({ kind: fc.constant("write" as const), keys: fc.integer({ min: 1, max: 700 }) }),
            },
            { weight: 3, arbitrary: fc.record({ kind: fc.constant("cut" as const), keys: fc.constant(0) }) },
            { weight: 2, arbitrary: fc.record({ kind: fc.constant("pause" as const), keys: fc.constant(0) }) },
          ),
          { minLength: 1, maxLength: 12 },
        ),
        fc.boolean(),
        async (steps, byHeader) => {
          const first = revision + 1;
          const seen: Change[] = [];
          let next = String(first);
          let stream = await watch(open, `?from=${first}`);
          const resume = async (): Promise<void> => {
            stream.cut();
            seen.push(...stream.changes);
            next = stream.lastId ?? next;
            stream = byHeader
              ? await watch(open, "?from=1", { "last-event-id": next })
              : await watch(open, `?from=${next}`);
          };
          for (const { kind, keys } of steps) {
            if (kind === "write") {
              const words = ["MSET", ...Array.from({ length: keys }, (_, at) => [`k${at}`, "v"]).flat()];
              // Not awaited, so that the client disconnects between pages.
              void open.command(...words);
              revision += keys;
            } else if (kind === "cut") await resume();
            else await open.command("PING");
          }
          await waitUntil(() => seen.length + stream.changes.length >= revision - first + 1);
          seen.push(...stream.changes);
          stream.cut();
          expect(revisions(seen)).toEqual(upTo(revision, first));
        },
      ),
      { numRuns: scaled({ small: 3, all: 8, long: 25 }) },
    );
  });

  it("sends only the changes of the selected keys, and every flush", async () => {
    const open = await openServer();
    const one = await watch(open, "?key=a%2F1");
    const some = await watch(open, "?prefix=a/");
    const all = await watch(open);
    for (let at = 0; at < 30; at++) await open.command("SET", `${at % 2 === 0 ? "a" : "b"}/${at % 5}`, at);
    await open.command("FLUSHALL");
    await waitUntil(() => all.changes.length === 31 && one.changes.length === 4 && some.changes.length === 16);
    const keysOf = (stream: Stream): unknown[] => [...new Set(stream.changes.map(({ key }) => key))];
    expect(keysOf(one)).toEqual(["a/1", ""]);
    expect(keysOf(some).sort()).toEqual(["", "a/0", "a/1", "a/2", "a/3", "a/4"]);
    expect((await open.fetch("/v1/watch?key=a&prefix=b")).status).toBe(400);
  });

  it("adds the values of the revisions, and leaves out changes that a later one has replaced", async () => {
    const open = await openServer();
    for (let at = 0; at < 3; at++) await open.command("SET", "a", at);
    await open.command("HSET", "h", "f", "v");
    await open.command("SET", "large", "x".repeat(1024 * 1024 + 1));
    await open.command("DEL", "a");
    await open.command("FLUSHALL");
    await open.command("SET", "b", "1");
    const stream = await watch(open, "?from=1&values=true");
    await waitUntil(() => stream.changes.length === 2);
    expect(stream.changes).toMatchObject([
      { revision: 7, event: "flushall", key: "", type: "none", value: null },
      { revision: 8, key: "b", type: "string", value: "1" },
    ]);
    const live = await watch(open, "?values=true");
    await open.command("HSET", "h", "f", "v");
    await open.command("SET", "large", "x".repeat(1024 * 1024 + 1));
    await open.command("DEL", "b");
    await waitUntil(() => live.changes.length === 3);
    expect(live.changes).toMatchObject([
      { event: "hset", type: "hash", value: { map: [["f", "v"]] } },
      { event: "set", type: "string", value: null },
      { event: "del", type: "none", value: null },
    ]);
  });

  it("reads the value of a key once, however often the key has changed", async () => {
    const open = await openServer();
    await open.command("EVAL", "for i = 1, 100 do redis.call('HSET', 'h', 'f', i) end", 0);
    const reads = vi.spyOn(open.replica.changes, "value");
    const stream = await watch(open, "?from=1&values=true");
    await waitUntil(() => stream.changes.length === 1);
    expect(reads).toHaveBeenCalledTimes(1);
  });

  it("supports keys that are not UTF-8", async () => {
    const open = await openServer();
    const stream = await watch(open, "?key=%ff%00");
    await open.fetch("/v1/kv/%ff%00", {
      method: "PUT",
      headers: { "content-type": "application/octet-stream" },
      body: "x",
    });
    await waitUntil(() => stream.changes.length === 1);
    expect(stream.changes[0]!.key).toEqual({ base64: Buffer.from([0xff, 0]).toString("base64") });
  });

  it("sends progress events and comments while no key matches", async () => {
    const open = await openServer({ limits: { heartbeatMs: 30 } });
    const stream = await watch(open, "?key=rare");
    for (let at = 0; at < 5; at++) await open.command("SET", "common", at);
    await waitUntil(() => stream.events.at(-1)?.kind === "progress" && stream.lastId === "6");
    await waitUntil(() => stream.comments > 1);
    expect(stream.changes).toEqual([]);
  });

  it("refuses revisions that are compacted or do not exist", async () => {
    const open = await openServer({ config: { logEntriesMax: 10 } });
    const commands = Array.from({ length: 200 }, (_, at) => ({ words: ["SET", "a", at] }));
    await open.fetch("/v1/commands", { method: "POST", json: { commands } });
    const compacted = await open.fetch("/v1/watch?from=1");
    expect([compacted.status, compacted.json.code]).toEqual([410, "COMPACTED"]);
    const gap = await open.fetch("/v1/watch?from=500");
    expect([gap.status, gap.json.code]).toEqual([409, "GAP"]);
    expect((await open.fetch("/v1/watch?from=0")).status).toBe(400);
    expect((await open.fetch("/v1/watch", { headers: { "last-event-id": "x" } })).status).toBe(400);
  });

  it("waits for a revision that another replica has already reported", async () => {
    const open = await openServer();
    await open.command("SET", "a", "1");
    open.replica.hold();
    const written = open.command("SET", "a", "2");
    await waitUntil(() => open.replica.submissions.length === 2);
    const watching = watch(open, "?from=3");
    await waitUntil(() => open.replica.reads.some(([word]) => Buffer.from(word!).toString() === "CHANGES.RANGE"));
    open.replica.release();
    await written;
    const stream = await watching;
    await open.command("SET", "a", "3");
    await waitUntil(() => stream.changes.length === 1);
    expect(revisions(stream.changes)).toEqual([3]);
  });

  it.runIf(atScale("all"))("pauses for a slow client, and then sends everything", async () => {
    const open = await openServer({ limits: { sendBufferBytesMax: 64 * 1024 } });
    const stream = await watch(open);
    stream.response.pause();
    const keys = 1500;
    const words = ["MSET", ...Array.from({ length: keys }, (_, at) => [`${"k".repeat(100)}${at}`, "v"]).flat()];
    for (let round = 0; round < 30; round++) await open.command(...words);
    expect(stream.changes.length).toBeLessThan(30 * keys);
    stream.response.resume();
    await waitUntil(() => stream.changes.length === 30 * keys);
    expect(revisions(stream.changes)).toEqual(upTo(30 * keys));
  });

  it.runIf(atScale("all"))("ends with the code slow if the client does not read", async () => {
    const open = await openServer({ limits: { sendBufferBytesMax: 16 * 1024, heartbeatMs: 20, slowMs: 60 } });
    const socket = open.connect();
    socket.write("GET /v1/watch HTTP/1.1\r\nHost: localhost\r\n\r\n");
    let text = "";
    let isOver = false;
    socket.on("data", (chunk) => {
      if (text === "") socket.pause();
      text += chunk.toString();
    });
    socket.once("close", () => {
      isOver = true;
    });
    await waitUntil(() => text !== "");
    const words = ["MSET", ...Array.from({ length: 1000 }, (_, at) => [`${"k".repeat(200)}${at}`, "v"]).flat()];
    // Fill the kernel buffers of both sides.
    for (let round = 0; round < 60; round++) expect((await open.command(...words)).status).toBe(200);
    await waitUntil(() => open.server.connections === 0);
    socket.resume();
    await waitUntil(() => isOver);
    // The revisions that were sent have no gaps.
    const seen = [...text.matchAll(/"revision":(\d+)/g)].map(([, revision]) => Number(revision));
    expect(seen).toEqual(upTo(seen.length));
    expect(seen.length).toBeLessThan(60 * 1000);
  });

  it("ends with the code unavailable when the replica loses its quorum", async () => {
    const open = await openServer({ limits: { heartbeatMs: 20 } });
    const stream = await watch(open);
    open.replica.refuse("no-quorum");
    await waitUntil(() => stream.isOver);
    expect(stream.events.at(-1)).toMatchObject({ kind: "end", code: "unavailable" });
    const refused = await open.fetch("/v1/watch");
    expect([refused.status, refused.json.code]).toEqual([503, "NOQUORUM"]);
  });

  it("ends when the user loses the permission", async () => {
    const open = await openServer();
    await open.command("USER.SET", "root", "TOKEN", "r".repeat(32), "+@all");
    const root = { authorization: `Bearer ${"r".repeat(32)}` };
    const as = (words: string[]) => open.fetch("/v1/commands", { method: "POST", headers: root, json: { words } });
    await as(["USER.SET", "ann", "TOKEN", "a".repeat(32), "+@read"]);
    expect((await open.fetch("/v1/watch")).status).toBe(401);
    const stream = await watch(open, "", { authorization: `Bearer ${"a".repeat(32)}` });
    await as(["SET", "a", "1"]);
    await waitUntil(() => stream.changes.length === 1);
    expect((await as(["USER.SET", "ann", "-@read"])).status).toBe(200);
    await as(["SET", "a", "2"]);
    await waitUntil(() => stream.isOver);
    expect(stream.events.at(-1)).toMatchObject({ kind: "end", code: "not-allowed" });
    expect(revisions(stream.changes)).toEqual([1]);
    expect((await open.fetch("/v1/watch", { headers: { authorization: `Bearer ${"a".repeat(32)}` } })).status).toBe(
      403,
    );
  });

  it("ends when a token of the user is removed, and has no values that the user may not read", async () => {
    const open = await openServer();
    await open.command("USER.SET", "root", "TOKEN", "r".repeat(32), "+@all");
    const root = { authorization: `Bearer ${"r".repeat(32)}` };
    const as = (words: string[]) => open.fetch("/v1/commands", { method: "POST", headers: root, json: { words } });
    await as(["USER.SET", "ann", "TOKEN", "a".repeat(32), "+@read", "-@string"]);
    const stream = await watch(open, "?values", { authorization: `Bearer ${"a".repeat(32)}` });
    await as(["SET", "a", "classified"]);
    await waitUntil(() => stream.changes.length === 1);
    expect(stream.changes).toMatchObject([{ type: "string", value: null }]);
    await as(["USER.SET", "ann", "NOTOKENS"]);
    await as(["SET", "a", "2"]);
    await waitUntil(() => stream.isOver || stream.changes.length > 1);
    expect(stream.events.at(-1)).toMatchObject({ kind: "end", code: "not-allowed" });
    expect(stream.changes.length).toBe(1);
  });

  it("refuses more than watchesMax watches, and does not count closed ones", async () => {
    const open = await openServer({ limits: { watchesMax: 2 } });
    const first = await watch(open);
    await watch(open);
    expect((await open.fetch("/v1/watch")).status).toBe(503);
    first.cut();
    await waitUntil(async () => {
      const response = await new Promise<IncomingMessage>((resolve) => {
        get({ port: open.port, host: "127.0.0.1", path: "/v1/watch", agent: false }, resolve);
      });
      response.destroy();
      return response.statusCode === 200;
    });
  });
});

it.each([
  { writes: 5, last: { kind: "changes" }, seen: upTo(6) },
  { writes: 40, last: { kind: "end", code: "compacted" }, seen: [1] },
])("a watch has no silent gap when a snapshot passes over $writes changes", async ({ last, seen, writes }) => {
  const open = await openServer({ config: { logEntriesMax: 10 } });
  const stream = await watch(open);
  await open.command("SET", "a", "first");
  await waitUntil(() => stream.changes.length === 1);
  await open.replica.passOver(async () => {
    for (let at = 0; at < writes; at++) await open.command("SET", "a", `${at}`);
  });
  await waitUntil(() => stream.isOver || stream.changes.length > writes);
  expect([revisions(stream.changes), stream.events.at(-1)]).toMatchObject([seen, last]);
});
