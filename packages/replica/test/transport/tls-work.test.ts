// The work of TLS between members. The clock jumps at each event of the replica, so these tests count events.
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { Duplex } from "node:stream";
import { connect as connectTls, TLSSocket } from "node:tls";
import { atEnd, useSlowSteps, waitUntil } from "@quorate/test-kit";
import { forgedChain } from "@quorate/test-kit/forged-chain";
import { clientHello, EMPTY_WORK, takeOverTls } from "@quorate/test-kit/tls-records";
import { expect, it, vi } from "vitest";
import { makeCertificate } from "../../src/crypto/certificate.ts";
import { makeKeyPair } from "../../src/crypto/keys.ts";
import { FrameReader } from "../../src/transport/frame-reader.ts";
import { inquire } from "../../src/transport/inquiry.ts";
import { TlsIdentity } from "../../src/transport/tls-identity.ts";
import { closed, rawTcp, rawTls } from "./raw-peer.ts";
import { TEST_TUNING, TlsCluster } from "./tls-cluster.ts";

const CLIENTS = 20;
const RECORDS = 200;

async function openPort() {
  const cluster = new TlsCluster(1, { handshakeMs: 60_000 });
  const transport = cluster.transport(0);
  atEnd(() => transport.close());
  await transport.open({ up() {}, down() {}, frame() {}, inquiry: async () => null });
  const { port } = cluster.address(0)!;
  const connect = async () => {
    const tcp = await rawTcp(port);
    atEnd(() => tcp.destroy());
    return tcp;
  };
  return { connect, port, transport };
}

it.each(Object.entries(EMPTY_WORK))("strangers that send %s at once take turns", async (kind, make) => {
  const { connect, transport } = await openPort();
  const { privateKey } = makeKeyPair();
  const identity = { key: privateKey.export({ format: "pem", type: "pkcs8" }), cert: makeCertificate(privateKey) };
  const clients = [];
  for (let at = 0; at < CLIENTS; at++) clients.push(await takeOverTls(await connect(), identity));
  // Four zeros are a keep-alive, which a peer may send before its hello.
  const bursts = clients.map((client) => make(client, RECORDS));
  const steps = useSlowSteps(4);
  const { emit } = TLSSocket.prototype;
  const { feed } = FrameReader.prototype;
  atEnd(() => vi.restoreAllMocks());
  vi.spyOn(TLSSocket.prototype, "emit").mockImplementation(function (this: TLSSocket, ...event) {
    if (event[0] === "keylog") steps.step();
    return emit.apply(this, event);
  });
  vi.spyOn(FrameReader.prototype, "feed").mockImplementation(function (this: FrameReader, chunk) {
    steps.step();
    feed.call(this, chunk);
  });
  for (const [at, { tcp }] of clients.entries()) tcp.end(bursts[at]!);
  await Promise.all(clients.map(({ tcp }) => closed(tcp)));
  // Nothing interrupts a read. The time of the first one can count for the handshakes, so two can run in one turn.
  expect(steps.mostInTurn).toBeLessThanOrEqual((3 * steps.count) / CLIENTS);
  expect(transport.facts().refused.tls).toBe(kind === "key updates" ? CLIENTS : 0);
});

it("hellos that arrive at once take turns", async () => {
  const { connect, transport } = await openPort();
  const hello = await clientHello({});
  const sockets = await Promise.all(Array.from({ length: 60 }, connect));
  await waitUntil(() => transport.facts().handshakes === sockets.length);
  const answers = useSlowSteps(0);
  for (const socket of sockets) socket.once("data", answers.step).write(hello);
  await waitUntil(() => answers.count === sockets.length);
  // The answers of two turns can arrive together.
  expect(answers.mostInTurn).toBeLessThanOrEqual(2 * 4);
});

it("the slowest group for the key exchange is refused", async () => {
  const { port } = await openPort();
  (await rawTls(port, undefined, { ecdhCurve: "X25519" })).destroy();
  await expect(rawTls(port, undefined, { ecdhCurve: "ffdhe8192" })).rejects.toThrow(/handshake failure/i);
});

it("a chain of certificates fails the handshake", async () => {
  const { connect, transport } = await openPort();
  const socket = connectTls({ ...forgedChain(1), socket: await connect(), rejectUnauthorized: false });
  await closed(socket.on("error", () => {}).resume());
  expect(transport.facts().refused.tls).toBe(1);
});

/** Starts a server with a long chain. `verified` says for each dial that has ended whether OpenSSL has checked its signatures. */
async function openLongServer({ finishes }: { readonly finishes: boolean }) {
  const identity = forgedChain(4);
  const verified = [] as boolean[];
  const { connect } = TlsIdentity.prototype;
  const server = createServer((tcp) => {
    const below = new Duplex({
      read() {},
      writev(parts, done) {
        const bytes = Buffer.concat(parts.map(({ chunk }) => chunk));
        if (finishes) tcp.write(bytes, () => done());
        else tcp.end(bytes.subarray(0, -1));
      },
    });
    const socket = new TLSSocket(below, { ...identity, isServer: true }).on("error", () => {});
    tcp.on("data", (bytes) => below.push(bytes)).on("error", () => {});
    tcp.on("close", () => socket.destroy());
  });
  atEnd(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  atEnd(() => vi.restoreAllMocks());
  vi.spyOn(TlsIdentity.prototype, "connect").mockImplementation(function (this: TlsIdentity, ...words) {
    const socket = connect.apply(this, words);
    const { destroy } = socket;
    const tls = (socket as unknown as { _handle: { verifyError(): NodeJS.ErrnoException } })._handle;
    socket.destroy = (error) => {
      // Node.js crashes if it is asked for the result before a cipher is chosen.
      if (!socket.destroyed)
        verified.push(Boolean(socket.getCipher()) && tls.verifyError().code === "CERT_SIGNATURE_FAILURE");
      return destroy.call(socket, error);
    };
    return socket;
  });
  return { address: { host: "127.0.0.1", port: (server.address() as AddressInfo).port }, verified };
}

it.each([{ finishes: true }, { finishes: false }])(
  "a member verifies the long chain of a peer only in its first attempt (the handshake finishes: $finishes)",
  async (options) => {
    const { address, verified } = await openLongServer(options);
    const cluster = new TlsCluster(2, { ...TEST_TUNING, redialMsMax: 20, handshakeMs: 60_000 });
    cluster.address = (peer) => (peer === 1 ? address : undefined);
    const transport = cluster.transport(0);
    atEnd(() => transport.close());
    await transport.open({ up() {}, down() {}, frame() {}, inquiry: async () => null });
    await waitUntil(() => verified.length >= 8);
    // An attempt has two connections.
    expect(verified.slice(0, 2)).toContain(true);
    expect(verified.slice(2)).not.toContain(true);
  },
);

it("an inquiry verifies no long chain", async () => {
  const { address, verified } = await openLongServer({ finishes: true });
  const options = { address, genesisHash: new Uint8Array(32), identity: new TlsIdentity(makeKeyPair().privateKey) };
  await expect(inquire({ ...options, withinMs: 60_000 }, null)).rejects.toThrow("the handshake is too long");
  expect(verified).toEqual([false]);
});
