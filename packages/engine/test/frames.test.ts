// Tests which frames of another member are malformed, and how much work the requests of a member may cause.
import { concatBytes } from "@quorate/core";
import { World } from "@quorate/sim";
import { expect, it } from "vitest";
import {
  type BlockHeader,
  headerBytesMax,
  NO_DIGEST,
  withSignatures,
  writeHeader,
  writeWord,
} from "../src/dag/block.ts";
import { CertificateForm, encodeSignatures } from "../src/dag/certificate.ts";
import { decodeBlock } from "../src/dag/decode-block.ts";
import { FETCH, SIGNATURE, SYNC_DONE, WANT } from "../src/frame-kinds.ts";
import { decodeMessage, encodeMessage, type Message } from "../src/messages.ts";
import { DEFAULT_RULES } from "../src/options.ts";
import { committeeOf } from "./committee.ts";

const COMMITTEE = committeeOf(4, 0, 1);
const FORM = new CertificateForm(4);
const NONE = new Uint8Array(0);
const signed = (digests: number, signature = 64) => ({
  digests: new Uint8Array(digests),
  signature: new Uint8Array(signature),
});
const CERTIFICATE = encodeSignatures(new Map([0, 1, 2].map((member) => [member, signed(32)])));

/** Encodes the content of a block of member 3 that has one command of `commandBytes` bytes. */
function content(changes: Partial<BlockHeader> = {}, commandBytes = 1): Uint8Array {
  const start = headerBytesMax(4);
  const bytes = new Uint8Array(start + 4 + commandBytes);
  writeWord(bytes, start, commandBytes);
  const header = { author: 3, epoch: 0, round: 9, previous: 8, time: 1, commands: 1, recovered: false, tick: false };
  const parents = {
    previousDigest: NO_DIGEST,
    strongParents: [0b1011],
    sameRoundVotes: [0b1000],
    weakParents: [{ author: 2, round: 5 }],
  };
  return bytes.subarray(writeHeader(bytes, start, { ...header, ...parents, ...changes }, 4));
}

const proposal = (changes: Partial<BlockHeader>, bytes?: number) => withSignatures(content(changes, bytes), NONE);
const stripped = (commandBytes: number) => concatBytes([content({}, commandBytes), Uint8Array.of(0xff, 0xff)]);
const weakParents = (...authors: number[]) => ({ weakParents: authors.map((author) => ({ author, round: 5 })) });

it.each([
  ["a proposal", proposal({})],
  ["a block with a certificate", withSignatures(content(), CERTIFICATE)],
  ["a small block without signatures", stripped(100)],
])("%s is well-formed", (_, frame) => {
  expect(decodeBlock(frame, COMMITTEE, DEFAULT_RULES, FORM)?.round).toBe(9);
});

it.each([
  ["an unknown flag", proposal({}).with(1, 0x84)],
  ["the format of crash mode", content({ previousDigest: undefined as never })],
  ["a wrong number of commands", proposal({ commands: 2 })],
  ["too large a payload", proposal({}, DEFAULT_RULES.payloadBytesMax)],
  ["a large payload and no signatures", stripped(20_000)],
  ["a stamp of 48 bits", proposal({ time: 2 ** 48 })],
  ["one weak parent twice", proposal(weakParents(2, 2))],
  ["two parents of one member", proposal(weakParents(1))],
  ["a weak parent of its own author", proposal(weakParents(3))],
  ["bytes behind its certificate", withSignatures(content(), concatBytes([CERTIFICATE, Uint8Array.of(3)]))],
  ["the signature of an unknown member", withSignatures(content(), encodeSignatures(new Map([[4, signed(32)]])))],
  ["a signature for five blocks", withSignatures(content(), encodeSignatures(new Map([[0, signed(160)]])))],
])("a block with %s is malformed", (_, frame) => {
  expect(decodeBlock(frame, COMMITTEE, DEFAULT_RULES, FORM)).toBeUndefined();
});

it.each<[string, Message]>([
  ["a signature for a digest and one byte", { kind: SIGNATURE, ...signed(33) }],
  ["a signature for no digest", { kind: SIGNATURE, ...signed(0) }],
  ["a short signature", { kind: SIGNATURE, ...signed(32, 63) }],
  ["a request for an answer of nine parts", { kind: WANT, rounds: [0, 0, 0, 0], position: 0, parts: 9 }],
])("%s is malformed", (_, message) => {
  expect(decodeMessage(encodeMessage(message), 4)).toBeUndefined();
});

it.each<[string, (round: number) => Message]>([
  ["all blocks", () => ({ kind: WANT, rounds: [0, 0, 0, 0], position: 0, parts: 8 })],
  ["one block a thousand times", (round) => ({ kind: FETCH, blocks: new Array(1000).fill({ round, author: 0 }) })],
])("a member that asks for %s without a pause gets only its budget, and another member gets its own", (_, request) => {
  const answerBytesPerSecond = 1024 * 1024;
  const world = new World({ seed: 1, committee: COMMITTEE, tuning: { answerBytesPerSecond } });
  const replica = world.replicas[0]!;
  world.events.runUntil(50);
  replica.submit(new Uint8Array(50_000), () => undefined);
  world.events.runUntil(100);
  const frame = encodeMessage(request(1));
  const sent = [0, 0, 0, 0];
  world.network.sent = (from, to, { length }) => {
    if (from === 0) sent[to]! += length;
  };
  for (let ms = 100; ms < 600; ms++) {
    replica.receive(3, frame);
    if (ms === 500) replica.receive(2, encodeMessage({ kind: FETCH, blocks: [{ round: 1, author: 0 }] }));
    world.events.runUntil(ms + 1);
  }
  expect(sent[3]! / answerBytesPerSecond).toBeGreaterThan(0.4);
  expect(sent[3]! / answerBytesPerSecond).toBeLessThan(0.7);
  expect(sent[2]).toBeGreaterThan(50_000);
});

it("a member that has used up its budget with single blocks still gets whole rounds", () => {
  const world = new World({ seed: 1, committee: COMMITTEE, tuning: { answerBytesPerSecond: 1024 * 1024 } });
  const replica = world.replicas[0]!;
  world.events.runUntil(50);
  replica.submit(new Uint8Array(50_000), () => undefined);
  world.events.runUntil(100);
  let ends = 0;
  world.network.sent = (from, to, frame) => {
    if (from === 0 && to === 3 && frame[0] === SYNC_DONE) ends += 1;
  };
  for (let ms = 100; ms < 400; ms++) {
    replica.receive(3, encodeMessage({ kind: FETCH, blocks: [{ round: 1, author: 0 }] }));
    if (ms === 200) replica.receive(3, encodeMessage({ kind: WANT, rounds: [0, 0, 0, 0], position: 0, parts: 1 }));
    world.events.runUntil(ms + 1);
  }
  expect(ends).toBe(1);
});
