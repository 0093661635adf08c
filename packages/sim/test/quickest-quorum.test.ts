// Which members a read asks, and how long it takes if one of them is lost.
import { type AuthorIndex, encodeCommand, encodeUtf8, type Millis } from "@quorate/core";
import { FRONTIER_REQUEST } from "@quorate/engine/internals";
import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { product } from "../src/adversary/variants.ts";
import type { WorldOptions } from "../src/world/world.ts";
import { committeeOf, equalStakes, World } from "./in-one-piece.ts";

const GET = ["GET", "n"].map(encodeUtf8);
const INCREMENT = encodeCommand({
  words: ["INCR", "n"].map(encodeUtf8),
  notAfter: Number.MAX_SAFE_INTEGER,
  session: undefined,
  user: "",
  clientSignature: undefined,
});

/** Starts a cluster in which member 0 reads. The delay between two members rises by `stepMs` with each of their numbers. */
function startCluster(stakes: readonly number[], messageMs: Millis, stepMs: Millis, more: Partial<WorldOptions> = {}) {
  const places = [...stakes.keys()];
  const matrix = places.map((from) => places.map((to) => messageMs + stepMs * (from + to)));
  const crash = (stakes.reduce((sum, stake) => sum + stake) - 1) >> 1;
  const { events, network, replicas } = new World({
    seed: 1,
    committee: committeeOf({ stakes, fault: { crash, byzantine: 0 } }),
    delays: { kind: "places", places, matrix, jitter: 0 },
    disk: { syncMs: 0.3, syncTailMs: 0, flushEveryMs: 500 },
    noticeMs: [5_000, 5_000],
    ...more,
  });
  const send = network.send.bind(network);
  const wait = (ms: Millis): void => void events.runUntil(events.now + ms);
  /** Waits for one read. Returns its duration, and the members that it has asked. */
  const read = () => {
    const sentAt = events.now;
    const result = { asked: [] as AuthorIndex[], ms: Number.NaN };
    network.send = (from, to, channel, frame) => {
      if (frame[0] === FRONTIER_REQUEST) result.asked.push(to);
      send(from, to, channel, frame);
    };
    replicas[0]!.read(GET, ({ kind }) => {
      if (kind === "reply") result.ms = events.now - sentAt;
    });
    events.runUntil(sentAt + 2_000, () => result.ms >= 0);
    expect(result.ms).not.toBeNaN();
    return result;
  };
  wait(3_000);
  return { read, replicas, wait };
}

it.each([
  { stakes: [1, 1, 1], quickest: [1] },
  { stakes: [1, 1, 1, 1, 1], quickest: [1, 2] },
  { stakes: [1, 3, 1, 1, 1], quickest: [1] },
  { stakes: [1, 1, 1, 3, 1], quickest: [1, 2, 3] },
  { stakes: [3, 1, 1], quickest: [] },
])("with the stakes $stakes, reads ask $quickest, and all members again after 100 ms", ({ quickest, stakes }) => {
  const { read, wait } = startCluster(stakes, 1, 3);
  const all = [...stakes.keys()].slice(1);
  expect([read().asked, read().asked, read().asked]).toEqual([all, quickest, quickest]);
  wait(100);
  expect([read().asked, read().asked]).toEqual([all, quickest]);
});

it("reads ask all members in Byzantine mode", () => {
  const stakes = equalStakes(4);
  const { read } = startCluster(stakes, 1, 1, {
    committee: committeeOf({ stakes, fault: { crash: 0, byzantine: 1 } }),
  });
  read();
  expect(read().asked).toEqual([1, 2, 3]);
});

it("reads choose another member after one of them was late", () => {
  const { read, replicas } = startCluster(equalStakes(3), 1, 1);
  read();
  replicas[1]!.pause();
  expect([read().asked, read().asked, read().asked]).toEqual([[1, 2], [1, 2], [2]]);
});

it("a read does not wait for a chosen member whose link is down", () => {
  const { read, replicas, wait } = startCluster(equalStakes(3), 1, 0.1);
  read();
  replicas[1]!.crash();
  wait(20);
  expect(read().ms).toBeLessThan(3);
});

it("a member answers a read barrier without an iteration", () => {
  const { read, replicas, wait } = startCluster(equalStakes(3), 1, 1);
  // Keep-alives cause iterations at each full second.
  wait(500);
  const { counters } = replicas[1]!.runtime!;
  const { iterations } = counters;
  expect([read().asked, read().asked, counters.iterations]).toEqual([[1, 2], [1], iterations]);
});

const LOSSES = product({
  members: [3, 5],
  messageMs: [0.2, 5, 40],
  readsBefore: [1, 2],
  writers: [[], [2], [0, 1, 2]],
}).filter((_, at) => at % scaled({ small: 5, all: 1 }) === 0);

it.each(LOSSES)("the loss of a chosen member delays reads by at most 10 ms and five messages: %j", (setup) => {
  const { members, messageMs, readsBefore, writers } = setup;
  const slowestRead = (more: Partial<WorldOptions>): Millis => {
    const { read, replicas, wait } = startCluster(equalStakes(members), messageMs, messageMs / 100, more);
    const keepWriting = (member: AuthorIndex): void =>
      replicas[member]!.submit(INCREMENT, ({ kind }) => kind === "reply" && keepWriting(member));
    writers.forEach(keepWriting);
    wait(20 * messageMs);
    for (let count = 0; count < readsBefore; count++) read();
    replicas[1]!.crash({ silently: true });
    return Math.max(...Array.from({ length: 10 }, () => read().ms));
  };
  const delay = slowestRead({}) - slowestRead({ sparedShare: 0 });
  expect(delay).toBeLessThanOrEqual(10 + 5 * messageMs);
  if (writers.length === 0) expect(delay, "no read has relied on the member").toBeGreaterThan(1);
});
