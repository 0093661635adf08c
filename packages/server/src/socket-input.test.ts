import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { connect as connectTls, createServer as createTlsServer } from "node:tls";
import { expect, it, onTestFinished } from "vitest";
import { onInput } from "./socket-input.ts";

async function socketPair(): Promise<readonly [Socket, Socket]> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const sender = connect((server.address() as AddressInfo).port, "127.0.0.1");
  const [[receiver]] = await Promise.all([once(server, "connection"), once(sender, "connect")]);
  server.close();
  onTestFinished(() => {
    for (const socket of [sender, receiver]) socket.destroy();
  });
  return [sender, receiver];
}

/** Returns the two ends of a local TLS connection. It uses a pre-shared key instead of a certificate. */
async function tlsSocketPair(): Promise<readonly [Socket, Socket]> {
  const psk = randomBytes(32);
  const server = createTlsServer({ pskCallback: () => psk }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const sender = connectTls({
    host: "127.0.0.1",
    port: (server.address() as AddressInfo).port,
    pskCallback: () => ({ psk, identity: "test" }),
    checkServerIdentity: () => undefined,
  });
  const [[receiver]] = await Promise.all([once(server, "secureConnection"), once(sender, "secureConnect")]);
  server.close();
  onTestFinished(() => {
    for (const socket of [sender, receiver]) socket.destroy();
  });
  return [sender, receiver];
}

it.each([
  ["plain", socketPair],
  ["TLS", tlsSocketPair],
])("onInput bypasses the stream at both ends of a %s connection", async (_, createPair) => {
  const sockets = await createPair();
  const sent = randomBytes(200_000);
  let streamEvents = 0;
  const received = sockets.map(async (socket) => {
    const pieces: Buffer[] = [];
    onInput(socket, (bytes) => pieces.push(bytes));
    socket.on("data", () => streamEvents++);
    socket.end(sent);
    await once(socket, "end");
    return Buffer.concat(pieces).equals(sent);
  });
  expect(await Promise.all(received)).toEqual([true, true]);
  expect(streamEvents).toBe(0);
});

it("onInput delivers all bytes in order and buffers few when the listener pauses", async () => {
  const [sender, receiver] = await socketPair();
  const sent = randomBytes(8 * 1024 * 1024);
  const pieces: Buffer[] = [];
  let buffered = 0;
  onInput(receiver, (bytes) => {
    expect(receiver.isPaused()).toBe(false);
    buffered = Math.max(buffered, receiver.readableLength);
    if (pieces.push(bytes) % 3 !== 0) return;
    receiver.pause();
    setTimeout(() => receiver.resume(), 1);
  });
  sender.end(sent);
  await once(receiver, "end");
  expect(Buffer.concat(pieces).equals(sent)).toBe(true);
  expect(buffered).toBeLessThanOrEqual(256 * 1024);
});

it("a paused socket notices that the connection was reset", async () => {
  const [sender, receiver] = await socketPair();
  onInput(receiver, () => undefined);
  receiver.pause();
  sender.resetAndDestroy();
  expect(await once(receiver, "error")).toMatchObject([{ code: "ECONNRESET" }]);
});
