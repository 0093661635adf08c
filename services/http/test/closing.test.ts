import { get, type IncomingMessage } from "node:http";
import { request as tlsRequest } from "node:https";
import { connect } from "node:net";
import { makeKeyPair } from "@quorate/replica";
import { makeCertificate } from "@quorate/replica/internals";
import { waitUntil } from "@quorate/test-kit";
import { describe, expect, it, onTestFinished } from "vitest";
import { WebSocket } from "ws";
import { openServer } from "./open-server.ts";

describe("HttpServer.close", () => {
  it("answers running requests and refuses new connections", async () => {
    const { server, replica, command, port } = await openServer();
    replica.hold();
    const write = command("SET", "a", "1");
    await waitUntil(() => replica.submissions.length === 1);
    const closing = server.close();
    await expect(command("SET", "b", "1")).rejects.toThrow(/ECONNREFUSED|ECONNRESET/);
    replica.release();
    const response = await write;
    expect([response.status, response.json.reply, response.headers["connection"]]).toEqual([200, "OK", "close"]);
    await closing;
    await server.close();
    expect(server.connections).toBe(0);
    await expect(
      new Promise((resolve, reject) => connect(port, "127.0.0.1").once("connect", resolve).once("error", reject)),
    ).rejects.toThrow("ECONNREFUSED");
  });

  it("ends watches with the code unavailable, on event streams and WebSockets", async () => {
    const { server, port } = await openServer();
    const response = await new Promise<IncomingMessage>((resolve) => {
      get({ port, host: "127.0.0.1", path: "/v1/watch", agent: false }, resolve);
    });
    let text = "";
    response.on("data", (chunk) => {
      text += chunk;
    });
    const socket = new WebSocket(`ws://127.0.0.1:${port}/v1/ws`);
    const messages: string[] = [];
    socket.on("message", (data) => messages.push(String(data)));
    await new Promise((resolve) => socket.once("open", resolve));
    socket.send('{"id":1,"kind":"watch"}');
    await waitUntil(() => messages.length === 1 && text.includes("progress"));
    const closed = new Promise<number>((resolve) => socket.once("close", resolve));
    await server.close();
    expect(text).toContain('event: end\ndata: {"kind":"end","code":"unavailable"');
    expect(messages.at(-1)).toContain('"kind":"end"');
    expect(await closed).toBe(1001);
  });

  it("answers the commands of a WebSocket before it closes the WebSocket", async () => {
    const { server, port, replica } = await openServer();
    const socket = new WebSocket(`ws://127.0.0.1:${port}/v1/ws`);
    const messages: string[] = [];
    socket.on("message", (data) => messages.push(String(data)));
    await new Promise((resolve) => socket.once("open", resolve));
    replica.hold();
    socket.send('{"id":1,"kind":"command","words":["SET","a","1"]}');
    await waitUntil(() => replica.submissions.length === 1);
    const closing = server.close();
    replica.release();
    await closing;
    await waitUntil(() => messages.length === 1);
    expect(JSON.parse(messages[0]!)).toMatchObject({ id: 1, outcome: "committed" });
  });

  it("closes connections with running requests after closeGraceMs", async () => {
    const { server, replica, command } = await openServer({ limits: { closeGraceMs: 50 } });
    replica.hold();
    const write = command("SET", "a", "1");
    await waitUntil(() => replica.submissions.length === 1);
    const [, response] = await Promise.allSettled([server.close(), write]);
    expect(response.status).toBe("rejected");
    replica.release();
  });

  it("is not needed to end watches when the replica stops", async () => {
    const { port, replica } = await openServer();
    const response = await new Promise<IncomingMessage>((resolve) => {
      get({ port, host: "127.0.0.1", path: "/v1/watch", agent: false }, resolve);
    });
    let text = "";
    response.on("data", (chunk) => {
      text += chunk;
    });
    await replica.close();
    await waitUntil(() => text.includes('"code":"unavailable"'));
  });
});

describe("startHttpServer", () => {
  it("returns the address, and rejects if the address is in use", async () => {
    const { server, port } = await openServer();
    expect(server).toMatchObject({ name: "http", address: `127.0.0.1:${port}` });
    await expect(openServer({ listen: { host: "127.0.0.1", port } })).rejects.toMatchObject({
      code: "listen-failed",
      message: expect.stringContaining(`127.0.0.1:${port} (EADDRINUSE)`),
    });
  });

  it("accepts only TLS if a certificate is configured", async () => {
    const { privateKey } = makeKeyPair();
    const cert = makeCertificate(privateKey);
    const key = privateKey.export({ type: "pkcs8", format: "pem" }).toString();
    const { port } = await openServer({ tls: { cert, key } });
    const status = await new Promise<number | undefined>((resolve, reject) => {
      tlsRequest(
        { port, host: "127.0.0.1", path: "/v1/status", ca: cert, checkServerIdentity: () => undefined, agent: false },
        (response) => {
          response.resume();
          resolve(response.statusCode);
        },
      )
        .once("error", reject)
        .end();
    });
    expect(status).toBe(200);
    const plain = connect(port, "127.0.0.1");
    onTestFinished(() => void plain.destroy());
    plain.on("error", () => {});
    plain.write("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
    await new Promise((resolve) => plain.once("close", resolve));
  });
});
