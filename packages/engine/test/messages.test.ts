import { Reader, Writer } from "@quorate/core";
import { expect, it } from "vitest";
import {
  DETOUR,
  FETCH,
  FRONTIER,
  FRONTIER_REQUEST,
  HEADS,
  RECOVERY,
  RECOVERY_REQUEST,
  REFUSAL,
  SIGNATURE,
  SYNC_DONE,
  WANT,
} from "../src/frame-kinds.ts";
import { decodeMessage, encodeMessage, type Message, MORE, readPoint, writePoint } from "../src/messages.ts";
import type { CommitPoint } from "../src/order/commit.ts";

const MESSAGES: readonly Message[] = [
  {
    kind: HEADS,
    rounds: [3, 0, 70_000],
    trips: [0, 1, 300],
    voter: { canVote: true, backlogMs: 300 },
    wall: 1e12 + 0.5,
    count: 1e12,
    sentAt: 12.25,
    echo: 0,
    heldMs: 7,
    majority: { wall: 11, count: 12 },
    counters: {
      appliedIndex: 12,
      counterDecidedAt: 7,
      lacksCounts: true,
      isStuck: false,
      skipCount: 0,
    },
    digestIndex: 9,
    digest: "00ff",
  },
  { kind: WANT, rounds: [1, 2, 3], position: 5, parts: 2 },
  { kind: SYNC_DONE, outcome: MORE, position: 12 },
  { kind: DETOUR, author: 2, after: 4, upTo: 1028 },
  { kind: FETCH, blocks: [{ round: 4, author: 2 }] },
  { kind: FRONTIER_REQUEST, id: 3 },
  { kind: FRONTIER, id: 3, round: 8 },
  { kind: RECOVERY_REQUEST, round: 1_000_000 },
  { kind: RECOVERY, round: 5, rounds: [5, 6, 7] },
  { kind: REFUSAL, round: 300 },
  { kind: SIGNATURE, digests: new Uint8Array(64).fill(1), signature: new Uint8Array(64).fill(2) },
];

it.each(MESSAGES.map((message) => [message.kind, message] as const))(
  "message %i is read as it was written",
  (_, message) => {
    const bytes = encodeMessage(message);
    expect(decodeMessage(bytes, 3)).toEqual(message);
    for (let length = 0; length < bytes.length; length++)
      expect(decodeMessage(bytes.subarray(0, length), 3)).toBeUndefined();
  },
);

it("a receiver limits the time that it must echo", () => {
  const heads = { ...MESSAGES[0]!, sentAt: 9e12 } as Message;
  expect(decodeMessage(encodeMessage(heads), 3)).toEqual({ ...heads, sentAt: 2 ** 42 });
});

it("a commit point is read as it was written", () => {
  const point: CommitPoint = {
    index: 7,
    round: 12,
    author: 2,
    time: 1e12,
    digestHigh: -5,
    digestLow: 6,
    covering: [{ round: 12, author: 2 }],
    credits: [8, -128, 1],
    ownersChanged: true,
    firstOwner: 2,
    writers: [1, 2],
  };
  const writer = new Writer();
  writePoint(writer, point);
  expect(readPoint(new Reader(writer.finish()), 3)).toEqual(point);
});
