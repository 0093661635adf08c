// A listener behind a gate of its own.
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { createServer as createTlsServer, type TlsOptions } from "node:tls";
import { atEnd, waitUntil } from "@quorate/test-kit";
import { vi } from "vitest";
import { Gate, gatedClient } from "../src/gate/gate.ts";
import type { Instruments, Labels } from "../src/instruments.ts";
import { SILENT } from "../src/log.ts";

export const ignore = (): void => {};
const psk = Buffer.alloc(32, 1);
const ciphers = "TLS_AES_128_GCM_SHA256:PSK-AES128-GCM-SHA256";
export const TLS = { ciphers, pskCallback: () => ({ psk, identity: "test" }), checkServerIdentity: () => undefined };
export const tlsServer = (options: TlsOptions = {}): Server =>
  createTlsServer({ ...options, ciphers, pskCallback: () => psk });

export async function openGate({ hasUsers = false, server = createServer() as Server, bytesMax = 1_000_000 } = {}) {
  const measured = { isShort: (): boolean => false, collectGarbage: vi.fn() };
  const gate = new Gate(measured);
  // This runs last, when all sockets are closed.
  atEnd(() => waitUntil(() => gate.isEmpty, "an empty gate"));
  const reasons: unknown[] = [];
  const lines: object[] = [];
  const counter = () => ({ inc: ({ reason }: Labels) => reasons.push(reason) });
  gate.limitMemory(bytesMax);
  gate.guard(server, "test", {
    access: { anonymous: hasUsers ? undefined : "" },
    instruments: { counter, gauge: ignore } as unknown as Instruments,
    logger: { ...SILENT, warn: (facts) => lines.push(facts) },
  });
  server.on("connection", (socket) => atEnd(() => socket.destroy()));
  await once(server.listen(0, "127.0.0.1"), "listening");
  atEnd(() => server.close());
  const address = { host: "127.0.0.1", port: (server.address() as AddressInfo).port };
  async function pair(far: Socket = connect(address), event = "connection") {
    atEnd(() => far.destroy());
    far.on("error", ignore);
    const [near] = (await once(server, event)) as [Socket];
    return { client: gatedClient(near), far, near: near.on("error", ignore) };
  }
  return { address, gate, lines, measured, pair, reasons };
}
