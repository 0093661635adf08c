// The work of TLS below the gate. The clock jumps at each event of the server, so these tests count events, and measure no time.
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { connect as connectTls, type TLSSocket } from "node:tls";
import { atEnd, useSlowSteps, waitUntil } from "@quorate/test-kit";
import { clientHello, EMPTY_WORK, takeOverTls } from "@quorate/test-kit/tls-records";
import { expect, it } from "vitest";
import { tlsOptions } from "../src/certificates.ts";
import { tcpOf } from "../src/socket-input.ts";
import { ignore, openGate, TLS, tlsServer } from "./open-gate.ts";

const CLIENTS = 20;
const RECORDS = 200;

async function openTlsGate(hasUsers = true) {
  const server = tlsServer();
  const opened = await openGate({ server, hasUsers, bytesMax: Infinity });
  async function takeOver(localAddress = "127.0.0.1") {
    const tcp = connect({ ...opened.address, localAddress, noDelay: true });
    const [records, pair] = await Promise.all([takeOverTls(tcp, TLS), opened.pair(tcp, "secureConnection")]);
    return { ...pair, records };
  }
  return { ...opened, server, takeOver };
}

it.each(Object.entries(EMPTY_WORK))("connections that send %s at once take turns", async (kind, make) => {
  const { reasons, takeOver } = await openTlsGate();
  const clients = [];
  for (let at = 0; at < CLIENTS; at++) clients.push(await takeOver());
  const bursts = clients.map(({ records }) => make(records, RECORDS));
  const steps = useSlowSteps(4);
  for (const [at, { far, near }] of clients.entries()) {
    const { push } = near;
    near.prependListener("keylog", steps.step).resume().push = (chunk) => {
      if (chunk !== null) steps.step();
      return push.call(near, chunk);
    };
    far.end(bursts[at]!);
  }
  await Promise.all(clients.map(({ near }) => once(near, "close")));
  // Nothing interrupts a read. The time of the first one can count for the handshakes, so two can run in one turn.
  expect(steps.mostInTurn).toBeLessThanOrEqual((3 * steps.count) / CLIENTS);
  expect(reasons).toEqual(kind === "key updates" ? Array(CLIENTS).fill("key-updates") : []);
});

it.each([
  { count: CLIENTS, reads: 1, mostInTurn: 1 },
  // Up to 512 busy connections read directly.
  { count: 540, reads: 70, mostInTurn: 513 },
])("records without any event take turns after $reads reads of $count connections", async (sizes) => {
  const { takeOver } = await openTlsGate();
  const clients: Awaited<ReturnType<typeof takeOver>>[] = [];
  while (clients.length < sizes.count) clients.push(await takeOver());
  const exchange = (byte: number) =>
    Promise.all(
      clients.map(async ({ far, near, records }) => {
        far.write(records.text(Buffer.of(byte)));
        if ((await once(near, "data"))[0][0] !== byte) throw new Error("the text has changed");
      }),
    );
  for (let at = 0; at < sizes.reads; at++) await exchange(at);
  const sockets = clients.map(({ near }) => tcpOf(near));
  const before = sockets.map(({ bytesRead }) => bytesRead);
  const countRead = (): number => sockets.filter(({ bytesRead }, at) => bytesRead > before[at]!).length;
  const steps = useSlowSteps(100);
  for (const { far, near, records } of clients) {
    const tls = (near as unknown as { _handle: { receive(bytes: Buffer): void } })._handle;
    const { receive } = tls;
    tls.receive = (bytes) => {
      steps.step();
      receive.call(tls, bytes);
    };
    far.write(Buffer.concat([records.text(Buffer.alloc(0)), records.warning()]));
  }
  for (let read = 0; read < sizes.count; read = countRead()) {
    await new Promise(setImmediate);
    expect(countRead() - read).toBeLessThanOrEqual(sizes.mostInTurn);
  }
  await exchange(255);
});

it("connections that keep sending short records delay neither each other nor another user for long", async () => {
  const { takeOver } = await openTlsGate();
  const [user, ...floods] = [await takeOver(), await takeOver(), await takeOver(), await takeOver()] as const;
  const steps = useSlowSteps(10);
  const reads: number[] = [];
  for (const [at, { client, far, near, records }] of floods.entries()) {
    client.admit("bob");
    let bytes = 0;
    const send = (): boolean => far.write(EMPTY_WORK["records of one byte"]!(records, 20));
    const { push } = near.resume();
    near.push = (chunk) => {
      steps.step();
      if (++bytes % 20 === 0 && reads.push(at) < 30) send();
      return push.call(near, chunk);
    };
    send();
  }
  user.client.admit("ann");
  user.far.write(user.records.text(Buffer.of(1)));
  await once(user.near, "data");
  expect(reads.length).toBeLessThanOrEqual(3);
  await waitUntil(() => reads.length >= 30);
  for (const at of floods.keys()) expect(reads.filter((each) => each === at).length).toBeGreaterThanOrEqual(9);
});

it("a client that updates its keys each minute stays connected", async () => {
  const { far, near, records } = await (await openTlsGate(false)).takeOver();
  const minutes = useSlowSteps(60_000);
  while (minutes.count < 100) {
    minutes.step();
    far.write(Buffer.concat([records.keyUpdate(), records.text(Buffer.of(minutes.count))]));
    expect(await once(near, "data")).toEqual([Buffer.of(minutes.count)]);
  }
});

it.each(["TLSv1.2", "TLSv1.3"] as const)("hellos of %s that arrive at once take turns", async (maxVersion) => {
  const { pair } = await openTlsGate();
  const hello = await clientHello({ ...TLS, maxVersion });
  const sockets = [] as Socket[];
  for (let at = 0; at < 100; at++) sockets.push((await pair()).far);
  const answers = useSlowSteps(0);
  for (const socket of sockets) socket.once("data", answers.step).write(hello);
  await waitUntil(() => answers.count === sockets.length);
  // The answers of two turns can arrive together.
  expect(answers.mostInTurn).toBeLessThanOrEqual(2 * 4);
});

// Only Linux has several loopback addresses by default.
it.runIf(process.platform === "linux")("a handshake does not wait for all those of another address", async () => {
  const { address, pair } = await openTlsGate();
  const hello = await clientHello(TLS);
  const sockets = [] as Socket[];
  for (let at = 0; at < 200; at++) sockets.push((await pair(connect({ ...address, localAddress: "127.0.0.2" }))).far);
  const { far } = await pair();
  let answers = 0;
  for (const socket of sockets) socket.once("data", () => answers++).write(hello);
  far.write(hello);
  await once(far, "data");
  expect(answers).toBeLessThanOrEqual(20);
});

it("a new handshake does not wait for all silent ones of its address", async () => {
  const { pair } = await openTlsGate();
  const hello = await clientHello(TLS);
  const sockets = [] as Socket[];
  for (let at = 0; at < 200; at++) sockets.push((await pair()).far);
  useSlowSteps(2000).step();
  const { far } = await pair();
  let answers = 0;
  for (const socket of sockets) socket.once("data", () => answers++).write(hello);
  far.write(hello);
  await once(far, "data");
  expect(answers).toBeLessThan(sockets.length / 2);
});

it("a client that never begins its handshake is closed", async () => {
  const { far } = await (await openGate({ server: tlsServer({ handshakeTimeout: 1 }) })).pair();
  await once(far.resume(), "close");
});

it("a server refuses the slowest group for the key exchange", async () => {
  const { address } = await openGate({ server: tlsServer(tlsOptions({ cert: "", key: "" })), bytesMax: Infinity });
  const handshake = (ecdhCurve: string): Promise<unknown> => {
    const socket: TLSSocket = connectTls({ ...address, ...TLS, ecdhCurve, minVersion: "TLSv1.3" });
    atEnd(() => socket.on("error", ignore).destroy());
    return once(socket, "secureConnect");
  };
  for (const group of ["X25519", "P-256", "P-384"]) await handshake(group);
  await expect(handshake("ffdhe8192")).rejects.toThrow(/handshake failure/i);
});

/** Returns how many of 40 floods of strangers are served before the second message of another stranger. */
async function floodsBeforeMessage(localAddress: string, { isFirst }: { isFirst: boolean }): Promise<number> {
  const { takeOver } = await openTlsGate();
  const floods = [];
  const first = isFirst ? await takeOver() : undefined;
  for (let at = 0; at < 40; at++) floods.push(await takeOver(localAddress));
  const { far, near, records } = first ?? (await takeOver());
  const steps = useSlowSteps(10);
  const served = new Set();
  for (const flood of floods) {
    const { push } = flood.near.resume();
    flood.near.push = (chunk) => {
      steps.step();
      served.add(flood);
      return push.call(flood.near, chunk);
    };
  }
  const send = (): Promise<unknown> => Promise.all([once(near, "data"), far.write(records.text(Buffer.of(1)))]);
  const early = isFirst ? send() : undefined;
  for (const flood of floods) flood.far.write(EMPTY_WORK["records of one byte"]!(flood.records, 20));
  await (early ?? send());
  await send();
  return served.size;
}

it("a stranger that has sent a short message does not wait for all floods of its address", async () => {
  expect(await floodsBeforeMessage("127.0.0.1", { isFirst: true })).toBeLessThan(10);
});

it.runIf(process.platform === "linux")("a stranger does not wait for all floods of another address", async () => {
  expect(await floodsBeforeMessage("127.0.0.2", { isFirst: false })).toBeLessThan(10);
});
