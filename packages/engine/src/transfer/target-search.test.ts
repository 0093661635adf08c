import type { Epoch } from "@quorate/core";
import { expect, it } from "vitest";
import { type Frame, STEP_MAX } from "../epochs/frames.ts";
import { encodePoint } from "../epochs/history.ts";
import { CHOICE, RELEASE, TARGET, TARGET_REQUEST } from "../frame-kinds.ts";
import { type SearchPorts, TargetSearch } from "./target-search.ts";

const A = 0;
const B = 1;
const C = 2;
const NEED = { indexMin: 1, needsPoint: true };
const POINT = {
  round: 1,
  author: 0,
  time: 0,
  digestHigh: 0,
  digestLow: 0,
  covering: [],
  credits: [1, 1, 1, 1],
  ownersChanged: false,
  firstOwner: 0,
  writers: [],
};
const BYTE = Uint8Array.of(1);

/**
 * Creates the object with which member 3 searches for a snapshot to copy from the other three members, and lets it send its first
 * requests. One of the four members may be Byzantine. The search asks for offers at its longest interval, `STEP_MAX`. Each
 * argument lists the sources of an earlier state transfer that failed.
 */
function searchOf(...failed: (readonly number[])[]) {
  const members = [A, B, C, 3].map((number) => ({ number, stake: 1, publicKey: BYTE }));
  const epoch = { epoch: 0, start: 0, members, fault: { crash: 0, byzantine: 1 } } as unknown as Epoch;
  const sent: (readonly [number, Frame])[] = [];
  const search = new TargetSearch({
    epochs: { epoch },
    keys: { hash: (bytes: Uint8Array) => bytes, verify: () => true },
    trace() {},
    sources: () => [A, B, C],
    send: (to: number, frame: Frame) => sent.push([to, frame]),
  } as unknown as SearchPorts);
  for (let step = 1; step < STEP_MAX; step *= 2) search.widen();
  for (const sources of failed) search.failed({ epoch, sources });
  search.run(0, NEED);
  const offer = (from: number, last: number, pointIndex = last): boolean => {
    const claim = {
      first: 0,
      last,
      bytes: 0,
      digest: "00",
      point: encodePoint({ epoch: 0, point: { ...POINT, index: pointIndex } }),
    };
    return search.received(from, { kind: TARGET, id: 1, claim, isHeld: false, signature: BYTE });
  };
  const kindsTo = (member: number) => sent.flatMap(([to, { kind }]) => (to === member ? kind : []));
  return { search, sent, offer, kindsTo };
}

it("a member that offers the chosen state later becomes a source, and one that passes it is released", () => {
  for (const [later, isSource, kind] of [[11, true, CHOICE] as const, [12, false, RELEASE] as const]) {
    const { kindsTo, offer, search } = searchOf();
    for (const member of [A, B, C]) offer(member, member === C ? 10 : 11);
    expect(search.run(1, NEED)?.sources).toEqual([A, B]);
    expect(kindsTo(C)).toEqual([TARGET_REQUEST]);
    expect([offer(C, later), kindsTo(C)]).toEqual([isSource, [TARGET_REQUEST, kind]]);
  }
});

it("the search waits for other signers, although those of a failed copy offer a newer state", () => {
  const { offer, search } = searchOf([A, B]);
  for (const member of [A, B, C]) offer(member, member === C ? 10 : 11);
  expect(search.run(1, NEED)).toBeUndefined();
  for (const member of [A, C]) offer(member, 12);
  for (const member of [A, B]) offer(member, 13);
  expect(search.run(2, NEED)).toMatchObject({ claim: { last: 12 }, sources: [A, C] });
});

it("the search uses the signers of a failed copy if no other members prove a state", () => {
  const { offer, search } = searchOf([A, B]);
  for (const member of [A, B, C]) offer(member, member === C ? 10 : 11);
  expect(search.run(1, NEED)).toBeUndefined();
  expect(search.run(search.wakeAt, NEED)?.sources).toEqual([A, B]);
});

it("the search prefers the signers that have failed least often, if all have failed", () => {
  const { offer, search } = searchOf([A, C], [A, B], [A, B]);
  for (const member of [A, C]) offer(member, 12);
  for (const member of [A, B]) offer(member, 13);
  search.run(1, NEED);
  expect(search.run(search.wakeAt, NEED)?.sources).toEqual([A, C]);
});

it("the search does not choose a state with the commit point of another commit", () => {
  const { offer, search } = searchOf();
  for (const member of [A, B, C]) offer(member, 12, 13);
  expect(search.run(1, NEED)).toBeUndefined();
});

it("the search does not choose a state that its sources may close before the choice arrives", () => {
  const { offer, search } = searchOf();
  for (const last of [10, 11, 12, 13]) for (const member of [A, C]) offer(member, last);
  offer(B, 11);
  expect(search.run(1, NEED)).toMatchObject({ claim: { last: 13 }, sources: [A, C] });
});

it("a request at the longest step stays open while the offers differ, and the search reports that", () => {
  const { offer, search, sent } = searchOf();
  for (const member of [A, B, C]) offer(member, 10 + member);
  search.run(1, NEED);
  const now = search.wakeAt;
  expect([search.run(now, NEED), search.problem?.why]).toEqual([undefined, "different"]);
  expect(sent.map(([, frame]) => frame)).toMatchObject(new Array(6).fill({ kind: TARGET_REQUEST, id: 1 }));
  offer(A, 12);
  expect(search.run(now + 1, NEED)?.sources).toEqual([A, C]);
});
