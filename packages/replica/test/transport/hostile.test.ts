// Invalid and hostile connections to a replica. After each one, the other members still have the same links, and every
// refusal is counted and logged.

import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import type { AuthorIndex } from "@quorate/core";
import type { Channel } from "@quorate/engine";
import { SEED } from "@quorate/test-kit";
import { advance, useTestClock } from "@quorate/test-kit/clock";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { makeCertificate } from "../../src/crypto/certificate.ts";
import { makeKeyPair } from "../../src/crypto/keys.ts";
import { limitLines } from "../../src/telemetry/limited-log.ts";
import type { Refusal } from "../../src/transport/facts.ts";
import { type ClusterInfo, encodeHello, type Hello } from "../../src/transport/hello.ts";
import type { TlsTransport } from "../../src/transport/tls-transport.ts";
import { closed, firstFrame, framed, greet, rawTcp, rawTls } from "./raw-peer.ts";
import { TEST_TUNING, TlsCluster } from "./tls-cluster.ts";

/**
 * The transport settings of these tests. Of two members, only the one with the lower number opens the connection. So two members
 * never connect to each other at the same moment, which would cause a refused connection of its own, and every refusal is caused
 * by a test.
 */
const TUNING = { ...TEST_TUNING, silenceMs: 1_500, handshakeMs: 1_000, secondDialMs: 3_600_000 };

const randomBytes = (length: number): Buffer =>
  createHash("shake256", { outputLength: length }).update(String(SEED)).digest();

/** Records the events and the frames that one transport delivers. */
class EventLog {
  readonly events: string[] = [];
  readonly frames: string[] = [];
  up(peer: AuthorIndex): void {
    this.events.push(`up ${peer}`);
  }
  down(peer: AuthorIndex): void {
    this.events.push(`down ${peer}`);
  }
  frame(from: AuthorIndex, bytes: Uint8Array): void {
    this.frames.push(`${from} ${Buffer.from(bytes).toString()}`);
  }
}

async function until(holds: () => boolean, what: string | (() => string)): Promise<void> {
  for (let waited = 0; !holds(); waited += 10) {
    if (waited > 20_000) throw new Error(`never: ${typeof what === "string" ? what : what()}`);
    await advance(10);
  }
}

const resources = (): string[] => [
  ...process.getActiveResourcesInfo().filter((name) => /Socket|TCP|TLS/.test(name)),
  ...Array(vi.getTimerCount()).fill("timer"),
];

/** The cluster under attack, in which members 1 and 2 run. The tests act as member 0, which connects to both. */
let cluster: TlsCluster;
let victim: TlsTransport;
let other: TlsTransport;
let eventLog: EventLog;
let otherLog: EventLog;
let clusterInfo: ClusterInfo;
let lines: { level: "debug" | "info" | "warn"; refusal?: string; text: string }[];
let before: string[];

beforeEach(() => {
  useTestClock();
  return open(TUNING);
});
afterEach(close);

async function open(tuning: typeof TUNING): Promise<void> {
  before = resources();
  lines = [];
  cluster = new TlsCluster(3, tuning);
  clusterInfo = { clusterId: cluster.genesis.clusterId, genesisHash: cluster.genesisHash };
  const note = (level: (typeof lines)[number]["level"]) => (facts: object, text: string) =>
    void lines.push({ ...facts, level, text });
  const log = { debug: note("debug"), info: note("info"), warn: note("warn"), error: note("warn") };
  victim = cluster.transport(1, limitLines(log));
  other = cluster.transport(2);
  eventLog = new EventLog();
  otherLog = new EventLog();
  await cluster.openWaiting(1, victim, eventLog);
  await cluster.openWaiting(2, other, otherLog);
  await until(() => eventLog.events.includes("up 2") && otherLog.events.includes("up 1"), "linked");
}

async function close(): Promise<void> {
  // Members 1 and 2 still have their first link.
  expect(eventLog.events.filter((what) => what.endsWith("2"))).toEqual(["up 2"]);
  expect(otherLog.events.filter((what) => what.endsWith("1"))).toEqual(["up 1"]);
  victim.send(2, "blocks", Buffer.from("still here"));
  other.send(1, "bulk", Buffer.from("me too"));
  await until(() => otherLog.frames.includes("1 still here") && eventLog.frames.includes("2 me too"), "frames pass");
  await until(() => victim.facts().handshakes === 0, "no stranger is left");
  await Promise.all([victim.close(), other.close()]);
  await cluster.close();
  await until(
    () => resources().length <= before.length,
    () => `${resources()} are left, there were ${before}`,
  );
}

/**
 * The reasons for a refused connection which only mean that the other side has given that connection up. The transport logs them
 * at debug level, not as warnings.
 */
const GIVEN_UP = ["abandoned", "stale"];

/**
 * Checks that the transport under attack has counted and logged exactly the expected number of refused connections for each
 * reason.
 */
async function refused(expected: Partial<Record<Refusal, number>>): Promise<void> {
  const counts = (): object =>
    Object.fromEntries(Object.entries(victim.facts().refused).filter(([, count]) => count > 0));
  await until(
    () => JSON.stringify(counts()) === JSON.stringify(expected),
    `${JSON.stringify(expected)}, not ${JSON.stringify(counts())}`,
  );
  for (const [reason, count] of Object.entries(expected)) {
    const events = lines.filter(({ refusal }) => refusal === reason);
    expect(events.length).toBe(Math.min(count, 20));
    const level = GIVEN_UP.includes(reason) ? "debug" : "warn";
    expect(events.map((line) => line.level)).toEqual(events.map(() => level));
  }
}

const hello = (changes: Partial<Hello> = {}): Hello => ({
  channel: "blocks",
  boot: 77,
  attempt: 1,
  ...changes,
});

/**
 * Connects to the transport under attack in the name of member 0. A link consists of two connections, one for blocks and one for
 * bulk data, and this opens both.
 */
async function linkAsZero(attempt: number, boot = 77) {
  const wires = await Promise.all(
    (["blocks", "bulk"] as const).map(async (channel: Channel) => {
      const socket = await rawTls(victim.port, cluster.keys[0]);
      expect(await greet(socket, hello({ channel, attempt, boot }), clusterInfo)).toMatchObject({
        channel,
      });
      return socket;
    }),
  );
  return wires as [(typeof wires)[0], (typeof wires)[0]];
}

describe("a connection without TLS", () => {
  it("is refused after random bytes", async () => {
    for (const length of [1, 5, 100, 70_000]) {
      const socket = await rawTcp(victim.port);
      // No TLS record starts with this byte.
      socket.write(Buffer.concat([Buffer.of(0x47), randomBytes(length)]));
      if (length < 5) socket.end();
      await closed(socket);
    }
    await until(() => Object.values(victim.facts().refused).reduce((sum, count) => sum + count) === 4, "four refusals");
  });

  it("is refused after a plain-text hello", async () => {
    const socket = await rawTcp(victim.port);
    socket.write(framed(encodeHello(hello(), clusterInfo)));
    await closed(socket);
    await refused({ tls: 1 });
  });

  it("is refused if it announces a frame of 1 GB", async () => {
    const socket = await rawTcp(victim.port);
    socket.write(Buffer.of(0x40, 0, 0, 0, 1, 2, 3));
    await closed(socket);
    await refused({ tls: 1 });
  });

  it("times out if it is silent or sends single bytes", async () => {
    const silent = await rawTcp(victim.port);
    const slow = await rawTcp(victim.port);
    // The start of a ClientHello.
    const record = Buffer.concat([Buffer.of(0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3), randomBytes(500)]);
    let at = 0;
    const drip = setInterval(() => slow.write(record.subarray(at, ++at)), 20);
    await Promise.all([closed(silent), closed(slow)]);
    clearInterval(drip);
    await refused({ timeout: 2 });
  });

  it("is refused with TLS 1.2", async () => {
    await expect(rawTls(victim.port, cluster.keys[0], { maxVersion: "TLSv1.2" })).rejects.toThrow(/protocol version/);
    await refused({ tls: 1 });
  });

  it("does not exclude members if there are many of them", async () => {
    await close();
    // A long deadline, so that none times out before the limit is reached.
    await open({ ...TUNING, handshakeMs: 5_000 });
    const crowd = await Promise.all(Array.from({ length: 200 }, () => rawTcp(victim.port)));
    expect(victim.facts().handshakes).toBeLessThanOrEqual(TUNING.handshakesMax);
    const [blocks] = await linkAsZero(1);
    await until(() => eventLog.events.includes("up 0"), "the member is linked");
    await Promise.all(crowd.map((socket) => closed(socket)));
    expect(victim.facts().refused.crowded).toBeGreaterThanOrEqual(200 - TUNING.handshakesMax);
    expect(lines.filter(({ refusal }) => refusal !== undefined).length).toBeLessThanOrEqual(20);
    blocks.destroy();
  });

  it("cannot replay the handshake of a member", async () => {
    const recorded: Buffer[] = [];
    const relay = createServer((near) => {
      near.on("error", () => {});
      void rawTcp(victim.port).then((far) => {
        near.on("data", (chunk: Buffer) => recorded.push(chunk)).pipe(far);
        far.pipe(near);
      });
    });
    await new Promise<void>((resolve) => relay.listen(0, "127.0.0.1", resolve));
    const { port } = relay.address() as { port: number };
    const socket = await rawTls(port, cluster.keys[0]);
    expect(await greet(socket, hello(), clusterInfo)).toMatchObject({ attempt: 1 });
    socket.destroy();
    const replayed = await rawTcp(victim.port);
    for (const chunk of recorded) replayed.write(chunk);
    await closed(replayed);
    relay.close();
    await refused({ tls: 1 });
    expect(eventLog.events).not.toContain("up 0");
  });
});

describe("a TLS connection", () => {
  it("is refused without a certificate", async () => {
    const socket = await rawTls(victim.port);
    await closed(socket);
    await refused({ "no-certificate": 1 });
  });

  it("is refused with an unknown key, and receives the reason", async () => {
    const socket = await rawTls(victim.port, makeKeyPair());
    expect(await greet(socket, hello(), clusterInfo)).toEqual({ refused: "unknown-key" });
    await closed(socket);
    await refused({ "unknown-key": 1 });
  });

  it("cannot resume a session", async () => {
    const first = await rawTls(victim.port, cluster.keys[0]);
    const tickets: Buffer[] = [];
    first.on("session", (ticket: Buffer) => tickets.push(ticket));
    expect(await greet(first, hello(), clusterInfo)).toMatchObject({ attempt: 1 });
    await until(() => tickets.length > 0, "a ticket");
    first.destroy();
    const second = await rawTls(victim.port, undefined, { session: tickets[0] });
    expect(second.isSessionReused()).toBe(false);
    await closed(second);
    await refused({ "no-certificate": 1 });
  });
});

describe("a member", () => {
  it("cannot open a link with the key of the replica itself", async () => {
    const socket = await rawTls(victim.port, cluster.keys[1]);
    expect(await greet(socket, hello(), clusterInfo)).toEqual({ refused: "unknown-key" });
    await closed(socket);
    await refused({ "unknown-key": 1 });
  });

  it("is refused with another cluster, genesis or version", async () => {
    const genesisHash = clusterInfo.genesisHash.slice().fill(1);
    const homes: [ClusterInfo, Refusal][] = [
      [{ ...clusterInfo, clusterId: "f".repeat(32) }, "wrong-cluster"],
      [{ ...clusterInfo, genesisHash }, "wrong-genesis"],
    ];
    for (const [theirs, reason] of homes) {
      const socket = await rawTls(victim.port, cluster.keys[0]);
      expect(await greet(socket, hello(), theirs)).toEqual({ refused: reason });
      await closed(socket);
      expect(victim.facts().peers.find(({ peer }) => peer === 0)?.problem).toContain(reason);
    }
    const socket = await rawTls(victim.port, cluster.keys[0]);
    const bytes = encodeHello(hello(), clusterInfo);
    bytes[12] = 2;
    const answer = firstFrame(socket);
    socket.write(framed(bytes));
    expect(await answer).toBeDefined();
    await closed(socket);
    await refused({ "wrong-version": 1, "wrong-cluster": 1, "wrong-genesis": 1 });
  });

  it("is refused without a valid hello", async () => {
    const nonsense = [
      framed(randomBytes(100)),
      Buffer.of(0x40, 0, 0, 0, 1),
      framed(new Uint8Array(513)),
      framed(encodeHello(hello(), clusterInfo).subarray(0, 40)),
    ];
    for (const bytes of nonsense) {
      const socket = await rawTls(victim.port, cluster.keys[0]);
      socket.write(bytes);
      await closed(socket);
    }
    await refused({ malformed: 4 });
    const silent = await rawTls(victim.port, cluster.keys[0]);
    silent.resume();
    const slow = await rawTls(victim.port, cluster.keys[0]);
    slow.resume();
    const bytes = framed(encodeHello(hello(), clusterInfo));
    let at = 0;
    const drip = setInterval(() => slow.write(bytes.subarray(at, ++at)), 20);
    await Promise.all([closed(silent), closed(slow)]);
    clearInterval(drip);
    await refused({ malformed: 4, timeout: 2 });
  });

  it("is not up with one of two connections", async () => {
    const socket = await rawTls(victim.port, cluster.keys[0]);
    expect(await greet(socket, hello(), clusterInfo)).toMatchObject({ attempt: 1 });
    await closed(socket);
    expect(eventLog.events).toEqual(["up 2"]);
  });

  it("can send frames before its link is up", async () => {
    const blocks = await rawTls(victim.port, cluster.keys[0]);
    expect(await greet(blocks, hello(), clusterInfo)).toMatchObject({ attempt: 1 });
    blocks.write(framed(Buffer.from("early")));
    await advance(50);
    expect(eventLog.frames).toEqual([]);
    const bulk = await rawTls(victim.port, cluster.keys[0]);
    expect(await greet(bulk, hello({ channel: "bulk" }), clusterInfo)).toMatchObject({ attempt: 1 });
    await until(() => eventLog.frames.includes("0 early"), "the early frame");
    expect(eventLog.events).toEqual(["up 2", "up 0"]);
    blocks.destroy();
    await until(() => eventLog.events.includes("down 0"), "down");
    await closed(bulk);
  });

  it("loses its link if it announces a frame of 1 GB", async () => {
    const [blocks, bulk] = await linkAsZero(1);
    await until(() => eventLog.events.includes("up 0"), "up");
    const memory = process.memoryUsage().arrayBuffers;
    blocks.write(Buffer.of(0x40, 0, 0, 0, 1, 2, 3));
    await Promise.all([closed(blocks), closed(bulk)]);
    expect(eventLog.events).toEqual(["up 2", "up 0", "down 0"]);
    expect(process.memoryUsage().arrayBuffers - memory).toBeLessThan(16 * 1024 * 1024);
    expect(victim.facts().peers.find(({ peer }) => peer === 0)?.ended.oversize).toBe(1);
  });

  it("loses its link if it does not read, without delaying others", async () => {
    const [blocks, bulk] = await linkAsZero(1);
    const beats = setInterval(() => [blocks, bulk].map((socket) => socket.write(Buffer.alloc(4))), 100);
    await until(() => eventLog.events.includes("up 0"), "up");
    blocks.pause();
    bulk.pause();
    const frame = Buffer.alloc(100_000, "x");
    let sent = 0;
    for (; !eventLog.events.includes("down 0"); sent += 1) {
      victim.send(0, "blocks", frame);
      victim.send(2, "blocks", Buffer.from(`while ${sent}`));
      const waiting = victim.facts().peers.find(({ peer }) => peer === 0)?.queuedBytes.blocks ?? 0;
      expect(waiting).toBeLessThanOrEqual(TUNING.queueBytesMax + frame.length + 4);
      if (sent % 20 === 0) await advance(1);
    }
    await until(() => otherLog.frames.includes(`1 while ${sent - 1}`), "the other one gets everything");
    expect(otherLog.frames.filter((text) => text.includes("while"))).toHaveLength(sent);
    expect(victim.facts().peers.find(({ peer }) => peer === 0)).toMatchObject({ up: false, ended: { slow: 1 } });
    clearInterval(beats);
    blocks.destroy();
    bulk.destroy();
  });

  it("can open a new link before the end of the old one is reported", async () => {
    const [blocks, bulk] = await linkAsZero(1);
    await until(() => eventLog.events.includes("up 0"), "up");
    const next = await Promise.all([rawTls(victim.port, cluster.keys[0]), rawTls(victim.port, cluster.keys[0])]);
    // Timers run before socket reads, and setImmediate after them: the hellos are read before the end of the first
    // link is reported.
    await advance(20);
    for (const [index, socket] of next.entries()) {
      socket.write(framed(encodeHello(hello({ attempt: 2, channel: index === 0 ? "blocks" : "bulk" }), clusterInfo)));
    }
    const frame = Buffer.alloc(1_000_000);
    for (let bytes = 0; bytes <= TUNING.queueBytesMax; bytes += frame.length) victim.send(0, "blocks", frame);
    await Promise.all([closed(blocks), closed(bulk)]);
    await until(() => eventLog.events.length === 4, "up again");
    expect(eventLog.events).toEqual(["up 2", "up 0", "down 0", "up 0"]);
    for (const socket of next) socket.destroy();
    await until(() => eventLog.events.at(-1) === "down 0", "down");
  });

  it("cannot keep connections open by adding them to a link whose end is not reported yet", async () => {
    const old = await linkAsZero(1);
    await until(() => eventLog.events.includes("up 0"), "up");
    const next = await Promise.all([rawTls(victim.port, cluster.keys[0]), rawTls(victim.port, cluster.keys[0])]);
    await advance(20);
    for (const socket of next) socket.resume().write(framed(encodeHello(hello(), clusterInfo)));
    const frame = Buffer.alloc(1_000_000);
    for (let bytes = 0; bytes <= TUNING.queueBytesMax; bytes += frame.length) victim.send(0, "blocks", frame);
    await Promise.all(old.map(closed));
    await until(() => next.every((socket) => socket.closed), "both connections are closed");
    expect(eventLog.events).toEqual(["up 2", "up 0", "down 0"]);
  });

  it("loses its link if it is silent", async () => {
    const [blocks, bulk] = await linkAsZero(1);
    for (const socket of [blocks, bulk]) socket.resume();
    // Silence of one connection is enough.
    const beats = setInterval(() => blocks.write(Buffer.alloc(4)), 100);
    await Promise.all([closed(blocks), closed(bulk)]);
    clearInterval(beats);
    expect(eventLog.events).toEqual(["up 2", "up 0", "down 0"]);
    expect(victim.facts().peers.find(({ peer }) => peer === 0)?.ended.silent).toBe(1);
  });

  it("can replace a link whose loss was not noticed", async () => {
    const old = await linkAsZero(1);
    await until(() => eventLog.events.includes("up 0"), "up");
    const [blocks, bulk] = await linkAsZero(2);
    await Promise.all(old.map((socket) => closed(socket)));
    const reborn = await linkAsZero(1, 78);
    await Promise.all([closed(blocks), closed(bulk)]);
    reborn[0].write(framed(Buffer.from("new instance")));
    await until(() => eventLog.frames.includes("0 new instance"), "a frame on the newest link");
    expect(eventLog.events).toEqual(["up 2", "up 0", "down 0", "up 0", "down 0", "up 0"]);
    // Hellos of the current attempt, or of an earlier one, are stale.
    for (const late of [hello({ boot: 78 }), hello({ boot: 78, channel: "bulk" }), hello({ boot: 78, attempt: 0 })]) {
      const socket = await rawTls(victim.port, cluster.keys[0]);
      expect(await greet(socket, late, clusterInfo)).toEqual({ refused: "stale" });
    }
    await refused({ stale: 3 });
    for (const socket of reborn) socket.destroy();
    await until(() => eventLog.events.at(-1) === "down 0", "down");
  });
});

describe("a connection that its peer gives up", () => {
  it("is logged at level debug and does not displace warnings", async () => {
    for (let count = 0; count < 30; count++) {
      const socket = count % 2 === 0 ? await rawTcp(victim.port) : await rawTls(victim.port, cluster.keys[0]);
      socket.destroy();
    }
    await until(() => victim.facts().refused.abandoned === 30, "all are counted");
    expect(lines.filter(({ level }) => level === "warn")).toEqual([]);
    const stranger = await rawTcp(victim.port);
    stranger.write(Buffer.from("GET / HTTP/1.1"));
    await closed(stranger);
    await refused({ tls: 1, abandoned: 30 });
  });
});

describe("the TLS transport", () => {
  it("does not count its own pause as silence of others", async () => {
    // The clock jumps, and no timer runs meanwhile.
    vi.setSystemTime(Date.now() + 2.5 * TUNING.silenceMs);
    await advance(TUNING.silenceMs);
    expect(eventLog.events).toEqual(["up 2"]);
  });

  it("names the port that is in use", async () => {
    const next = cluster.transport(0);
    const taken = cluster.transport(0, undefined, victim.port);
    await expect(taken.open(new EventLog())).rejects.toMatchObject({
      code: "listen-failed",
      message: expect.stringContaining(`cannot listen for peers on 127.0.0.1:${victim.port} (EADDRINUSE)`),
    });
    await taken.close();
    await next.close();
  });

  it("keeps its port at the next start", async () => {
    const first = cluster.transport(0);
    await first.open(new EventLog());
    const { port } = first;
    await first.close();
    expect(first.port).toBe(port);
    const second = cluster.transport(0, undefined, port);
    await second.open(new EventLog());
    expect(second.port).toBe(port);
    await second.close();
  });
});

describe("a server at the address of a member", () => {
  /** Starts member 0, and makes it dial member 2 at this local port. */
  async function dialTo(port: number): Promise<{ transport: TlsTransport; events: string[] }> {
    const events = new EventLog();
    const transport = cluster.transport(0);
    const address = cluster.address.bind(cluster);
    cluster.address = (peer) => (peer === 2 ? { host: "127.0.0.1", port } : address(peer));
    await transport.open(events);
    return { transport, events: events.events };
  }
  const problem = (transport: TlsTransport): string =>
    transport.facts().peers.find(({ peer }) => peer === 2)?.problem ?? "";

  it("is refused with an unknown key", async () => {
    const key = makeKeyPair();
    const server = createTlsServer({
      key: key.privateKey.export({ format: "pem", type: "pkcs8" }),
      cert: makeCertificate(key.privateKey),
    });
    server.on("secureConnection", (socket) => socket.on("error", () => {}).resume());
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const { transport, events } = await dialTo((server.address() as { port: number }).port);
    await until(() => transport.facts().refused["unknown-key"] > 2 && events.includes("up 1"), "refusals");
    expect(problem(transport)).toContain("no member");
    expect(events).toEqual(["up 1"]);
    await transport.close();
    server.close();
  });

  it("is refused with the key of another member", async () => {
    const { transport, events } = await dialTo(victim.port);
    await until(() => transport.facts().refused["wrong-key"] > 2 && events.includes("up 1"), "refusals");
    expect(problem(transport)).toContain("is of r2");
    expect(events).toEqual(["up 1"]);
    await transport.close();
  });

  it("is tried again if it sends nothing or random bytes", async () => {
    let calls = 0;
    const server = createServer((socket) => {
      socket.on("error", () => {}).resume();
      if (++calls > 4) socket.end("HTTP/1.1 400 Bad Request\r\n\r\n");
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    const { transport, events } = await dialTo((server.address() as { port: number }).port);
    await until(() => calls > 8 && events.includes("up 1"), "several attempts");
    const facts = transport.facts().peers.find(({ peer }) => peer === 2);
    expect(facts?.failedDials).toBeGreaterThan(2);
    expect(events).toEqual(["up 1"]);
    await transport.close();
    server.close();
    await once(server, "close");
  });
});
