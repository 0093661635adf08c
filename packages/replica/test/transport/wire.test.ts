import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import { atEnd, usedBytes } from "@quorate/test-kit";
import { useTestClock } from "@quorate/test-kit/clock";
import { expect, it, vi } from "vitest";
import { makeKeyPair } from "../../src/crypto/keys.ts";
import { TlsIdentity } from "../../src/transport/tls-identity.ts";
import { Wire } from "../../src/transport/wire.ts";
import { rawTcp } from "./raw-peer.ts";

const OWNER = { frame() {}, ended() {}, drained() {} };

/**
 * Opens a TLS connection on the loopback interface, and returns the client's TCP socket and TLS socket. `serve` gets the same two
 * sockets of the server's side.
 */
async function connectPair(serve: (raw: Socket, socket: TLSSocket) => void): Promise<readonly [Socket, TLSSocket]> {
  const identity = new TlsIdentity(makeKeyPair().privateKey);
  const server = createServer((raw) =>
    serve(
      raw,
      identity.accept(raw).on("error", () => {}),
    ),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  atEnd(() => void server.close());
  const raw = await rawTcp((server.address() as AddressInfo).port);
  const socket = identity.connect(raw);
  await once(socket, "secureConnect");
  return [raw, socket];
}

it.each(["flush", "finish"] as const)(
  "many tiny queued frames take little memory, and %s sends them in order",
  async (send) => {
    const count = 300_000;
    let inOrder = 0;
    const frame = (bytes: Uint8Array): void => {
      if (Buffer.from(bytes).readUInt32BE() === inOrder) inOrder++;
    };
    const pair = await connectPair((raw, socket) => new Wire(raw, socket, 16, { ...OWNER, frame }));
    const wire = new Wire(...pair, 16, OWNER);
    atEnd(() => wire.reset());
    const before = usedBytes();
    for (let nth = 0; nth < count; nth++) {
      const bytes = Buffer.alloc(4);
      bytes.writeUInt32BE(nth);
      wire.send(bytes);
    }
    expect(wire.backlogBytes).toBe(8 * count);
    // Separate frames would take more than twenty times their size.
    expect(usedBytes() - before).toBeLessThan(4 * wire.backlogBytes);
    await wire[send](60_000);
    await expect.poll(() => inOrder).toBe(count);
  },
);

it("a connection closes if its time to finish ends while its orderly close is pending", async () => {
  const [raw, socket] = await connectPair((_, accepted) => accepted.resume());
  const errors: unknown[] = [];
  raw.on("error", (error) => errors.push(error));
  useTestClock();
  const finished = new Wire(raw, socket, 16, OWNER).finish(1);
  // The socket begins its shutdown in the next tick, and the event loop ends it.
  await new Promise((resolve) => process.nextTick(resolve));
  vi.advanceTimersByTime(1);
  await finished;
  expect(errors).toEqual([]);
});

it("a wire ends when the peer that has dialed sends a broken TLS record", async () => {
  const identity = new TlsIdentity(makeKeyPair().privateKey);
  const server = createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  atEnd(() => void server.close());
  const [[raw], far] = await Promise.all([once(server, "connection"), rawTcp((server.address() as AddressInfo).port)]);
  const carrier = new Duplex({ read() {}, write: (bytes, _, done) => far.write(bytes, done) });
  far.on("data", (bytes) => carrier.push(bytes));
  identity.connect(carrier as Socket).on("error", () => {});
  const socket = identity.accept(raw);
  await once(socket, "secure");
  far.removeAllListeners("data").write(Buffer.alloc(10_000, 23));
  expect(await new Promise((ended) => new Wire(raw, socket, 16, { ...OWNER, ended }))).toBe("failed");
});
