// One frame of each kind, for three members, and frames at each bound of their fields.
import { concatBytes, fromHex, Writer } from "@quorate/core";
import type { Case } from "@quorate/test-kit/specification";
import * as frames from "../../src/epochs/frames.ts";
import { encodePoint, pointOf } from "../../src/epochs/history.ts";
import * as kinds from "../../src/frame-kinds.ts";
import * as messages from "../../src/messages.ts";
import { casesOf, type Row } from "./cases.ts";

const signature = new Uint8Array(64).fill(7);
const bytes = Uint8Array.of(1, 2, 3);
const digest = "00ff";
const rounds = [3, 0, 70_000];
const ref = { round: 300, author: 2 };
const point = {
  ...{ ...ref, index: 200, time: 2 ** 40, digestHigh: -1, digestLow: 1 },
  ...{ covering: [ref], credits: [8, -128, 1], ownersChanged: true, firstOwner: 2, writers: [1, 2] },
};
const attested = {
  claim: { first: 1, last: 200, bytes: 3, digest, point: new Uint8Array(0) },
  signatures: new Map([[2, signature]]),
};
const place = { key: bytes, skip: 200 };
const question = { topic: "chain", first: 0, last: 200 } as const;
const clocks = { wall: 1e12, count: 1e12 };

const KINDS = { ...kinds };
type Kinds = typeof KINDS;

/**
 * The type of a table with one sample frame for each kind of frame, keyed by the name of the kind. The compiler reports an error
 * if a kind has no sample.
 */
type Samples<Item extends { readonly kind: number }> = {
  readonly [Name in keyof Kinds as Kinds[Name] extends Item["kind"] ? Name : never]: Omit<
    Extract<Item, { readonly kind: Kinds[Name] }>,
    "kind"
  >;
};

const MESSAGES: Samples<messages.Message> = {
  HEADS: {
    ...clocks,
    rounds,
    trips: [0, 1, 200],
    voter: { canVote: true, backlogMs: 300 },
    majority: clocks,
    sentAt: 5,
    echo: 4,
    heldMs: 0.5,
    counters: {
      appliedIndex: 201,
      counterDecidedAt: 7,
      lacksCounts: true,
      isStuck: false,
      skipCount: 0,
    },
    digestIndex: 200,
    digest,
  },
  WANT: { rounds, position: 200, parts: 8 },
  SYNC_DONE: { outcome: messages.MORE, position: 200 },
  FETCH: { blocks: [ref] },
  FRONTIER_REQUEST: { id: 200 },
  FRONTIER: { id: 200, round: 300 },
  RECOVERY_REQUEST: { round: 1_000_000 },
  RECOVERY: { round: 300, rounds },
  SIGNATURE: { digests: new Uint8Array(32), signature },
  REFUSAL: { round: 300 },
  DETOUR: { author: 2, after: 300, upTo: 1324 },
};

const proposal = { skips: [{ place: 200, isRest: false }], isForced: false };
const promise = { index: 300, skips: [], place: 200, seen: 2, isSure: true, hasCounterDecided: false, proposal };

const FRAMES: Samples<frames.Frame> = {
  POSITION: { epoch: 200, isRunning: true },
  EPOCH_CERTIFICATE: { certificate: bytes },
  EPOCH_SIGNATURE: { epoch: 200, signature },
  FOLLOW: { id: 200, piece: 0, index: 300, until: 0, waits: false },
  OFFER: { ...attested, id: 200, later: [attested], isNewest: true, isLast: true, ageMs: 300 },
  NO_OFFER: { id: 200, isGone: true, ageMs: 300 },
  PIECE: { id: 200, piece: 300, isLast: true, bytes },
  ATTEST: question,
  ATTESTATION: { ...question, signature },
  READY: { directory: digest, index: 200, time: 70_000, signature },
  FORWARD: { id: 200, until: 300, bytes },
  FORWARDED: { id: 200, outcome: "done", index: 300, time: 2 ** 40, aheadMs: 0, bytes },
  CONFIRM: { size: 200 },
  TARGET_REQUEST: { id: 200, indexMin: 300, step: 128, resumes: true },
  TARGET: {
    id: 200,
    claim: { ...attested.claim, first: 0, bytes: 0, point: encodePoint({ epoch: 1, point }) },
    isHeld: true,
    signature,
  },
  NO_TARGET: { id: 200 },
  PAGE_REQUEST: { id: 200, from: place, chunkBytes: 300 },
  PAGE: { id: 200, chunks: [{ size: 300, hash: bytes, end: place }], isLast: true },
  CHUNK_REQUEST: { id: 200, from: place, size: 300 },
  CHUNKS: { id: 200, bytes },
  RELEASE: { id: 200, keepsLog: true },
  PROGRESS: {
    id: 200,
    place,
    status: {
      commitIndex: 300,
      bytes: 70_000,
      doneBytes: 300,
      fetchedBytes: 200,
      bytesPerSecond: 100,
      sources: [{ member: 2, bytes: 200 }],
    },
  },
  CHOICE: { id: 200, last: 300 },
  SKIP_STATUS: {
    epoch: 1,
    applied: 299,
    reports: [
      {
        promise,
        isAsking: true,
        signature,
      },
      { promise: { ...promise, proposal: undefined }, isAsking: false, signature: new Uint8Array(0) },
    ],
  },
  SKIP_DECISION: { decision: { epoch: 1, index: 300, ...proposal, signatures: attested.signatures } },
};

const SAMPLES = { ...MESSAGES, ...FRAMES };

/** Encodes the sample of a kind, with some other fields. */
function sample(name: string, changes: object = {}): Uint8Array {
  const frame = { ...SAMPLES[name as keyof typeof SAMPLES], ...changes, kind: KINDS[name as keyof Kinds] };
  return name in MESSAGES ? messages.encodeMessage(frame as never) : frames.encodeFrame(frame as never);
}

/** Returns a frame with the highest value of a field, and a frame with the next value. */
const bound = (what: string, most: number, encode: (value: number) => Uint8Array): Row<Uint8Array>[] => [
  [`${what} ${most}`, encode(most)],
  [`${what} ${most + 1}`, encode(most + 1), "field range"],
];

function confirmation(size: number): Uint8Array {
  const writer = new Writer(16);
  writer.byte(kinds.CONFIRM);
  writer.varint(size);
  return writer.finish();
}

function nameOf(frame: Uint8Array): string | undefined {
  const decoded = kinds.isSupervisorFrame(frame) ? frames.decodeFrame(frame) : messages.decodeMessage(frame, 3);
  return decoded && Object.entries(KINDS).find(([, kind]) => kind === decoded.kind)![0];
}

const place0 = { key: new Uint8Array(0), skip: 0 };

/** Returns the fields of the position in a claim, in the order of the specification. */
function positionOf(encoded: Uint8Array) {
  const { epoch, point } = pointOf({ point: encoded })!;
  const pair = ({ author, round }: typeof ref) => [round, author];
  return [
    ...[
      epoch,
      point.index,
      pair(point),
      point.time,
      point.digestHigh >>> 0,
      point.digestLow >>> 0,
      point.covering.map(pair),
    ],
    ...[
      point.credits.map((credit) => [credit > 0, Math.abs(credit)]),
      point.ownersChanged,
      point.firstOwner,
      point.writers,
    ],
  ];
}

export const frameCases = (): Case[] => [
  ...casesOf("position", undefined, positionOf, [["the position of a state", FRAMES.TARGET.claim.point]]),
  ...casesOf("frame", undefined, nameOf, [
    ...Object.keys(SAMPLES).map((name) => [name, sample(name)] as const),
    ["a varint of 127", confirmation(127)],
    ["a varint of 128", confirmation(128)],
    ["a varint of 2^53 - 1", confirmation(2 ** 53 - 1)],
    ["a varint of 2^53", fromHex("1c8080808080808010"), "varint range"],
    ["a varint with a last byte of 0", fromHex("1c8100"), "shortest varint"],
    ["a flag of 2", sample("POSITION").with(-1, 2), "flag range"],
    ["a frame that lacks its last byte", sample("EPOCH_SIGNATURE").subarray(0, -1), "complete field"],
    ["a byte after a frame", concatBytes([sample("CONFIRM"), Uint8Array.of(0)]), "no trailing bytes"],
    ...bound("WANT with the parts", 8, (parts) => sample("WANT", { parts })),
    ...bound("SYNC_DONE with the outcome", 2, (outcome) => sample("SYNC_DONE", { outcome })),
    ...bound("FETCH with the length", 1024, (length) =>
      sample("FETCH", { blocks: Array.from({ length }, () => ({ round: 0, author: 0 })) }),
    ),
    ...bound("ATTEST with the topic", 1, (topic) => sample("ATTEST").with(1, topic)),
    ...bound("FORWARDED with the outcome", 4, (outcome) => sample("FORWARDED", { id: 1 }).with(2, outcome)),
    ...bound("PAGE with the length", 64, (length) =>
      sample("PAGE", { chunks: Array.from({ length }, () => ({ size: 0, hash: place0.key, end: place0 })) }),
    ),
    ...bound("CHUNK_REQUEST with the size", 2 ** 20, (size) => sample("CHUNK_REQUEST", { size })),
  ]),
];
