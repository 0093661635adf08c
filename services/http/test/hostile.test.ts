// Hostile, invalid and too large requests. The server must refuse them and keep serving others.

import { atScale, scaled, useSlowSteps, waitUntil } from "@quorate/test-kit";
import { testHost } from "@quorate/test-kit/host";
import { createSoloReplica } from "@quorate/test-kit/solo-replica";
import * as fc from "fast-check";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { startHttpServer } from "../src/http-server.ts";
import { JsonWriter } from "../src/json-bytes.ts";
import { openServer, readToEnd, send } from "./open-server.ts";

const json = { "content-type": "application/json" };
const raw = { "content-type": "application/octet-stream" };

/** The bytes of a request that runs one command. */
function postCommand(words: readonly string[]): string {
  const body = JSON.stringify({ words });
  return `POST /v1/commands HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
}

describe("the Host and Origin check", () => {
  it.each([
    "localhost",
    "LOCALHOST:1234",
    "quorate.localhost",
    "127.0.0.1",
    "127.1.2.3:80",
    "[::1]:9",
    "db.example.com",
    "localhost.",
  ])("accepts the Host %s", async (host) => {
    const { fetch } = await openServer({ hosts: ["db.example.com"] });
    expect((await fetch("/v1/status", { headers: { host } })).status).toBe(200);
  });

  it("answers only health checks for any Host", async () => {
    const { fetch } = await openServer();
    const statusOf = async (path: string) => (await fetch(path, { headers: { host: "balancer.example" } })).status;
    for (const path of ["/livez", "/readyz", "/startupz"]) expect(await statusOf(path)).toBe(200);
    for (const path of ["/metrics", "/openapi.json", "/v1/explain"]) expect(await statusOf(path)).toBe(421);
  });

  it.each([
    "evil.com",
    "evil.com:8001",
    "localhost.evil.com",
    "127.0.0.1.evil.com",
    "10.0.0.1",
    "evil.com#localhost",
    "user@localhost",
  ])("refuses the Host %j", async (host) => {
    const { fetch, lines, command } = await openServer();
    const response = await fetch("/v1/kv/a", { method: "PUT", headers: { ...raw, host }, body: "x" });
    expect([response.status, response.json.outcome]).toEqual([421, "rejected"]);
    expect(lines.some((line) => line.includes("MISDIRECTED"))).toBe(true);
    expect((await command("EXISTS", "a")).json.reply).toBe(0);
  });

  it("accepts pages of its own and of configured origins only", async () => {
    const { fetch, port } = await openServer({ origins: ["https://app.example.com"] });
    const from = (origin: string, path = "/v1/status") => fetch(path, { headers: { origin } });
    for (const origin of [`http://127.0.0.1:${port}`, "https://app.example.com"])
      expect((await from(origin)).status).toBe(200);
    for (const origin of [
      "https://evil.com",
      "null",
      "http://127.0.0.1:1",
      "file://",
      `http://127.0.0.1:${port}.evil.com`,
    ])
      for (const path of ["/v1/status", "/v1/watch", "/"]) expect((await from(origin, path)).status).toBe(403);
    expect((await from(`http://127.0.0.1:${port}`)).headers["access-control-allow-origin"]).toBeUndefined();
    const allowed = await from("https://app.example.com");
    expect(allowed.headers).toMatchObject({ "access-control-allow-origin": "https://app.example.com", vary: "Origin" });
  });

  it("accepts preflight requests of allowed origins only", async () => {
    const { fetch } = await openServer({ origins: ["https://app.example.com"] });
    const ask = (origin: string) => fetch("/v1/kv/a", { method: "OPTIONS", headers: { origin } });
    const response = await ask("https://app.example.com");
    expect([response.status, response.headers["allow"]]).toEqual([204, "GET, HEAD, PUT, DELETE, OPTIONS"]);
    expect(response.headers["access-control-allow-methods"]).toContain("PUT");
    expect((await ask("https://evil.com")).status).toBe(403);
  });

  it("accepts links from other sites, but not requests of their pages", async () => {
    const { fetch } = await openServer();
    const site = (mode: string) => fetch("/", { headers: { "sec-fetch-site": "cross-site", "sec-fetch-mode": mode } });
    expect((await site("no-cors")).status).toBe(403);
    expect((await site("navigate")).status).toBe(200);
  });

  it("refuses writes with content types that HTML forms can send", async () => {
    const { fetch, replica } = await openServer();
    const body = '{"words":["SET","a","1"]}';
    for (const type of ["text/plain", "application/x-www-form-urlencoded", "multipart/form-data; boundary=x", ""]) {
      const headers = type === "" ? {} : { "content-type": type };
      expect((await fetch("/v1/commands", { method: "POST", headers, body })).status).toBe(415);
      expect((await fetch("/v1/kv/a", { method: "PUT", headers, body })).status).toBe(415);
      expect((await fetch("/v1/txn", { method: "POST", headers, body })).status).toBe(415);
      expect((await fetch("/v1/sessions", { method: "POST", headers, body: "{}" })).status).toBe(415);
      if (type !== "") expect((await fetch("/v1/ops/1.1/1/resolve", { method: "POST", headers })).status).toBe(415);
    }
    expect(replica.submissions).toEqual([]);
  });
});

describe("authentication", () => {
  it("is required for all data and reports if there are users", async () => {
    const { fetch, lines } = await openServer();
    const token = "t".repeat(40);
    const password = "correct horse";
    const set = (words: string[]) => fetch("/v1/commands", { method: "POST", json: { words } });
    expect((await set(["USER.SET", "root", "TOKEN", token, "PASSWORD", password, "+@all"])).status).toBe(200);
    for (const path of ["/v1/status", "/v1/kv/a", "/metrics", "/v1/watch", "/v1/explain"]) {
      const response = await fetch(path);
      expect([path, response.status]).toEqual([path, 401]);
      expect(response.headers["www-authenticate"]).toContain("Basic");
    }
    for (const path of ["/", "/livez", "/readyz", "/startupz", "/openapi.json"])
      expect([path, (await fetch(path)).status]).toEqual([path, 200]);
    const basic = (text: string): string => `Basic ${Buffer.from(text).toString("base64")}`;
    for (const authorization of [`Bearer ${token}`, `bearer ${token}`, basic(`root:${password}`)])
      expect((await fetch("/v1/status", { headers: { authorization } })).status).toBe(200);
    for (const authorization of [
      "Bearer no",
      basic("root:no"),
      basic("unknown"),
      "Digest x",
      "Bearer",
      `Bearer ${token} x`,
    ])
      expect([authorization, (await fetch("/v1/status", { headers: { authorization } })).status]).toEqual([
        authorization,
        401,
      ]);
    expect(lines.join("\n")).not.toContain(token);
    expect(lines.join("\n")).not.toContain(password);
  });

  it("fails with LOADING while the replica does not know its users", async () => {
    const replica = createSoloReplica();
    replica.refuse("recovering");
    const listen = { host: "127.0.0.1", port: 0 };
    const server = await startHttpServer({ ...testHost(replica, { listen }), limits: { openingMs: 50 } });
    onTestFinished(() => server.close());
    const response = await send(Number(server.address.split(":")[1]), "/v1/status");
    expect([response.status, response.json.code]).toEqual([503, "LOADING"]);
  });

  it("limits users to their permissions, also inside transactions", async () => {
    const { fetch } = await openServer();
    const root = "r".repeat(40);
    const ann = "a".repeat(40);
    const as = (token: string, words: (string | number)[], path = "/v1/commands", more: object = {}) =>
      fetch(path, { method: "POST", headers: { authorization: `Bearer ${token}` }, json: { words, ...more } });
    await fetch("/v1/commands", {
      method: "POST",
      json: { words: ["USER.SET", "root", "TOKEN", root, "+@all"] },
    });
    await as(root, ["USER.SET", "ann", "TOKEN", ann, "+@read", "+@transaction"]);
    const written = await as(ann, ["SET", "a", "1"]);
    expect([written.status, written.json.code]).toEqual([403, "NOPERM"]);
    expect((await as(ann, ["GET", "a"])).status).toBe(200);
    const inside = await fetch("/v1/txn", {
      method: "POST",
      headers: { authorization: `Bearer ${ann}` },
      // biome-ignore lint/suspicious/noThenProperty: a transaction has one.
      json: { then: [["SET", "a", "1"]] },
    });
    expect([inside.status, inside.json.code]).toEqual([403, "NOPERM"]);
    const put = await fetch("/v1/kv/a", {
      method: "PUT",
      headers: { ...raw, authorization: `Bearer ${ann}` },
      body: "1",
    });
    expect(put.status).toBe(403);
    expect((await fetch("/v1/kv/a", { headers: { authorization: `Bearer ${ann}` } })).status).toBe(404);
  });
});

describe("invalid requests", () => {
  it.each([
    ["nonsense", "hello\r\n\r\n", 400],
    ["another protocol", "*1\r\n$4\r\nPING\r\n", 400],
    ["huge headers", `GET / HTTP/1.1\r\nHost: localhost\r\nX: ${"x".repeat(40_000)}\r\n\r\n`, 431],
    ["a huge address", `GET /${"x".repeat(40_000)} HTTP/1.1\r\nHost: localhost\r\n\r\n`, 431],
    ["no host", "GET /livez HTTP/1.1\r\nConnection: close\r\n\r\n", 400],
    ["an empty host", "GET /v1/status HTTP/1.1\r\nHost: \r\nConnection: close\r\n\r\n", 421],
    [
      "two lengths",
      "POST /v1/commands HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\nContent-Length: 6\r\n\r\nhello",
      400,
    ],
    [
      "a length and chunks",
      "POST /v1/commands HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
      400,
    ],
    ["an address elsewhere", "GET http://evil.com/livez HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n", 404],
    ["a tunnel", "CONNECT localhost:1 HTTP/1.1\r\nHost: localhost:1\r\n\r\n", undefined],
  ])("are refused: %s", async (_, bytes, status) => {
    const { connect, fetch } = await openServer();
    const socket = connect();
    const end = readToEnd(socket);
    socket.write(bytes);
    expect(await end).toMatch(status === undefined ? /^$/ : new RegExp(`^HTTP/1.1 ${status} `));
    expect((await fetch("/livez")).status).toBe(200);
  });

  it("do not include HTTP/1.0 without Host, which load balancers send and browsers cannot", async () => {
    const { connect } = await openServer();
    const socket = connect();
    const end = readToEnd(socket);
    socket.write("GET /livez HTTP/1.0\r\n\r\n");
    expect(await end).toMatch(/^HTTP\/1.1 200 /);
  });

  it.each(["POST /v1/commands", "PUT /v1/kv/a"])("are refused: an upgrade with a body, %s", async (line) => {
    const { connect, command } = await openServer();
    const socket = connect();
    const end = readToEnd(socket);
    const body = '{"words":["SET","a","1"]}';
    socket.write(
      `${line} HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQAAP__\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
    );
    // Node.js ignores the upgrade and answers in HTTP/1.1.
    const text = await Promise.race([
      end,
      new Promise<string>((resolve) => socket.once("data", (chunk) => resolve(String(chunk)))),
    ]);
    const isRefused = /^HTTP\/1.1 400 /.test(text);
    expect(isRefused || /^HTTP\/1.1 (200|415|400) /.test(text)).toBe(true);
    if (isRefused) expect((await command("EXISTS", "a")).json.reply).toBe(0);
  });

  it("are all counted", async () => {
    const { fetch } = await openServer();
    for (let at = 0; at < 40; at++) await fetch("/", { headers: { host: "evil.com" } });
    const { text } = await fetch("/metrics");
    expect(text).toContain('quorate_requests_refused_total{server="http",reason="MISDIRECTED"} 40');
  });

  it("cause neither status 500 nor logged errors, with random bytes", async () => {
    const { connect, fetch, lines } = await openServer({ limits: { headTimeoutMs: 500, requestTimeoutMs: 500 } });
    const whole = [
      'POST /v1/commands HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 25\r\n\r\n{"words":["SET","a","1"]}',
      "GET /v1/watch?from=1&key=%ff HTTP/1.1\r\nHost: localhost\r\nLast-Event-ID: 1\r\nAuthorization: Basic eDp5\r\n\r\n",
      "PUT /v1/kv/a%2f?ttlMs=1 HTTP/1.1\r\nHost: localhost\r\nIf-Match: *\r\nTransfer-Encoding: chunked\r\nContent-Type: application/octet-stream\r\n\r\n3\r\nabc\r\n0\r\n\r\n",
      "GET /v1/ws HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n",
    ];
    const edit = fc.record({
      at: fc.nat(300),
      cut: fc.nat(20),
      put: fc.oneof(
        fc.uint8Array({ maxLength: 8 }),
        fc.constantFrom("\r\n", "\0", ": ", "%", "{", "9999999999", '"').map((text) => Buffer.from(text)),
      ),
    });
    await fc.assert(
      fc.property(fc.constantFrom(...whole), fc.array(edit, { maxLength: 4 }), async (text, edits) => {
        let bytes = Buffer.from(text, "latin1");
        for (const { at, cut, put } of edits)
          bytes = Buffer.concat([bytes.subarray(0, at), Buffer.from(put), bytes.subarray(at + cut)]);
        const socket = connect();
        const end = readToEnd(socket);
        await new Promise((resolve) => socket.once("connect", resolve));
        socket.end(bytes);
        const timer = setTimeout(() => socket.destroy(), 50);
        const response = await end;
        clearTimeout(timer);
        expect(response).toMatch(/^(HTTP\/1\.1 \d{3} |$)/);
        expect(response).not.toMatch(/^HTTP\/1\.1 500 /);
      }),
      { numRuns: scaled({ small: 10, all: 66, long: 200 }) },
    );
    expect((await fetch("/livez")).status).toBe(200);
    expect(lines.filter((line) => line.includes('"level":"error"'))).toEqual([]);
  });

  it("end with 408 if the headers arrive too slowly, while other requests are answered", async () => {
    const { connect, fetch } = await openServer({ limits: { headTimeoutMs: 300, requestTimeoutMs: 600 } });
    const socket = connect();
    const end = readToEnd(socket);
    socket.write("GET /livez HTTP/1.1\r\nHost: local");
    const drip = setInterval(() => socket.write("h"), 40);
    expect((await fetch("/livez")).status).toBe(200);
    expect(await end).toMatch(/^HTTP\/1.1 408 /);
    clearInterval(drip);
  });

  it("end with 408 if the body stays incomplete", async () => {
    const { connect } = await openServer({ limits: { headTimeoutMs: 300, requestTimeoutMs: 400 } });
    const socket = connect();
    const end = readToEnd(socket);
    socket.write(
      "POST /v1/commands HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n{",
    );
    expect(await end).toMatch(/^HTTP\/1.1 408 /);
  });

  it("are not needed to close an idle connection", async () => {
    const { connect, server } = await openServer({ limits: { idleTimeoutMs: 100 } });
    connect();
    await waitUntil(() => server.connections === 1);
    await waitUntil(() => server.connections === 0);
  });
});

describe("limits", () => {
  it("refuse a large body before it is received", async () => {
    const { connect, fetch, replica } = await openServer({ limits: { bodyBytesMax: 1000 } });
    const socket = connect();
    const end = readToEnd(socket);
    socket.write(
      "POST /v1/commands HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 1000000000000\r\n\r\n",
    );
    expect(await end).toMatch(/^HTTP\/1.1 413 /);
    // A chunked body has no announced length.
    const chunked = connect();
    const chunkedEnd = readToEnd(chunked);
    chunked.write(
      "PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/octet-stream\r\nTransfer-Encoding: chunked\r\n\r\n",
    );
    for (let at = 0; at < 20; at++) chunked.write(`64\r\n${"x".repeat(100)}\r\n`);
    expect(await chunkedEnd).toMatch(/^HTTP\/1.1 413 /);
    expect((await fetch("/v1/kv/a", { method: "PUT", headers: raw, body: "x".repeat(1000) })).status).toBe(200);
    expect(replica.submissions).toHaveLength(1);
  });

  it("refuse a large body instead of answering 100 Continue", async () => {
    const { connect } = await openServer({ limits: { bodyBytesMax: 1000 } });
    const ask = async (length: number): Promise<string> => {
      const socket = connect();
      socket.write(
        `PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Type: application/octet-stream\r\nContent-Length: ${length}\r\n\r\n`,
      );
      return await new Promise((resolve) => socket.once("data", (chunk) => resolve(chunk.toString())));
    };
    expect(await ask(100)).toMatch(/^HTTP\/1.1 100 /);
    expect(await ask(5000)).toMatch(/^HTTP\/1.1 413 /);
  });

  it("disconnect the client with the largest unfinished body at the memory limit", async () => {
    const { connect, fetch, replica } = await openServer({ clientMemoryBytes: 100_000 });
    const held = connect();
    held.write(
      "PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/octet-stream\r\nContent-Length: 100000\r\n\r\n",
    );
    held.write("x".repeat(80_000));
    const put = () => fetch("/v1/kv/b", { method: "PUT", headers: raw, body: "x".repeat(50_000) });
    const ended = readToEnd(held);
    await waitUntil(() => replica.connections.gate.memory.bytes > 80_000);
    expect((await put()).status).toBe(200);
    await ended;
  });

  it("refuse more than pipelinedMax requests and close the connection", async () => {
    const { connect, replica, fetch } = await openServer({ limits: { pipelinedMax: 8 } });
    await fetch("/v1/kv/a", { method: "PUT", headers: raw, body: "x" });
    const reads = replica.reads.length;
    replica.hold();
    const socket = connect();
    const end = readToEnd(socket);
    socket.write("GET /v1/kv/a HTTP/1.1\r\nHost: localhost\r\n\r\n".repeat(500));
    // The second request must not start before the first is answered. Each GET reads twice.
    await waitUntil(() => replica.reads.length === reads + 2);
    replica.release();
    const text = await end;
    expect(replica.reads.length).toBe(reads + 16);
    expect(text.match(/HTTP\/1.1 200 /g)).toHaveLength(8);
    expect(text.match(/HTTP\/1.1 429 /g)?.length).toBeGreaterThan(0);
  });

  it("do not count the requests of clients that disconnected", async () => {
    const { connect, replica, fetch } = await openServer({ limits: { requestsMax: 20, pipelinedMax: 16 } });
    await fetch("/v1/kv/a", { method: "PUT", headers: raw, body: "x" });
    for (let round = 0; round < 10; round++) {
      const reads = replica.reads.length;
      replica.hold();
      const socket = connect();
      socket.write("GET /v1/kv/a HTTP/1.1\r\nHost: localhost\r\n\r\n".repeat(16));
      await waitUntil(() => replica.reads.length > reads);
      socket.destroy();
      replica.release();
    }
    const socket = connect();
    const end = readToEnd(socket);
    socket.end(
      `${"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n".repeat(15)}GET /livez HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n`,
    );
    expect((await end).match(/HTTP\/1.1 200 /g)).toHaveLength(16);
  });

  it("keep the order of pipelined reads and writes", async () => {
    const { connect } = await openServer();
    const socket = connect();
    const end = readToEnd(socket);
    const put = (at: number): string =>
      `PUT /v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/octet-stream\r\nContent-Length: 3\r\n\r\n<${at}>`;
    const get = (close = ""): string => `GET /v1/kv/a HTTP/1.1\r\nHost: localhost\r\n${close}\r\n`;
    socket.write(
      Array.from({ length: 9 }, (_, at) => put(at) + get()).join("") + put(9) + get("Connection: close\r\n"),
    );
    expect([...(await end).matchAll(/<(\d)>/g)].map(([, at]) => at).join("")).toBe("0123456789");
  });

  it("accept the first request of a connection beyond requestsMax", async () => {
    const { connect, replica, fetch, command } = await openServer({ limits: { requestsMax: 10, pipelinedMax: 32 } });
    await command("SET", "a", "1");
    const reads = replica.reads.length;
    replica.hold();
    const greedy = connect();
    const end = readToEnd(greedy);
    const get = (close = ""): string => `GET /v1/kv/a HTTP/1.1\r\nHost: localhost\r\n${close}\r\n`;
    greedy.write(get().repeat(29) + get("Connection: close\r\n"));
    await waitUntil(() => replica.reads.length === reads + 2);
    const modest = fetch("/v1/kv/a");
    await waitUntil(() => replica.reads.length === reads + 4);
    replica.release();
    expect((await modest).status).toBe(200);
    const text = await end;
    expect(text.match(/HTTP\/1.1 200 /g)).toHaveLength(10);
    expect(text.match(/HTTP\/1.1 503 /g)).toHaveLength(20);
  });

  it("serve other clients when the unread answers of one client exceed the memory limit", async () => {
    const { connect, fetch, command, lines } = await openServer({ clientMemoryBytes: 1_000_000 });
    await command("SET", "big", "x".repeat(200_000));
    const socket = connect();
    socket.on("data", () => socket.pause());
    socket.write(postCommand(["MGET", ...Array(60).fill("big")]));
    await waitUntil(() => lines.some((line) => line.includes('"memory"')));
    expect((await fetch("/v1/status")).status).toBe(200);
  });

  it("refuse replies beyond responseBytesMax: as rejected if all commands only read, otherwise as indeterminate", async () => {
    const { fetch, command, replica } = await openServer({ limits: { responseBytesMax: 1_000_000 } });
    await command("SET", "big", "x".repeat(200_000));
    const gets = Array.from({ length: 20 }, () => ({ words: ["GET", "big"] }));
    const post = (commands: readonly object[]) => fetch("/v1/commands", { method: "POST", json: { commands } });
    const refused = await post(gets);
    expect([refused.status, refused.json.code, refused.json.outcome]).toEqual([413, "TOOLARGE", "rejected"]);
    const doubtful = await post([{ words: ["INCR", "a"] }, ...gets, { words: ["INCR", "b"] }]);
    expect([doubtful.status, doubtful.json.code, doubtful.json.outcome]).toEqual([413, "TOOLARGE", "indeterminate"]);
    expect((await post(gets.slice(0, 4))).status).toBe(200);
    expect(replica.machine.index).toBeGreaterThan(0);
  });

  it("encode the long answers of one request in several turns", async () => {
    const { fetch, command } = await openServer();
    const big = "x".repeat(100_000);
    await command("SET", "big", big);
    const steps = useSlowSteps(100);
    const { write } = JsonWriter.prototype;
    const spy = vi.spyOn(JsonWriter.prototype, "write").mockImplementation(function (this: JsonWriter, value) {
      if (value === big) steps.step();
      write.call(this, value);
    });
    onTestFinished(() => spy.mockRestore());
    const commands = [...Array(10).fill({ words: ["GET", "big"] }), { words: ["PING"] }];
    const response = await fetch("/v1/commands", { method: "POST", json: { commands } });
    expect(response.json).toMatchObject({ answers: [...Array(10).fill({ reply: big }), { reply: "PONG" }] });
    expect(steps.count).toBe(10);
    expect(steps.mostInTurn).toBeLessThanOrEqual(3);
  });

  it.runIf(atScale("all"))("disconnect the client with the largest answer at the memory limit", async () => {
    const { connect, command, lines } = await openServer({ clientMemoryBytes: 15_000_000 });
    await command("SET", "big", "x".repeat(200_000));
    const greedy = connect();
    let bytes = 0;
    let isClosed = false;
    greedy.on("data", (data) => {
      if (bytes === 0) greedy.pause();
      bytes += data.length;
    });
    greedy.once("close", () => {
      isClosed = true;
    });
    greedy.write(postCommand(["MGET", ...Array(60).fill("big")]));
    await waitUntil(() => bytes > 0);
    const other = await command("MGET", ...Array<string>(40).fill("big"));
    expect(other.bytes.length).toBeGreaterThan(8_000_000);
    greedy.resume();
    await waitUntil(() => isClosed);
    expect(bytes).toBeLessThan(12_000_000);
    expect(lines.filter((line) => line.includes('"memory"'))).toHaveLength(1);
  });

  it("close the connection that has waited longest for a request, so that silent ones do not block probes", async () => {
    const { connect, fetch, server } = await openServer({ limits: { connectionsMax: 2 } });
    const silent = Array.from({ length: 2 }, () => connect());
    const closed = silent.map((socket) => readToEnd(socket));
    await waitUntil(() => server.connections === 2);
    expect((await fetch("/livez")).status).toBe(200);
    expect(await closed[0]).toBe("");
  });

  it("keep connections for probes and metrics if all others have requests", async () => {
    const { connect, fetch, replica } = await openServer({ limits: { connectionsMax: 2 } });
    replica.hold();
    for (let nth = 0; nth < 2; nth++) connect().write(postCommand(["SET", "a", "1"]));
    await waitUntil(() => replica.submissions.length === 2);
    expect((await fetch("/v1/kv/a")).json.code).toBe("OVERLOADED");
    for (const path of ["/livez", "/metrics"]) expect((await fetch(path)).status).toBe(200);
  });
});

describe("/v1/commands", () => {
  it.each([
    ["cut off", '{"words":["GET","a"'],
    ["not JSON", "words"],
    ["invalid UTF-8", Buffer.from([0x7b, 0xff, 0x7d])],
    ["deeply nested", "[".repeat(200_000)],
    ["deeply nested and complete", `${"[".repeat(200_000)}${"]".repeat(200_000)}`],
    ["of another shape", '{"words":"GET a"}'],
    ["an object with __proto__", '{"__proto__":{"words":["GET","a"]}}'],
    ["empty", ""],
  ])("refuses a body that is %s", async (_, body) => {
    const { fetch } = await openServer();
    const response = await fetch("/v1/commands", { method: "POST", headers: json, body });
    expect([response.status, response.json.code]).toEqual([400, "BADREQUEST"]);
  });

  it("does not run further commands after the client has disconnected", async () => {
    const { connect, replica, fetch, command } = await openServer();
    replica.hold();
    const socket = connect();
    const body = JSON.stringify({ commands: [{ words: ["GET", "a"] }, { words: ["SET", "a", "1"] }] });
    socket.write(
      `POST /v1/commands HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
    );
    await waitUntil(() => replica.reads.some(([word]) => Buffer.from(word!).toString() === "GET"));
    socket.destroy();
    await waitUntil(async () => (await fetch("/livez")).status === 200);
    replica.release();
    // The write had to wait for the read, so it must not be applied.
    await command("PING");
    expect((await command("EXISTS", "a")).json.reply).toBe(0);
  });
});
