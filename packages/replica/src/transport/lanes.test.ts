// The lanes of a link without sockets, in virtual time.
import { Writer } from "@quorate/core";
import { HEADS } from "@quorate/engine";
import * as fc from "fast-check";
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { randomNumbers } from "../../test/transport/random-numbers.ts";
import { newPeerCounters } from "./facts.ts";
import { LANES_MAX, LaneLimit } from "./lane-limit.ts";
import { AHEAD_MAX, Lanes, type LaneWire } from "./lanes.ts";

let now = 0;
beforeEach(() => {
  now = 0;
  performance.now = () => now;
});
afterEach(() => void Reflect.deleteProperty(performance, "now"));

function newEnd() {
  const delivered: Uint8Array[] = [];
  const violated = vi.fn();
  const counters = newPeerCounters();
  const lanes = new Lanes(counters, new LaneLimit(), { frame: (bytes) => delivered.push(bytes), violated });
  return { counters, delivered, lanes, violated };
}

function newWire(send: (bytes: Uint8Array) => void, reset: () => void): LaneWire {
  const nothing = (): void => {};
  const owner = { frame: nothing, ended: nothing, drained: nothing };
  const idle = { flush: nothing, keepAlive: nothing, resume: nothing };
  return { ...idle, backlogBytes: 0, frameBytesMax: 0, owner, receivedAt: now, reset, send };
}

interface Connection {
  readonly queue: { readonly bytes: Uint8Array; readonly at: number }[];
  receive(bytes: Uint8Array): void;
  break?(): void;
}

/** One direction of a link. `arrival` returns when the bytes arrive on a connection. Connection 0 is `blocks`. */
function newLink(arrival: (connection: number, bytes: number) => number = () => now) {
  const sender = newEnd();
  const receiver = newEnd();
  const connections: Connection[] = [{ queue: [], receive: (bytes) => receiver.lanes.received(bytes) }];
  const send = (to: number, bytes: Uint8Array) => connections[to]!.queue.push({ bytes, at: arrival(to, bytes.length) });
  const pass = ({ queue, receive }: Connection): void => {
    if (queue.length > 0) receive(queue.shift()!.bytes);
  };
  const addLane = (): void => {
    const index = connections.length;
    let isOpen = true;
    const end = (...wires: LaneWire[]): void => {
      if (!isOpen) return;
      isOpen = false;
      for (const { owner } of wires) owner.ended("closed", "");
    };
    const near: LaneWire = newWire(
      (bytes) => send(index, bytes),
      () => end(far),
    );
    const far: LaneWire = newWire(
      () => {},
      () => end(near),
    );
    connections.push({ queue: [], receive: (bytes) => isOpen && far.owner.frame(bytes), break: () => end(near, far) });
    receiver.lanes.add(far);
    sender.lanes.add(near);
  };
  const write = (frame: Uint8Array): void => {
    send(0, frame);
    sender.lanes.sent(frame);
    sender.lanes.flush();
  };
  /** Writes a frame every 10 ms, and opens lanes as the transport does. Returns the mean delay of the frames. */
  const run = (seconds: number, size = 100, kind = 1): number => {
    let delayMs = 0;
    let frames = 0;
    for (const end = now + 1000 * seconds; now < end; now += 2) {
      if (now % 1000 === 0 && sender.lanes.mayGrow(now) && receiver.lanes.mayGrow(now)) addLane();
      if (now % 10 === 0) {
        const frame = Buffer.alloc(size, kind);
        frame.writeUInt32BE(now, 1);
        write(frame);
      }
      for (const connection of connections) while ((connection.queue[0]?.at ?? Infinity) <= now) pass(connection);
      for (const frame of receiver.delivered.splice(0)) {
        delayMs += now - Buffer.from(frame).readUInt32BE(1);
        frames += 1;
      }
    }
    return delayMs / frames;
  };
  return { addLane, connections, pass, receiver, run, sender, write };
}

/** A path of 50 ms with a bottleneck. A packet that finds the queue full arrives 300 ms later, as if it was sent again. */
function bottleneck(kilobits: () => number, queueMs: number): (connection: number, bytes: number) => number {
  let freeAt = 0;
  return (_, bytes) => {
    if (freeAt - now > queueMs) return now + 350;
    freeAt = Math.max(now, freeAt) + (8 * (bytes + 74)) / kilobits();
    return freeAt + 50;
  };
}

it("delivers each frame once and in order, however the connections overtake each other and break", async () => {
  const step = fc.oneof(
    { weight: 10, arbitrary: fc.record({ size: fc.constantFrom(1, 60, 700, 1280, 1281, 5000) }) },
    { weight: 20, arbitrary: fc.record({ passes: fc.nat() }) },
    { weight: 1, arbitrary: fc.record({ breaks: fc.nat() }) },
    { weight: 2, arbitrary: fc.constant("lane" as const) },
  );
  await fc.assert(
    fc.property(fc.array(step, { minLength: 200, maxLength: 400 }), (steps) => {
      const { addLane, connections, pass, receiver, sender, write } = newLink();
      const frames: Uint8Array[] = [];
      for (const each of steps) {
        if (each === "lane") sender.lanes.count < LANES_MAX && addLane();
        else if ("passes" in each) pass(connections[each.passes % connections.length]!);
        else if ("breaks" in each) connections[each.breaks % connections.length]!.break?.();
        else {
          frames.push(new Uint8Array(each.size).fill(frames.length));
          write(frames.at(-1)!);
        }
      }
      for (const _ of frames) pass(connections[0]!);
      const print = (list: readonly Uint8Array[]) => list.map((frame) => `${frame.at(-1)} ${frame.length}`);
      expect(print(receiver.delivered)).toEqual(print(frames));
      expect(receiver.violated).not.toHaveBeenCalled();
    }),
  );
});

it("hides lost packets and keeps its lanes, although each one has another delay and jitter", () => {
  const random = randomNumbers(1);
  const link = newLink((connection) => now + 100 + 15 * (connection % 4) + 20 * random() + (random() < 0.05 ? 250 : 0));
  link.run(10);
  expect(link.run(120)).toBeLessThan(135);
  expect(link.receiver.counters.lanesEnded.congested).toBe(0);
  expect(link.receiver.counters.laneFramesFirst).toBeGreaterThan(5000);
});

it("keeps its lanes if the receiver pauses now and then, or its clock runs faster", () => {
  const link = newLink(() => Math.max(now + 50 + now / 2000, now % 3000 < 700 ? now - (now % 3000) + 700 : 0));
  link.run(200);
  expect(link.receiver.counters.lanesEnded.congested).toBe(0);
});

it.each([10, 50, 200, 2000])(
  "does not slow a thin link with a queue of %i ms, and returns when it is wide",
  (queueMs) => {
    let kilobits = 300;
    const without = newLink(bottleneck(() => kilobits, queueMs)).run(5, 100, HEADS);
    const link = newLink(bottleneck(() => kilobits, queueMs));
    expect(link.run(300)).toBeLessThan(1.15 * without);
    expect(link.receiver.counters.lanesEnded.congested).toBeGreaterThan(0);
    kilobits = 10_000;
    // The pause and the ceiling end within 10 minutes, and then one lane opens each second.
    link.run(600 + LANES_MAX);
    expect(link.sender.lanes.count).toBe(LANES_MAX);
  },
);

it("stays below the number of lanes that has congested a link, and tries that number ever more rarely", () => {
  const link = newLink(bottleneck(() => 1250, 60));
  const congestions = () => link.receiver.counters.lanesEnded.congested / LANES_MAX;
  link.run(60, 400);
  expect([congestions(), link.sender.lanes.count]).toEqual([1, LANES_MAX - 1]);
  link.run(240, 400);
  expect([congestions(), link.sender.lanes.count]).toEqual([2, LANES_MAX - 1]);
});

it.each([20, 100, 400, 1280])("sends at most four further bytes for each byte of frames of %i bytes", (size) => {
  let own = 0;
  let copies = 0;
  const link = newLink((connection, bytes) => {
    if (connection === 0) own += bytes + 78;
    else copies += bytes + 78;
    return now;
  });
  link.run(20, size);
  expect(link.sender.lanes.count).toBe(LANES_MAX);
  expect(copies).toBeLessThanOrEqual(4 * own);
});

it("repeats nothing on a link that carries only keep-alives", () => {
  const link = newLink();
  link.run(10);
  const before = link.sender.counters.laneBytesOut;
  link.run(10, 100, HEADS);
  expect(link.sender.counters.laneBytesOut).toBe(before);
});

it("closes a silent lane", () => {
  const { addLane, sender } = newLink();
  addLane();
  now = 3000;
  addLane();
  sender.lanes.tick(6000, { keepAliveMs: 1000, silenceMs: 5000 });
  expect([sender.lanes.count, sender.counters.lanesEnded.silent]).toEqual([1, 1]);
});

it("keeps a limited number of frames that are ahead", () => {
  const { addLane, connections, receiver } = newLink();
  addLane();
  for (let number = 3 * AHEAD_MAX; number >= 0; number--) {
    const copy = new Writer(16);
    for (const field of [0, number, 1, 7]) copy.varint(field);
    connections[1]!.receive(copy.finish());
  }
  expect(receiver.delivered).toHaveLength(1 + AHEAD_MAX);
});

it("delivers no empty frame and does not throw, whatever bytes a lane brings", async () => {
  await fc.assert(
    fc.property(fc.array(fc.uint8Array({ minLength: 1, max: 3 })), fc.uint8Array({ minLength: 1 }), (small, any) => {
      const { addLane, connections, receiver } = newLink();
      addLane();
      for (const copy of [...small, any]) connections[1]!.receive(copy);
      expect(receiver.delivered.filter(({ length }) => length === 0)).toEqual([]);
    }),
  );
});
