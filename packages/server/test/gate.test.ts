import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import { connect } from "node:net";
import { performance } from "node:perf_hooks";
import { Duplex } from "node:stream";
import { setImmediate as nextTurn } from "node:timers/promises";
import { connect as connectTls, type TLSSocket } from "node:tls";
import { atEnd, waitUntil } from "@quorate/test-kit";
import { describe, expect, it, vi } from "vitest";
import { Gate, gatedClient } from "../src/gate/gate.ts";
import { Turns } from "../src/gate/turns.ts";
import { onInput } from "../src/socket-input.ts";
import { ignore, openGate, TLS, tlsServer } from "./open-gate.ts";

const BYTES = Buffer.alloc(300_000, "seventeen letters");

describe("a parser behind the gate", () => {
  it.each([
    [false, false],
    [false, true],
    [true, false],
    [true, true],
  ])(
    "gets all input in slices, and then the end, although it pauses (TLS: %s, onInput: %s)",
    async (isTls, isShared) => {
      const { address, gate, pair } = await openGate(isTls ? { server: tlsServer() } : {});
      const { far, near } = await (isTls ? pair(connectTls({ ...address, ...TLS }), "secureConnection") : pair());
      const slices: Buffer[] = [];
      const parse = (slice: Buffer): void => {
        if (slices.push(slice) % 3 > 0) return;
        near.pause();
        setTimeout(() => near.resume());
      };
      if (isShared) onInput(near, parse);
      else near.on("data", parse);
      far.end(BYTES);
      await once(near, "end");
      expect(Buffer.concat(slices).equals(BYTES)).toBe(true);
      expect([Math.max(...slices.map(({ length }) => length)), gate.memory.bytes]).toEqual([16 * 1024, 0]);
    },
  );

  it("gets no view of a shared buffer while it keeps earlier input", async () => {
    const { client, far, near } = await (await openGate()).pair();
    client.hold(1);
    far.write("x");
    expect((await new Promise<Buffer>((resolve) => onInput(near, resolve))).buffer.byteLength).toBe(1);
  });

  it("can begin to iterate over its socket late", async () => {
    const { client, far, near } = await (await openGate()).pair();
    far.end(BYTES);
    await waitUntil(() => client.hasWaitingInput);
    expect(Buffer.concat(await near.toArray()).equals(BYTES)).toBe(true);
  });

  it("gets no waiting input after its socket was destroyed, as after a freeze", async () => {
    const { client, far, near } = await (await openGate()).pair();
    const parse = vi.fn(() => near.destroy());
    far.write(BYTES);
    await waitUntil(() => client.bytes > 16 * 1024);
    await once(near.on("data", parse), "close");
    expect([parse.mock.calls.length, client.hasWaitingInput]).toEqual([1, false]);
  });

  it("cannot bypass it with HTTP/1.1 of Node.js", async () => {
    const { pair, reasons } = await openGate({
      hasUsers: true,
      server: createHttpServer((request) => request.resume()),
    });
    (await pair()).far.write(`PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: ${BYTES.length}\r\n\r\n${BYTES}`);
    await expect.poll(() => reasons).toEqual(["strangers"]);
  });
});

it("quick steps of work do not each wait for a slice of their owner's input", async () => {
  const { client, far, near } = await (await openGate()).pair();
  client.readAhead(true);
  far.write(BYTES);
  await waitUntil(() => client.bytes > BYTES.length / 2);
  let slices = 0;
  // Each slice takes a millisecond, and nothing else takes time.
  const clock = vi.spyOn(performance, "now").mockImplementation(() => slices);
  atEnd(() => clock.mockRestore());
  near.on("data", () => slices++);
  await once(near, "data");
  await client.nextTurn();
  const before = slices;
  for (let step = 0; step < 100; step++) await client.nextTurn();
  expect([slices, client.hasWaitingInput]).toEqual([before, true]);
});

it("slices of work shrink with the number of waiting connections, so that a lone request of the same owner gets its turn soon", async () => {
  let now = 0;
  const clock = vi.spyOn(performance, "now").mockImplementation(() => now);
  atEnd(() => clock.mockRestore());
  const turns = new Turns(ignore);
  const takeTurn = (): void => {
    while (turns.hasTime(true)) now += 1 / 16;
  };
  for (let at = 0; at < 1000; at++) turns.add({ isDivisible: true, takeTurn }, "work");
  const waitedMs = await new Promise((resolve) => turns.add({ takeTurn: () => resolve(now) }, "work"));
  expect(waitedMs).toBeLessThan(300);
});

it.each(["a broken record", "a second handshake"])("a TLS connection is closed after %s", async (fault) => {
  const { address, pair } = await openGate({ server: tlsServer() });
  const tcp = connect(address).on("error", ignore);
  const socket = new Duplex({ read: ignore, write: (bytes, _, done) => tcp.write(bytes, done) });
  tcp.on("data", (bytes) => socket.push(bytes));
  const far = connectTls({ ...TLS, socket, maxVersion: "TLSv1.2" });
  const [{ client, near }] = await Promise.all([pair(far, "secureConnection"), once(far, "secureConnect")]);
  near.resume();
  if (fault === "a broken record") tcp.write(BYTES);
  else far.renegotiate({}, ignore);
  await waitUntil(() => client.isClosed);
});

it("keeps reset connections apart, although they have no addresses", async () => {
  const server = tlsServer();
  const { address, gate } = await openGate({ server });
  const secured = once(server, "secureConnection");
  const tcp = connect(address).on("error", ignore);
  const reset = `const tcp = net.connect(${JSON.stringify(address)}, () => tcp.resetAndDestroy())`;
  const socket = new Duplex({
    read() {},
    write(bytes, _, done) {
      const isLast = tcp.bytesRead > 0;
      // The server accepts another reset connection just before this handshake ends.
      if (isLast) spawnSync(process.execPath, ["--eval", reset]);
      tcp.write(bytes);
      if (isLast) tcp.resetAndDestroy();
      else done();
    },
  });
  tcp.on("data", (bytes) => socket.push(bytes));
  const far = connectTls({ ...TLS, socket }).on("error", ignore);
  atEnd(() => far.destroy());
  await once(tcp, "connect");
  const own = `127.0.0.1:${tcp.localPort}`;
  const [near] = await secured;
  expect(gatedClient(near.resume()).address).toBe(own);
  await waitUntil(() => gate.isEmpty);
});

describe("the account", () => {
  it("closes the largest clients, counts each of them, and logs one in a second", async () => {
    const { gate, lines, pair, reasons } = await openGate();
    const small = await pair();
    const large = await pair();
    const later = await pair();
    const clock = vi.spyOn(performance, "now").mockReturnValue(1);
    large.client.admit("ann");
    large.client.hold(700_000);
    small.client.hold(400_000);
    later.client.hold(700_000);
    clock.mockRestore();
    expect([small, large, later].map(({ near }) => near.destroyed)).toEqual([false, true, true]);
    expect([reasons, gate.memory.bytes, gate.lastOverload?.total]).toEqual([["memory", "memory"], 400_000, 2]);
    expect(lines).toMatchObject([{ address: `127.0.0.1:${large.far.localPort}`, user: "ann", bytes: 700_000 }]);
  });

  it.each(["a user", "strangers"])(
    "closes small connections of %s before a larger one of a smaller user",
    async (kind) => {
      const { pair, reasons } = await openGate({ hasUsers: true, bytesMax: 100_000 });
      const { client: innocent } = await pair();
      innocent.admit("ann");
      innocent.hold(40_000);
      for (let at = 0; at < 6; at++) {
        const { client, far } = await pair();
        if (kind === "a user") client.admit("bob");
        far.write(BYTES.subarray(0, 10_000));
        await waitUntil(() => client.hasWaitingInput || client.isClosed);
      }
      expect([reasons, innocent.isClosed]).toEqual([["memory"], false]);
    },
  );

  it("closes the oldest unfinished TLS handshakes, so that a new client can connect", async () => {
    const { address, gate, pair } = await openGate({ hasUsers: true, server: tlsServer() });
    gate.tlsMemory.bytesMax = 600_000;
    const all = [await pair(), await pair(), await pair(connectTls({ ...address, ...TLS }), "secureConnection")];
    expect(all.map(({ client }) => client.isClosed)).toEqual([true, false, false]);
  });

  it("closes TLS handshakes before the connections of a user with more memory", async () => {
    const { address, gate, pair } = await openGate({ server: tlsServer() });
    const disconnect = vi.fn();
    gate.tlsMemory.bytesMax = 2_400_000;
    const user = { owner: "user ann", disconnect };
    gate.tlsMemory.reserve(user, 2_000_000);
    atEnd(() => gate.tlsMemory.reserve(user, 0));
    const { client } = await pair();
    await pair(connectTls({ ...address, ...TLS }), "secureConnection");
    expect([client.isClosed, disconnect.mock.calls]).toEqual([true, []]);
  });

  it("counts a long TLS handshake while it runs, and after it", async () => {
    const { address, gate, pair } = await openGate({ server: tlsServer() });
    const ALPNProtocols = Array<string>(50).fill("x".repeat(200));
    await pair(connectTls({ ...address, ...TLS, ALPNProtocols }), "secureConnection");
    expect(gate.tlsMemory.bytes).toBeGreaterThan(70_000);
    const { far } = await pair();
    expect(gate.tlsMemory.bytes).toBeGreaterThan(300_000);
    // A longer handshake would need more memory than that.
    far.write(`1603010006010200000303${`1603014000${"00".repeat(0x4000)}`.repeat(6)}`, "hex");
    await waitUntil(() => far.resume().destroyed && gate.tlsMemory.bytes < 100_000);
  });

  it("counts a request that arrives with the end of the TLS handshake only as a read", async () => {
    const { address, gate, pair } = await openGate({ server: tlsServer() });
    const far: TLSSocket = connectTls({ ...address, ...TLS }, () => far.write(Buffer.alloc(50_000)));
    const { near } = await pair(far, "secureConnection");
    let received = 0;
    near.on("data", ({ length }) => (received += length));
    await waitUntil(() => received === 50_000);
    expect(gate.tlsMemory.bytes).toBeLessThan(110_000);
  });

  it("counts the largest read and one slice of the largest write of a TLS connection, until it closes", async () => {
    const { address, gate, pair, reasons } = await openGate({ server: tlsServer(), bytesMax: Infinity });
    const { far, near } = await pair(connectTls({ ...address, ...TLS }), "secureConnection");
    const idleBytes = gate.tlsMemory.bytes;
    const parts = ["é".repeat(500_000), BYTES, "short", BYTES];
    const expected = Buffer.concat(parts.map((part) => Buffer.from(part)));
    const received: Buffer[] = [];
    far.on("data", (chunk: Buffer) => received.push(chunk));
    for (const part of parts) near.write(part);
    await waitUntil(() => Buffer.concat(received).equals(expected));
    expect(gate.tlsMemory.bytes - idleBytes).toBe(64 * 1024);
    gate.tlsMemory.bytesMax = gate.tlsMemory.bytes + 20_000;
    (far as TLSSocket).setMaxSendFragment(512);
    far.write(BYTES);
    await once(near.resume(), "close");
    expect([reasons, gate.tlsMemory.bytes]).toEqual([["tls"], 0]);
  });

  it("closes many tiny clients at once, so that it seldom ranks them", () => {
    const gate = new Gate();
    const disconnect = vi.fn();
    gate.limitMemory(640);
    for (let at = 0; at <= 640; at++) gate.memory.reserve({ disconnect }, 1);
    expect(disconnect).toHaveBeenCalledTimes(10);
  });

  it("counts the unsent output of a server that reports nothing", async () => {
    const { pair, reasons } = await openGate();
    const { far, near } = await pair();
    near.on("data", () => near.write(Buffer.alloc(2_000_000)));
    far.write(BYTES);
    await expect.poll(() => reasons).toEqual(["memory"]);
  });

  it.each([false, true])("counts the overhead of each unsent write until it is sent (TLS: %s)", async (isTls) => {
    const { address, gate, pair } = await openGate(isTls ? { server: tlsServer() } : {});
    const { far, near } = await (isTls ? pair(connectTls({ ...address, ...TLS }), "secureConnection") : pair());
    near.cork();
    for (let at = 0; at < 1000; at++) near.write("x");
    expect(gate.memory.bytes).toBeGreaterThan(400 * 1000);
    far.resume();
    near.uncork();
    await expect.poll(() => gate.memory.bytes).toBe(0);
  });
});

describe("a stranger", () => {
  it("cannot end the process by reading late, so that exactly one short write waits behind a long one", async () => {
    const { gate, pair, reasons } = await openGate({ hasUsers: true, bytesMax: 2 ** 30 });
    const { far, near } = await pair();
    near.write(Buffer.alloc(16 * 1024 * 1024));
    near.write("short");
    far.resume();
    await waitUntil(() => gate.memory.bytes === 0);
    expect(reasons).toEqual([]);
  });

  it("may send a large request while its credentials are checked", async () => {
    const { client, far, near } = await (await openGate({ hasUsers: true })).pair();
    const check = waitUntil(() => client.bytes > 10_000);
    void client.signingIn(check).then(() => client.admit("ann"));
    far.end(BYTES);
    expect(Buffer.concat(await near.toArray()).equals(BYTES)).toBe(true);
  });

  it("may repeat answered requests without a limit, as a health check does", async () => {
    const { pair, reasons } = await openGate({ hasUsers: true });
    const { far, near } = await pair();
    near.on("data", () => near.write("ok"));
    for (let at = 0; at < 200; at++) await Promise.all([once(far, "data"), far.write(BYTES.subarray(0, 1000))]);
    expect(reasons).toEqual([]);
  });
});

it.each([
  ["closes only the client with much unanswered input", false, ["heap"]],
  ["closes no client if a garbage collection ends the shortage", true, []],
])("short memory %s", async (_, isGarbage, expected) => {
  const { measured, pair, reasons } = await openGate();
  const busy = await pair();
  const unanswered = await pair();
  measured.isShort = () => !isGarbage || measured.collectGarbage.mock.calls.length === 0;
  busy.near.on("data", () => busy.near.write("ok"));
  busy.client.hold(300_000);
  unanswered.near.resume();
  unanswered.far.write(BYTES);
  while (measured.collectGarbage.mock.calls.length === 0)
    await Promise.all([once(busy.far, "data"), busy.far.write("?")]);
  expect([reasons, busy.client.isClosed]).toEqual([expected, false]);
});

it("lanes get equal time, however many connections they have, and leave the event loop after 10 ms", async () => {
  let now = 0;
  const clock = vi.spyOn(performance, "now").mockImplementation(() => now);
  atEnd(() => clock.mockRestore());
  const turns = new Turns(ignore);
  const usedMs = { many: 0, one: 0 };
  const add = (lane: keyof typeof usedMs, ms: number): void => {
    const takeTurn = async (): Promise<void> => {
      if (now < 400) add(lane, ms);
      await Promise.resolve();
      now += ms;
      if (now < 400) usedMs[lane] += ms;
    };
    turns.add({ takeTurn }, lane);
  };
  for (let at = 0; at < 20; at++) add("many", 4);
  add("one", 0.25);
  for (let before = now; !turns.hasTime(false); before = now) {
    await nextTurn();
    expect(now - before).toBeLessThan(10 + 4);
  }
  expect(Math.abs(usedMs.many - usedMs.one)).toBeLessThanOrEqual(5);
});

it("a connection gets large slices while its own slices are quick, even beside a slow connection", async () => {
  let now = 0;
  const clock = vi.spyOn(performance, "now").mockImplementation(() => now);
  atEnd(() => clock.mockRestore());
  const turns = new Turns(ignore);
  const durations = [1, 1, 1, 1, 50, 8, 1, 1];
  const sizes: number[] = [];
  const takeTurn = (bytes: number): void => {
    sizes.push(bytes / 1024);
    now += durations.shift()!;
    if (durations.length > 0) turns.add(input, "lane");
  };
  const input = { takeTurn };
  const slow = {
    takeTurn(): void {
      now += 50;
      if (durations.length > 0) turns.add(slow, "lane");
    },
  };
  for (const each of [slow, input]) turns.add(each, "lane");
  while (durations.length > 0) await nextTurn();
  expect(sizes).toEqual([2, 4, 8, 16, 16, 2, 2, 4]);
});

it("short memory closes small connections of the largest user before a larger one of another user", async () => {
  const { measured, pair, reasons } = await openGate();
  const [large, ...small] = [await pair(), await pair(), await pair(), await pair()] as const;
  large.client.admit("ann");
  large.client.hold(200_000);
  for (const { client } of small) client.hold(150_000);
  measured.isShort = () => true;
  large.near.resume();
  await waitUntil(() => {
    large.far.write("x");
    return reasons.length > 0;
  });
  expect([reasons[0], large.client.isClosed]).toEqual(["heap", false]);
});

it("short memory closes the oldest of many strangers, although they hold nothing that the gate knows", async () => {
  const { measured, pair, reasons } = await openGate({ hasUsers: true, bytesMax: 2_500_000 });
  const [user, ...strangers] = [await pair(), await pair(), await pair(), await pair(), await pair()] as const;
  user.client.admit("ann");
  measured.isShort = () => true;
  user.near.on("data", () => user.near.write("ok"));
  while (reasons.length === 0) await Promise.all([once(user.far, "data"), user.far.write("?")]);
  expect([user, ...strangers].map(({ client }) => client.isClosed)).toEqual([false, true, true, false, false]);
});

it("a slice keeps little more memory alive than its length, even if it is the end of a long read", async () => {
  const { far, near } = await (await openGate()).pair();
  const excess: number[] = [];
  // This uses up the slab from before the gate.
  for (let at = 0; at < 200; at++) Buffer.allocUnsafe(400);
  onInput(near, ({ buffer, length }) => excess.push(buffer.byteLength - 2 * length));
  far.end(BYTES.subarray(0, 3 * 16 * 1024 + 1));
  await once(near, "end");
  expect(Math.max(...excess)).toBeLessThan(2048);
});

it("the waiting work of a connection keeps its order, and takes turns with that of the owner's other connections", async () => {
  const { pair } = await openGate();
  const busy = await pair();
  const other = await pair();
  const order: string[] = [];
  const steps = ["a", "b", "c"].map((name) =>
    busy.client.nextTurn().then(() => order.push(name, `${busy.client.hasTime()}`)),
  );
  await Promise.all([...steps, other.client.nextTurn().then(() => order.push("other"))]);
  expect(order.slice(0, -1)).toEqual(["a", "false", "other", "b", "false", "c"]);
});
