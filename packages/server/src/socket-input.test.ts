import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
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
