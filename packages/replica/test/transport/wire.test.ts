import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { atEnd } from "@quorate/test-kit";
import { useTestClock } from "@quorate/test-kit/clock";
import { expect, it, vi } from "vitest";
import { makeKeyPair } from "../../src/crypto/keys.ts";
import { TlsIdentity } from "../../src/transport/tls-identity.ts";
import { Wire } from "../../src/transport/wire.ts";
import { rawTcp } from "./raw-peer.ts";

it("a connection closes if its time to finish ends while its orderly close is pending", async () => {
  const identity = new TlsIdentity(makeKeyPair().privateKey);
  const server = createServer((socket) =>
    identity
      .accept(socket)
      .on("error", () => {})
      .resume(),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  atEnd(() => void server.close());
  const raw = await rawTcp((server.address() as AddressInfo).port);
  const socket = identity.connect(raw);
  await once(socket, "secureConnect");
  const errors: unknown[] = [];
  raw.on("error", (error) => errors.push(error));
  useTestClock();
  const finished = new Wire(raw, socket, 16, { frame() {}, ended() {}, drained() {} }).finish(1);
  // The socket begins its shutdown in the next tick, and the event loop ends it.
  await new Promise((resolve) => process.nextTick(resolve));
  vi.advanceTimersByTime(1);
  await finished;
  expect(errors).toEqual([]);
});
