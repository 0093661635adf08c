import { createHash } from "node:crypto";
import type { SocketRequest, SocketResponse } from "@quorate/client/api";
import { atScale, scaled, waitUntil } from "@quorate/test-kit";
import { useTestClock } from "@quorate/test-kit/clock";
import * as fc from "fast-check";
import { describe, expect, it, onTestFinished } from "vitest";
import { WebSocket } from "ws";
import { type OpenServer, openServer, readToEnd } from "./open-server.ts";

interface Client {
  readonly socket: WebSocket;
  readonly responses: readonly SocketResponse[];
  readonly closed: { readonly code: number; readonly reason: string } | undefined;
  send(request: SocketRequest): void;
  /** Runs one command and returns its response. */
  run(...words: (string | number)[]): Promise<SocketResponse>;
  /** Returns all responses received so far for the request with this id. */
  of(id: number): SocketResponse[];
}

let lastId = 1000;

async function open({ port }: Pick<OpenServer, "port">, headers: Record<string, string> = {}): Promise<Client> {
  const socket = new WebSocket(`ws://127.0.0.1:${port}/v1/ws`, { headers, perMessageDeflate: false });
  onTestFinished(() => socket.terminate());
  const responses: SocketResponse[] = [];
  const client = {
    socket,
    responses,
    closed: undefined as Client["closed"],
    send: (request: SocketRequest) => socket.send(JSON.stringify(request)),
    of: (id: number) => responses.filter((response) => response.id === id),
    async run(...words: (string | number)[]) {
      const id = ++lastId;
      client.send({ id, kind: "command", words });
      await waitUntil(() => client.of(id).length > 0 || client.closed !== undefined);
      return client.of(id)[0]!;
    },
  };
  socket.on("message", (data) => responses.push(JSON.parse(String(data))));
  socket.on("close", (code, reason) => {
    client.closed = { code, reason: String(reason) };
  });
  socket.on("error", () => {});
  await new Promise<void>((resolve, reject) => {
    socket.once("open", resolve);
    socket.once("error", reject);
  });
  return client;
}

describe("/v1/ws", () => {
  it("answers valid and invalid commands in order", async () => {
    const server = await openServer();
    const client = await open(server);
    const words = [["SET", "a", "1"], ["GET", "a"], ["INCR", "a"], ["NOSUCH"], ["GET", "a"]];
    for (const [at, each] of words.entries()) client.send({ id: at, kind: "command", words: each });
    client.send({ id: 5, kind: "command", words: ["GET", { base64: "!" }] });
    client.send({ id: 6, kind: "command", words: ["GET", "a"] });
    await waitUntil(() => client.responses.length === 7);
    expect(client.responses.map(({ id }) => id)).toEqual([0, 1, 2, 3, 4, 5, 6]);
    expect(client.responses).toMatchObject([
      { kind: "answer", outcome: "committed", reply: "OK" },
      { reply: "1" },
      { reply: 2 },
      { outcome: "rejected", code: "ERR" },
      { reply: "2" },
      { outcome: "rejected", code: "BADREQUEST" },
      { reply: "2" },
    ]);
  });

  it("supports MULTI, EXEC and WATCH", async () => {
    const server = await openServer();
    const one = await open(server);
    const other = await open(server);
    await one.run("WATCH", "a");
    expect(await one.run("MULTI")).toMatchObject({ reply: "OK" });
    expect(await one.run("INCR", "a")).toMatchObject({ reply: "QUEUED" });
    await other.run("SET", "a", "10");
    expect(await one.run("EXEC")).toMatchObject({ outcome: "committed", reply: null });
    await one.run("MULTI");
    await one.run("INCR", "a");
    expect(await one.run("EXEC")).toMatchObject({ reply: [11] });
  });

  it("runs several watches and commands at the same time", async () => {
    const server = await openServer();
    const client = await open(server);
    client.send({ id: 1, kind: "command", words: ["SET", "a", "0"] });
    client.send({ id: 2, kind: "watch", prefix: "a" });
    client.send({ id: 3, kind: "watch", from: 1 });
    await waitUntil(() => client.of(2).length > 0 && client.of(3).length > 1);
    await client.run("SET", "a", "1");
    await client.run("SET", "b", "1");
    const changesOf = (id: number): unknown[] =>
      client
        .of(id)
        .flatMap((response) =>
          response.kind === "watch" && response.event.kind === "changes" ? response.event.changes : [],
        )
        .map(({ revision }) => revision);
    // Watch 2 started after the command before it, so it does not report that command.
    await waitUntil(() => changesOf(2).length === 1 && changesOf(3).length === 3);
    expect(changesOf(2)).toEqual([2]);
    expect(changesOf(3)).toEqual([1, 2, 3]);
    client.send({ id: 3, kind: "watch" });
    client.send({ id: 2, kind: "unwatch" });
    await client.run("SET", "a", "2");
    await waitUntil(() => changesOf(3).length === 4);
    expect(changesOf(2)).toEqual([2]);
    expect(client.of(3).filter(({ kind }) => kind === "answer")).toMatchObject([
      { outcome: "rejected", code: "BADREQUEST" },
    ]);
    client.send({ id: 9, kind: "watch", from: 99 });
    await waitUntil(() => client.of(9).length === 1);
    expect(client.of(9)).toMatchObject([{ kind: "watch", event: { kind: "end", code: "gap" } }]);
  });

  it("signs in by a message or by a header", async () => {
    const server = await openServer();
    const idle = await open(server);
    const secret = "s".repeat(32);
    await idle.run("USER.SET", "root", "TOKEN", secret, "PASSWORD", "open sesame", "+@all");
    const client = await open(server);
    expect(await client.run("GET", "a")).toMatchObject({ outcome: "rejected", code: "NOAUTH" });
    client.send({ id: 1, kind: "auth", secret: "wrong" });
    client.send({ id: 2, kind: "command", words: ["GET", "a"] });
    client.send({ id: 3, kind: "auth", user: "root", secret: "open sesame" });
    client.send({ id: 4, kind: "command", words: ["GET", "a"] });
    await waitUntil(() => client.of(4).length === 1);
    expect(client.responses.slice(1)).toMatchObject([
      { id: 1, outcome: "rejected", code: "WRONGPASS" },
      { id: 2, outcome: "rejected", code: "NOAUTH" },
      { id: 3, outcome: "committed", reply: "OK" },
      { id: 4, outcome: "committed", reply: null },
    ]);
    const byHeader = await open(server, { authorization: `Bearer ${secret}` });
    expect(await byHeader.run("GET", "a")).toMatchObject({ outcome: "committed" });
    await expect(open(server, { authorization: "Bearer wrong" })).rejects.toThrow("401");
    expect(server.lines.join("\n")).not.toMatch(/open sesame|s{32}/);
  });

  it("notices that a client leaves while its sign-in waits behind a blocking command", async () => {
    const server = await openServer();
    const client = await open(server);
    const other = await open(server);
    client.send({ id: 1, kind: "command", words: ["BLPOP", "jobs", "0"] });
    client.send({ id: 2, kind: "auth", secret: "any" });
    await other.run("PING");
    client.socket.close();
    await waitUntil(() => client.closed !== undefined);
    expect(client.closed?.code).toBe(1005);
  });

  it("closes the WebSockets that have signed in with a removed secret, and no others", async () => {
    const server = await openServer();
    const old = "o".repeat(32);
    const token = "t".repeat(32);
    const first = await open(server);
    await first.run("USER.SET", "root", "TOKEN", old, "TOKEN", token, "PASSWORD", "old password", "+@all");
    const bearer = (secret: string) => open(server, { authorization: `Bearer ${secret}` });
    const leaked = await bearer(old);
    const byPassword = await open(server);
    const changed = await bearer(old);
    const kept = await bearer(token);
    byPassword.send({ id: 1, kind: "auth", user: "root", secret: "old password" });
    changed.send({ id: 1, kind: "auth", secret: token });
    for (const client of [byPassword, changed]) expect(await client.run("PING")).toMatchObject({ reply: "PONG" });
    await kept.run("USER.SET", "root", "NOPASSWORDS", "REVOKE", createHash("sha256").update(old).digest("hex"));
    await waitUntil(() => leaked.closed !== undefined && byPassword.closed !== undefined);
    expect(leaked.closed).toEqual({ code: 1008, reason: "access revoked" });
    for (const client of [changed, kept]) expect(await client.run("PING")).toMatchObject({ reply: "PONG" });
  });

  it("keeps more WebSockets of one password than a sign-in queue holds, when their user loses a token", async () => {
    const server = await openServer();
    const token = "t".repeat(32);
    const first = await open(server);
    await first.run("USER.SET", "root", "TOKEN", token, "PASSWORD", "open sesame", "+@all");
    const basic = () => open(server, { authorization: `Basic ${btoa("root:open sesame")}` });
    const leaked = await open(server, { authorization: `Bearer ${token}` });
    const kept = [await basic()];
    while (kept.length < 40) kept.push(await basic());
    await kept[0]!.run("USER.SET", "root", "REVOKE", createHash("sha256").update(token).digest("hex"));
    await waitUntil(() => leaked.closed !== undefined);
    // This sign-in ends after those of the other WebSockets.
    await basic();
    expect(kept.filter(({ closed }) => closed !== undefined)).toHaveLength(0);
  });

  it("closes a WebSocket whose client does not sign in", async () => {
    const server = await openServer({ limits: { headTimeoutMs: 100 } });
    const secret = "s".repeat(32);
    const early = await open(server);
    await early.run("USER.SET", "root", "TOKEN", secret, "+@all");
    const stranger = await open(server);
    const root = await open(server, { authorization: `Bearer ${secret}` });
    await waitUntil(() => stranger.closed !== undefined);
    expect(stranger.closed?.code).toBe(1008);
    expect(await root.run("GET", "a")).toMatchObject({ outcome: "committed" });
  });

  it("answers or closes after any text, without an internal error", async () => {
    const server = await openServer();
    const text = fc.string({ unit: "binary", size: "medium" });
    const field = fc.oneof(text, fc.constantFrom("id", "kind", "words", "key", "prefix", "from", "user", "secret"));
    const kind = fc.oneof(text, fc.constantFrom("command", "auth", "watch"));
    const fields = fc.dictionary(field, fc.oneof(text, fc.array(text), fc.jsonValue({ maxDepth: 1 })), { maxKeys: 3 });
    const json = fc.tuple(fc.record({ id: fc.nat(9), kind }, { requiredKeys: [] }), fields);
    const messages = fc.oneof(
      text,
      json.map(([head, rest]) => JSON.stringify({ ...head, ...rest })),
    );
    for (const message of await fc.sample(messages, { numRuns: scaled({ small: 50, all: 50, long: 5000 }) })) {
      const client = await open(server);
      client.socket.send(message);
      await client.run("PING");
      expect(client.closed?.code, message).toBeOneOf([undefined, 1007]);
      client.socket.terminate();
    }
  });

  it("refuses other origins and other hosts", async () => {
    const server = await openServer({ origins: ["https://app.example.com"] });
    await expect(open(server, { origin: "https://evil.example.com" })).rejects.toThrow("403");
    await expect(open(server, { host: "evil.example.com" })).rejects.toThrow("421");
    for (const origin of ["https://app.example.com", `http://127.0.0.1:${server.port}`])
      expect(await (await open(server, { origin })).run("PING")).toBeDefined();
  });

  it.each([
    ["invalid JSON", "{", 1007],
    ["invalid JSON whose error is too long for a close frame in UTF-8", "€".repeat(20), 1007],
    ["a message without an id", '{"kind":"command","words":["PING"]}', 1007],
    ["a binary message", Buffer.from("{}"), 1003],
    ["a message that is too large", `{"id":1,"kind":"command","words":["${"x".repeat(5000)}"]}`, 1009],
  ])("closes the WebSocket after %s", async (_, message, code) => {
    const server = await openServer({ limits: { socketMessageBytesMax: 4096 } });
    const client = await open(server);
    client.socket.send(message);
    await waitUntil(() => client.closed !== undefined);
    expect(client.closed?.code).toBe(code);
    expect((await server.fetch("/livez")).status).toBe(200);
  });

  it("answers an invalid request under its id", async () => {
    const server = await openServer();
    const client = await open(server);
    client.socket.send('{"id":7,"kind":"command","words":[]}');
    client.socket.send('{"id":8,"kind":"dance"}');
    await waitUntil(() => client.responses.length === 2);
    expect(client.responses).toMatchObject([
      { id: 7, outcome: "rejected", code: "BADREQUEST" },
      { id: 8, outcome: "rejected", code: "BADREQUEST" },
    ]);
  });

  it.each([
    ["frames without a mask", Buffer.from([0x81, 0x02, 0x7b, 0x7d])],
    ["a reserved bit", Buffer.from([0xf1, 0x80, 0, 0, 0, 0])],
    ["invalid UTF-8", Buffer.from([0x81, 0x82, 0, 0, 0, 0, 0xff, 0xff])],
    ["the announcement of a gigabyte", Buffer.from([0x81, 0xff, 0, 0, 0, 0, 0x40, 0, 0, 0, 0, 0, 0, 0])],
    ["noise", Buffer.from(Array.from({ length: 200 }, (__, at) => (at * 73) % 256))],
  ])("closes the connection after %s", async (_, bytes) => {
    const server = await openServer();
    const socket = server.connect();
    const end = readToEnd(socket);
    socket.write(
      "GET /v1/ws HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n",
    );
    await new Promise((resolve) => socket.once("data", resolve));
    socket.write(bytes);
    expect(await end).toMatch(/^HTTP\/1.1 101 /);
    expect((await server.fetch("/livez")).status).toBe(200);
  });

  it.each([
    [
      "without a key",
      "GET /v1/ws HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n",
      400,
    ],
    [
      "to another path",
      "GET /v1/other HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n",
      404,
    ],
    ["without an upgrade", "GET /v1/ws HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", 426],
    [
      "to another protocol",
      "GET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade, close\r\nUpgrade: h2c\r\n\r\n",
      200,
    ],
  ])("answers a request %s with HTTP", async (_, bytes, status) => {
    const server = await openServer();
    const socket = server.connect();
    const end = readToEnd(socket);
    socket.write(bytes);
    expect(await end).toMatch(new RegExp(`^HTTP/1.1 ${status} `));
  });

  it("closes a WebSocket that does not answer pings", async () => {
    useTestClock();
    const server = await openServer({ limits: { socketPingMs: 500 } });
    const dead = await open(server);
    dead.socket.pause();
    const alive = await open(server);
    await waitUntil(() => server.server.connections === 1);
    expect(await alive.run("GET", "a")).toMatchObject({ outcome: "committed" });
  });

  it.runIf(atScale("all"))(
    "stops reading from a client that does not read its answers, and continues later",
    async () => {
      const server = await openServer({ limits: { sendBufferBytesMax: 64 * 1024, slowMs: 60_000 } });
      const client = await open(server);
      await client.run("SET", "big", "x".repeat(100_000));
      client.socket.pause();
      for (let at = 0; at < 2000; at++) client.send({ id: at, kind: "command", words: ["GET", "big"] });
      const before = server.replica.reads.length;
      // Wait until the server runs no more commands.
      let last = -1;
      await waitUntil(async () => {
        await new Promise((resolve) => setTimeout(resolve, 100));
        const now = server.replica.reads.length;
        const isStill = now === last;
        last = now;
        return isStill;
      });
      // The answers fill the buffers of the server and of the kernel.
      expect(last - before).toBeLessThan(800);
      client.socket.resume();
      await waitUntil(() => client.responses.filter(({ id }) => id < 1000).length === 1000, "1000 answers", 240_000);
      expect(
        client.responses
          .slice(1)
          .map(({ id }) => id)
          .slice(0, 1000),
      ).toEqual(Array.from({ length: 1000 }, (_, at) => at));
    },
  );

  it("disconnects a client with too many unread answers", async () => {
    // Otherwise the server may stop reading commands in time.
    const limits = { responseBytesMax: 3_000_000, sendBufferBytesMax: 1_000_000_000 };
    const server = await openServer({ limits });
    const client = await open(server);
    const other = await open(server);
    await client.run("SET", "big", "x".repeat(200_000));
    client.socket.pause();
    for (let at = 0; at < 200; at++) client.send({ id: at, kind: "command", words: ["GET", "big"] });
    client.send({ id: 200, kind: "command", words: ["SET", "big", "1"] });
    await waitUntil(() => server.server.connections === 1);
    expect(server.lines.filter((line) => line.includes('"unread-answers"'))).toHaveLength(1);
    // A single answer must not be larger, either.
    expect(await other.run("STRLEN", "big")).toMatchObject({ reply: 200_000 });
    const many = Array.from({ length: 20 }, () => "big");
    client.socket.terminate();
    await other.run("MGET", ...many);
    expect(other.closed?.code).toBe(1006);
  });

  it("disconnects the client with the largest buffers, including queued commands, at the memory limit", async () => {
    const server = await openServer({ clientMemoryBytes: 1_600_000 });
    const small = await open(server);
    const large = await open(server);
    for (const [client, bytes] of [
      [small, 600_000],
      [large, 960_000],
    ] as const) {
      await client.run("MULTI");
      expect(await client.run("SET", "a", "x".repeat(bytes))).toMatchObject({ reply: "QUEUED" });
    }
    small.send({ id: 1, kind: "command", words: ["SET", "b", "x".repeat(240_000)] });
    await waitUntil(() => large.closed !== undefined && small.of(1).length === 1);
    expect(await small.run("EXEC")).toMatchObject({ reply: ["OK", "OK"] });
    expect(server.lines.filter((line) => line.includes('"memory"'))).toHaveLength(1);
  });

  it("refuses more than connectionsMax WebSockets", async () => {
    const server = await openServer({ limits: { connectionsMax: 1 } });
    await open(server);
    await expect(open(server)).rejects.toThrow("503");
  });
});
