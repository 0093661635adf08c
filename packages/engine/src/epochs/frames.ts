// Frames between supervisors. They belong to no epoch. The first byte tells the kind; the runtime uses lower numbers.
import {
  type CommitIndex,
  type Digest,
  type Millis,
  Reader,
  readSignatures,
  SIGNATURE_BYTES,
  type Signatures,
  Writer,
  writeSignatures,
} from "@quorate/core";

export const POSITION = 16;
export const END_CERTIFICATE = 17;
export const END_SIGNATURE = 18;
export const FOLLOW = 19;
export const OFFER = 20;
export const NO_OFFER = 21;
export const PIECE = 22;
export const ATTEST = 23;
export const ATTESTATION = 24;
export const READY = 25;
export const FORWARD = 26;
export const FORWARDED = 27;
export const CONFIRM = 28;

export const isSupervisorFrame = (frame: Uint8Array): boolean => frame[0]! >= POSITION;

/** The newest epoch that a replica knows, and whether it runs that epoch. */
export interface Position {
  readonly epoch: number;
  readonly isRunning: boolean;
}

/** The commits from `first` to `last`. With `first` 0: the state after `last`. */
export interface Subject {
  readonly first: CommitIndex;
  readonly last: CommitIndex;
}

/** A part of the log, or the head of the chain of receipts after the entry `last`. */
export interface Question extends Subject {
  readonly topic: (typeof TOPICS)[number];
}

const TOPICS = ["log", "chain"] as const;

/** What members attest about a subject. */
export interface Claim extends Subject {
  /** The digest of the state, or the hash of the hashes of the commits. */
  readonly digest: Digest;
  /** The size of the commits; 0 for a state. */
  readonly bytes: number;
  /** For a state: the epoch and the commit point from which a runtime can continue. May be empty. */
  readonly point: Uint8Array;
}

export interface Attested {
  readonly claim: Claim;
  readonly signatures: Signatures;
}

/** `more`: a part of the reply, which the next frame continues. `refused` and `overloaded`: certainly not applied. */
const OUTCOMES = ["done", "more", "refused", "overloaded", "unknown"] as const;

export type Frame =
  /** Sent on both channels. Later frames of a runtime on that channel belong to this epoch. */
  | ({ readonly kind: typeof POSITION } & Position)
  | { readonly kind: typeof END_CERTIFICATE; readonly end: Uint8Array }
  | { readonly kind: typeof END_SIGNATURE; readonly epoch: number; readonly signature: Uint8Array }
  /** Piece 0 begins the transfer `id`, and asks for an offer of the commits after `index`, up to `until` if that is not 0. */
  | {
      readonly kind: typeof FOLLOW;
      readonly id: number;
      readonly piece: number;
      readonly index: CommitIndex;
      readonly until: CommitIndex;
      readonly takesState: boolean;
      /** The follower knows that it has caught up, so the source may wait for a new commit. */
      readonly waits: boolean;
    }
  /** Piece 0 follows without a request. `isNewest`: the source had no later commit, and was up to date `ageMs` ago. */
  | {
      readonly kind: typeof OFFER;
      readonly id: number;
      readonly claim: Claim;
      readonly signatures: Signatures;
      /** An observer passes on the claims that it has received. These follow `claim`, and so do their bytes. */
      readonly later: readonly Attested[];
      readonly isNewest: boolean;
      readonly ageMs: Millis;
    }
  /** `isGone`: the source has later commits, but cannot supply them. Otherwise it has none. */
  | { readonly kind: typeof NO_OFFER; readonly id: number; readonly isGone: boolean; readonly ageMs: Millis }
  | {
      readonly kind: typeof PIECE;
      readonly id: number;
      readonly piece: number;
      readonly isLast: boolean;
      readonly bytes: Uint8Array;
    }
  /** A command of an observer's client. Without bytes: a read barrier, and a request for a commit at the log time `until`. */
  | { readonly kind: typeof FORWARD; readonly id: number; readonly until: Millis; readonly bytes: Uint8Array }
  /** The observer answers its client when it has applied the commit `index`. The times are those of `Runtime`. */
  | {
      readonly kind: typeof FORWARDED;
      readonly id: number;
      readonly outcome: (typeof OUTCOMES)[number];
      readonly index: CommitIndex;
      readonly time: Millis;
      readonly aheadMs: Millis;
      readonly bytes: Uint8Array;
    }
  /** The observer has received a large part of a reply, with this size. */
  | { readonly kind: typeof CONFIRM; readonly size: number }
  | ({ readonly kind: typeof ATTEST } & Question)
  | ({ readonly kind: typeof ATTESTATION; readonly signature: Uint8Array } & Question)
  /** A learner has caught up. The receiver writes MEMBER.READY, or for a spare MEMBER.DEAD. */
  | ({ readonly kind: typeof READY; readonly directory: string; readonly signature: Uint8Array } & LastCommit);

/** The last commit in a state, and its log time. */
export interface LastCommit {
  readonly index: CommitIndex;
  readonly time: Millis;
}

export type FrameOf<Kind> = Extract<Frame, { readonly kind: Kind }>;

const END_BYTES_MAX = 256 * 1024;
const POINT_BYTES_MAX = 1024 * 1024;
const PIECE_BYTES_MAX = 2 * 1024 * 1024;
const DIGEST_BYTES_MAX = 64;
export const LATER_CLAIMS_MAX = 255;

export function encodeFrame(frame: Frame): Uint8Array {
  const writer = new Writer("bytes" in frame ? frame.bytes.length + 48 : 128);
  writer.byte(frame.kind);
  switch (frame.kind) {
    case POSITION:
      writer.varint(frame.epoch);
      writer.flag(frame.isRunning);
      break;
    case END_CERTIFICATE:
      writer.sized(frame.end);
      break;
    case END_SIGNATURE:
      writer.varint(frame.epoch);
      writer.raw(frame.signature);
      break;
    case FOLLOW:
      for (const value of [frame.id, frame.piece, frame.index, frame.until]) writer.varint(value);
      writer.flag(frame.takesState);
      writer.flag(frame.waits);
      break;
    case OFFER:
      writer.varint(frame.id);
      writer.varint(frame.later.length);
      for (const { claim, signatures } of [...frame.later, frame]) {
        writeClaim(writer, claim);
        writeSignatures(writer, signatures);
      }
      writer.flag(frame.isNewest);
      writer.varint(frame.ageMs);
      break;
    case NO_OFFER:
      writer.varint(frame.id);
      writer.flag(frame.isGone);
      writer.varint(frame.ageMs);
      break;
    case FORWARD:
      for (const value of [frame.id, frame.until]) writer.varint(value);
      writer.sized(frame.bytes);
      break;
    case FORWARDED:
      for (const value of [frame.id, OUTCOMES.indexOf(frame.outcome), frame.index, frame.time, frame.aheadMs])
        writer.varint(value);
      writer.sized(frame.bytes);
      break;
    case CONFIRM:
      writer.varint(frame.size);
      break;
    case PIECE:
      writer.varint(frame.id);
      writer.varint(frame.piece);
      writer.flag(frame.isLast);
      writer.sized(frame.bytes);
      break;
    case ATTEST:
    case ATTESTATION:
      for (const value of [TOPICS.indexOf(frame.topic), frame.first, frame.last]) writer.varint(value);
      if (frame.kind === ATTESTATION) writer.raw(frame.signature);
      break;
    case READY:
      writer.sizedHex(frame.directory);
      writer.varint(frame.index);
      writer.varint(frame.time);
      writer.raw(frame.signature);
      break;
  }
  return writer.finish();
}

/** Undefined if the bytes are not a frame of a supervisor. */
export function decodeFrame(bytes: Uint8Array): Frame | undefined {
  const reader = new Reader(bytes);
  const frame = readFrame(reader);
  reader.end();
  return reader.failure === undefined ? frame : undefined;
}

function readFrame(reader: Reader): Frame | undefined {
  const kind = reader.byte();
  const number = (): number => reader.varint();
  const signature = (): Uint8Array => reader.take(SIGNATURE_BYTES);
  const attested = (): Attested => ({ claim: readClaim(reader), signatures: readSignatures(reader) });
  const topic = (): Question["topic"] => TOPICS[reader.varintUpTo(TOPICS.length - 1, "bad-tag")]!;
  switch (kind) {
    case POSITION:
      return { kind, epoch: number(), isRunning: reader.flag() };
    case END_CERTIFICATE:
      return { kind, end: reader.sized(END_BYTES_MAX) };
    case END_SIGNATURE:
      return { kind, epoch: number(), signature: signature() };
    case FOLLOW:
      return {
        kind,
        id: number(),
        piece: number(),
        index: number(),
        until: number(),
        takesState: reader.flag(),
        waits: reader.flag(),
      };
    case OFFER:
      return {
        kind,
        id: number(),
        later: Array.from({ length: reader.count(LATER_CLAIMS_MAX, 1) }, attested),
        ...attested(),
        isNewest: reader.flag(),
        ageMs: number(),
      };
    case NO_OFFER:
      return { kind, id: number(), isGone: reader.flag(), ageMs: number() };
    case FORWARD:
      return { kind, id: number(), until: number(), bytes: reader.sized(reader.remaining) };
    case FORWARDED:
      return {
        kind,
        id: number(),
        outcome: OUTCOMES[reader.varintUpTo(OUTCOMES.length - 1, "bad-tag")]!,
        index: number(),
        time: number(),
        aheadMs: number(),
        bytes: reader.sized(PIECE_BYTES_MAX),
      };
    case CONFIRM:
      return { kind, size: number() };
    case PIECE:
      return { kind, id: number(), piece: number(), isLast: reader.flag(), bytes: reader.sized(PIECE_BYTES_MAX) };
    case ATTEST:
      return { kind, topic: topic(), first: number(), last: number() };
    case ATTESTATION:
      return { kind, topic: topic(), first: number(), last: number(), signature: signature() };
    case READY:
      return {
        kind,
        directory: reader.sizedHex(DIGEST_BYTES_MAX),
        index: reader.varint(),
        time: reader.varint(),
        signature: signature(),
      };
    default:
      reader.fail("bad-tag", { kind });
      return undefined;
  }
}

export function writeClaim(writer: Writer, { bytes, digest, first, last, point }: Claim): void {
  for (const value of [first, last, bytes]) writer.varint(value);
  writer.sizedHex(digest);
  writer.sized(point);
}

function readClaim(reader: Reader): Claim {
  return {
    first: reader.varint(),
    last: reader.varint(),
    bytes: reader.varint(),
    digest: reader.sizedHex(DIGEST_BYTES_MAX),
    point: reader.sized(POINT_BYTES_MAX),
  };
}
