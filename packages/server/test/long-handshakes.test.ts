// The length and the time of a handshake, in which OpenSSL checks each signature of a client's chain.
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { connect } from "node:net";
import { Duplex } from "node:stream";
import { type ConnectionOptions, connect as connectTls, createServer, TLSSocket } from "node:tls";
import { atEnd, useSlowSteps, waitUntil } from "@quorate/test-kit";
import { forgedChain } from "@quorate/test-kit/forged-chain";
import { clientHello } from "@quorate/test-kit/tls-records";
import { describe, expect, it, vi } from "vitest";
import { tlsOptions } from "../src/certificates.ts";
import { readClientCertificates } from "../src/client-certificates.ts";
import { ignore, openGate } from "./open-gate.ts";

async function openPort() {
  const identity = forgedChain(0);
  const server = createServer(tlsOptions({ ...identity, ca: identity.cert }));
  readClientCertificates(server);
  const opened = await openGate({ server, bytesMax: Infinity });
  /** Connects a client that sends all records of one turn in one write. */
  function dial(options: ConnectionOptions): TLSSocket {
    const tcp = connect(opened.address).on("error", ignore);
    const socket = new Duplex({
      read() {},
      write(bytes, _, done) {
        tcp.cork();
        tcp.write(bytes);
        setTimeout(() => tcp.uncork(), 5);
        done();
      },
    });
    tcp.on("data", (bytes) => socket.push(bytes));
    atEnd(() => tcp.destroy());
    return connectTls({ ...options, socket, rejectUnauthorized: false }).on("error", ignore);
  }
  return { ...opened, dial, server };
}

/** Returns the certificate that OpenSSL has taken from the next refused client. No event shows it before the socket frees it. */
function certificateOfRefused(): Promise<unknown> {
  const { destroy } = TLSSocket.prototype;
  atEnd(() => (TLSSocket.prototype.destroy = destroy));
  return new Promise((resolve) => {
    TLSSocket.prototype.destroy = function (error) {
      const { _parent, ssl } = this as unknown as { _parent: Duplex; ssl: { getPeerX509Certificate(): unknown } };
      if (error?.message.includes("too long"))
        _parent.prependListener("close", () => resolve(ssl.getPeerX509Certificate()));
      return destroy.call(this, error);
    };
  });
}

describe.each(["TLSv1.2", "TLSv1.3"] as const)("with %s", (maxVersion) => {
  it("a long chain is refused before its signatures are checked", async () => {
    const { dial } = await openPort();
    dial({ ...forgedChain(70), maxVersion });
    expect(await certificateOfRefused()).toBeUndefined();
  });

  it("a chain of 8 KiB is accepted, and the input behind it arrives in order", async () => {
    const { dial, server } = await openPort();
    const input = randomBytes(300_000);
    dial({ ...forgedChain(6), maxVersion }).write(input);
    const [socket] = (await once(server, "secureConnection")) as [TLSSocket];
    const chunks: Buffer[] = [];
    socket.on("data", (chunk: Buffer) => chunks.push(chunk));
    await waitUntil(() => Buffer.concat(chunks).length >= input.length);
    expect(Buffer.concat(chunks).equals(input)).toBe(true);
  });
});

it("a long chain that arrives together with its hello is not checked", async () => {
  const { pair } = await openPort();
  // In TLS 1.2, the certificates are not encrypted, so a client can send them without waiting for the server.
  const entries = forgedChain(30)
    .cert.match(/(?<=-\n)[^-]+/g)!
    .map((text) => Buffer.from(text, "base64"));
  const sized = (bytes: Buffer): Buffer => Buffer.concat([Buffer.of(0, bytes.length >> 8, bytes.length & 255), bytes]);
  const message = Buffer.concat([Buffer.of(11), sized(sized(Buffer.concat(entries.map(sized))))]);
  const records = [await clientHello({ maxVersion: "TLSv1.2" })];
  for (let at = 0; at < message.length; at += 16_000)
    records.push(Buffer.of(22, 3, 3), sized(message.subarray(at, at + 16_000)).subarray(1));
  const { far } = await pair();
  far.write(Buffer.concat(records));
  expect(await certificateOfRefused()).toBeUndefined();
});

it("a renegotiation cannot contain certificates", async () => {
  const { dial, server } = await openPort();
  // The gate closes the connection, but OpenSSL finishes the read, which can have a whole chain. A real client needs several reads.
  const refusal = vi.spyOn(TLSSocket.prototype, "disableRenegotiation").mockReturnValue();
  atEnd(() => refusal.mockRestore());
  const far = dial({ ...forgedChain(0), maxVersion: "TLSv1.2" });
  const [[near]] = await Promise.all([once(server, "secureConnection"), once(far, "secureConnect")]);
  expect(near.getPeerX509Certificate()).toBeDefined();
  far.resume().renegotiate({}, ignore);
  await once(near.resume(), "secure");
  expect(near.getPeerX509Certificate()).toBeUndefined();
});

it("refused renegotiations take turns by their time", async () => {
  const { address, pair } = await openPort();
  const clients = [] as TLSSocket[];
  const steps = useSlowSteps(100);
  for (let at = 0; at < 10; at++) {
    const far = connectTls({ ...address, maxVersion: "TLSv1.2", rejectUnauthorized: false });
    const [{ near }] = await Promise.all([pair(far, "secureConnection"), once(far, "secureConnect")]);
    near.resume().prependOnceListener("error", steps.step);
    clients.push(far);
  }
  for (const far of clients) far.resume().renegotiate({}, ignore);
  await waitUntil(() => steps.count === clients.length);
  expect(steps.mostInTurn).toBeLessThanOrEqual(2);
});

it("slow handshakes take turns by their time, and none is left out", async () => {
  const { dial, server } = await openPort();
  const identity = forgedChain(0);
  const steps = useSlowSteps(100);
  server.prependListener("secureConnection", steps.step);
  for (let at = 0; at < 20; at++) dial(identity);
  await waitUntil(() => steps.count === 20);
  // The time of a turn begins with its first event, which follows the first step.
  expect(steps.mostInTurn).toBeLessThanOrEqual(2);
});
