import { once } from "node:events";
import { connect } from "node:net";
import type { Duplex } from "node:stream";
import { setTimeout as pause } from "node:timers/promises";
import type { ClientServer } from "@quorate/server";
import { expect, it, onTestFinished } from "vitest";
import { openServer } from "./open-server.ts";

const UPGRADE =
  "GET /v1/tunnels/other HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n";

/**
 * Asks the HTTP server for a WebSocket that tunnels to another server of the replica, which is a fake here. The client never
 * closes its side of the connection. In the result, `streams` has the tunneled streams that the fake server has accepted.
 */
async function upgrade(headers = "", limits = {}) {
  const connection = { isAllowedIn: true };
  const streams: Duplex[] = [];
  const other: ClientServer = {
    name: "other",
    address: "",
    connections: 0,
    renewCertificate: () => {},
    close: async () => {},
    tunnel: {
      commands: [],
      accept(stream) {
        streams.push(stream.on("error", () => {}).resume());
        return connection;
      },
    },
  };
  const { port } = await openServer({ servers: [other], limits });
  const socket = connect({ port, host: "127.0.0.1", allowHalfOpen: true }).on("error", () => {});
  onTestFinished(() => void socket.destroy());
  socket.write(`${UPGRADE}${headers}\r\n`);
  return { answer: String(await once(socket, "data")), connection, socket, streams };
}

it("a tunnel closes after its client has signed out", async () => {
  const { connection, socket } = await upgrade("", { headTimeoutMs: 50 });
  await pause(120);
  connection.isAllowedIn = false;
  expect(String(await once(socket, "data"))).toContain("not signed in");
});

it("a page of another origin gets no tunnel", async () => {
  const { answer, streams } = await upgrade("Origin: https://evil.example.com\r\n");
  expect([answer.slice(0, 12), streams]).toEqual(["HTTP/1.1 403", []]);
});

// The library would wait 30 s for the client. The other server could not free the client's buffers meanwhile.
it("a tunnel closes at an invalid frame without the help of its client", { timeout: 10_000 }, async () => {
  const { socket, streams } = await upgrade();
  const closed = new Promise((resolve) => streams[0]!.once("close", resolve));
  socket.write(Buffer.from([0xff, 0x80, 0, 0, 0, 0]));
  await closed;
  expect(streams[0]!.destroyed).toBe(true);
});
