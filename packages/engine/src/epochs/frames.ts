// Frames between supervisors. They belong to no epoch. The first byte is the kind of the frame; the runtime uses lower numbers.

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
import {
  ATTEST,
  ATTESTATION,
  CHOICE,
  CHUNK_REQUEST,
  CHUNKS,
  CONFIRM,
  EPOCH_CERTIFICATE,
  EPOCH_SIGNATURE,
  FOLLOW,
  FORWARD,
  FORWARDED,
  NO_OFFER,
  NO_TARGET,
  OFFER,
  PAGE,
  PAGE_REQUEST,
  PIECE,
  POSITION,
  PROGRESS,
  READY,
  RELEASE,
  SKIP_DECISION,
  SKIP_STATUS,
  TARGET,
  TARGET_REQUEST,
} from "../frame-kinds.ts";
import type { TransferStatus } from "../supervisor-interface.ts";
import {
  type PromiseReport,
  readDecision,
  readPromise,
  type SkipDecision,
  writeDecision,
  writePromise,
} from "./skip-records.ts";

/** A position in a snapshot: the offset `skip`, in bytes, into the first store entry whose key is `key` or sorts after it. */
export interface Place {
  readonly key: Uint8Array;
  readonly skip: number;
}

/** The newest epoch that a replica knows, and whether the replica is running the protocol of that epoch. */
export interface Position {
  readonly epoch: number;
  readonly isRunning: boolean;
}

/** What an attestation is about: the commits from `first` to `last`, or the state after `last` if `first` is 0. */
export interface Subject {
  readonly first: CommitIndex;
  readonly last: CommitIndex;
}

/**
 * A request for an attestation. With the topic `log`, it is about a range of commits or a state. With the topic `chain`, it is
 * about the hash chain of receipts, up to the entry with the number `last`.
 */
export interface Question extends Subject {
  readonly topic: (typeof TOPICS)[number];
}

const TOPICS = ["log", "chain"] as const;

/**
 * A statement that members sign to vouch for a range of commits or for a state. It identifies them by their commit indexes and
 * their digest.
 */
export interface Claim extends Subject {
  /** For a claim about a state, the digest of that state. For a claim about commits, the hash over the hashes of these commits. */
  readonly digest: Digest;
  /** For a claim about commits, the size of these commits in encoded form. It is 0 for a claim about a state. */
  readonly bytes: number;
  /**
   * In a claim about a state, the encoded epoch and commit point that belong to the state. A member needs them to continue the
   * protocol from that state. The field may be empty.
   */
  readonly point: Uint8Array;
}

export interface Attested {
  readonly claim: Claim;
  readonly signatures: Signatures;
}

/** The entry for one chunk in the manifest of a snapshot. The chunk begins where the previous chunk ends. */
export interface ListedChunk {
  readonly size: number;
  readonly hash: Uint8Array;
  readonly end: Place;
}

/**
 * The possible outcomes of a client request that an observer has forwarded. `more` marks a part of the reply that the next frame
 * continues. `refused` and `overloaded` mean that the command was certainly not applied.
 */
const OUTCOMES = ["done", "more", "refused", "overloaded", "unknown"] as const;

export type Frame =
  /**
   * Announces the sender's epoch. Protocol frames do not name their epoch, so the receiver assigns all later ones on the same
   * channel to this epoch. The frame is therefore sent on both channels of a link, `blocks` and `bulk`.
   */
  | ({ readonly kind: typeof POSITION } & Position)
  | { readonly kind: typeof EPOCH_CERTIFICATE; readonly certificate: Uint8Array }
  | { readonly kind: typeof EPOCH_SIGNATURE; readonly epoch: number; readonly signature: Uint8Array }
  /**
   * A follower's request for commits, or its acknowledgement of received data. With `piece` 0, the frame opens the stream `id`
   * and asks for the commits after `index`, up to `until` if that is not 0. Any other value of `piece` acknowledges that this
   * many `PIECE` frames have arrived.
   */
  | {
      readonly kind: typeof FOLLOW;
      readonly id: number;
      readonly piece: number;
      readonly index: CommitIndex;
      readonly until: CommitIndex;
      /**
       * Whether the source may delay its answer until it has a new commit. The follower sets it when it knows that it has caught
       * up.
       */
      readonly waits: boolean;
    }
  /**
   * A source's answer to a follower: announces a range of commits, with the members' signatures for them. The commits themselves
   * follow in `PIECE` frames. `isNewest` means that the source had no later commit, and was up to date `ageMs` ago.
   */
  | {
      readonly kind: typeof OFFER;
      readonly id: number;
      readonly claim: Claim;
      readonly signatures: Signatures;
      /**
       * Further ranges of commits that follow the range in `claim`, each with its own claim and signatures. The encoded commits
       * of all ranges are sent in the same order. An observer uses this field to pass on several ranges with the signatures that
       * it has received for them.
       */
      readonly later: readonly Attested[];
      readonly isNewest: boolean;
      /**
       * Whether these are the last commits that the source sends for the follower's current request. To get further commits, the
       * follower must send a new request.
       */
      readonly isLast: boolean;
      readonly ageMs: Millis;
    }
  /**
   * Answers that the source offers no commits. If `isGone` is set, the source has later commits but cannot supply them. Otherwise
   * it has no later commits.
   */
  | { readonly kind: typeof NO_OFFER; readonly id: number; readonly isGone: boolean; readonly ageMs: Millis }
  | {
      readonly kind: typeof PIECE;
      readonly id: number;
      readonly piece: number;
      readonly isLast: boolean;
      readonly bytes: Uint8Array;
    }
  /**
   * Forwards a command of an observer's client. If `bytes` is empty, the frame is a read barrier instead, and also asks the
   * receiver to cause a commit at the log time `until`.
   */
  | { readonly kind: typeof FORWARD; readonly id: number; readonly until: Millis; readonly bytes: Uint8Array }
  /**
   * The result of a request that an observer has forwarded. The observer answers its client once it has applied the commit
   * `index`. `time` is the cluster's time, and `aheadMs` is how far that time is ahead of the wall clocks, as in `Runtime`.
   */
  | {
      readonly kind: typeof FORWARDED;
      readonly id: number;
      readonly outcome: (typeof OUTCOMES)[number];
      readonly index: CommitIndex;
      readonly time: Millis;
      readonly aheadMs: Millis;
      readonly bytes: Uint8Array;
    }
  /**
   * An observer's acknowledgement that it has received `size` bytes of the reply to a forwarded request. It serves flow control:
   * the replying replica limits its unacknowledged bytes. Parts of replies up to `SHORT_BYTES` are not acknowledged.
   */
  | { readonly kind: typeof CONFIRM; readonly size: number }
  /**
   * Tells another member whether fatal work keeps the sender from applying a commit (`skips/agreement.ts`). `applied` is the last
   * commit of the sender's state. The receiver sends its own status once it has applied the commit of a promise.
   */
  | {
      readonly kind: typeof SKIP_STATUS;
      readonly epoch: number;
      readonly applied: CommitIndex;
      readonly reports: readonly PromiseReport[];
    }
  | { readonly kind: typeof SKIP_DECISION; readonly decision: SkipDecision }
  | ({ readonly kind: typeof ATTEST } & Question)
  | ({ readonly kind: typeof ATTESTATION; readonly signature: Uint8Array } & Question)
  /**
   * Tells a member that the sender, a learner or a spare, has caught up with the log. For a learner, the member submits
   * MEMBER.READY, so that the learner becomes a member. For a spare, it submits MEMBER.DEAD if it considers any members dead, so
   * that the spare replaces one of them.
   */
  | ({ readonly kind: typeof READY; readonly directory: string; readonly signature: Uint8Array } & LastCommit)
  /**
   * Asks a source to offer a snapshot that includes at least the commit `indexMin`. The later frames of this state transfer have
   * the same `id`.
   */
  | {
      readonly kind: typeof TARGET_REQUEST;
      readonly id: number;
      readonly indexMin: CommitIndex;
      /**
       * The interval at which the source is asked to pin and offer a new snapshot. The number is used both as milliseconds and as
       * a count of commits. The source pins a snapshot each time that log time or the commit index passes a multiple of this
       * number. It also pins one after this many milliseconds without a commit.
       */
      readonly step: number;
      /**
       * Whether the requesting replica wants to resume a transfer, and so prefers the snapshot that the source has pinned for it
       * before.
       */
      readonly resumes: boolean;
    }
  /**
   * A source's offer of a snapshot for a state transfer. The signature is empty if the last epoch certificate already proves the
   * snapshot's digest. `isHeld` means that the snapshot was pinned for an earlier request.
   */
  | {
      readonly kind: typeof TARGET;
      readonly id: number;
      readonly claim: Claim;
      readonly isHeld: boolean;
      readonly signature: Uint8Array;
    }
  /** A source's answer that it offers no snapshot, or has closed the snapshot that it offered. */
  | { readonly kind: typeof NO_TARGET; readonly id: number }
  /**
   * Tells a source which of its offered snapshots the receiver will copy: the one whose last commit is `last`. The source closes
   * the other snapshots, and offers no further ones.
   */
  | { readonly kind: typeof CHOICE; readonly id: number; readonly last: CommitIndex }
  | { readonly kind: typeof PAGE_REQUEST; readonly id: number; readonly from: Place; readonly chunkBytes: number }
  | {
      readonly kind: typeof PAGE;
      readonly id: number;
      readonly chunks: readonly ListedChunk[];
      readonly isLast: boolean;
    }
  | { readonly kind: typeof CHUNK_REQUEST; readonly id: number; readonly from: Place; readonly size: number }
  | { readonly kind: typeof CHUNKS; readonly id: number; readonly bytes: Uint8Array }
  /**
   * Tells a source that the receiver no longer needs its snapshot. `keepsLog` means that the receiver has restored the snapshot,
   * so the source must keep the blocks that follow it.
   */
  | { readonly kind: typeof RELEASE; readonly id: number; readonly keepsLog: boolean }
  /**
   * Reports that the receiver of a state transfer has written the snapshot up to the position `place`. The report makes a source
   * keep its snapshot pinned, and lets every member show the progress of the transfer.
   */
  | { readonly kind: typeof PROGRESS; readonly id: number; readonly place: Place; readonly status: TransferStatus };

/** The last commit in a state, and its log time. */
export interface LastCommit {
  readonly index: CommitIndex;
  readonly time: Millis;
}

export type FrameOf<Kind> = Extract<Frame, { readonly kind: Kind }>;

const CERTIFICATE_BYTES_MAX = 256 * 1024;
const POINT_BYTES_MAX = 1024 * 1024;
const PIECE_BYTES_MAX = 2 * 1024 * 1024;
const DIGEST_BYTES_MAX = 64;
const HASH_BYTES = 32;
const SOURCES_MAX = 1024;
const KEY_BYTES_MAX = 2048;
export const LATER_CLAIMS_MAX = 255;
export const STEP_MIN = 128;
export const STEP_MAX = 4096;
/**
 * The number of snapshots from one source among which the receiver of a state transfer chooses: the first that the source has
 * offered, and the newest ones.
 */
export const OFFERS_MAX = 3;
/**
 * The maximum number of snapshots that a source keeps pinned for one state transfer. That is two more than the receiver chooses
 * from (`OFFERS_MAX`), because the source may pin two further snapshots while the receiver's choice is in transit.
 */
export const PINS_MAX: number = OFFERS_MAX + 2;
export const PAGE_CHUNKS = 64;
/** The maximum number of bytes that one request for snapshot chunks may ask for. */
export const REQUESTED_BYTES_MAX: number = 1024 * 1024;
/** The maximum number of requests for chunks that may wait at a source. */
export const REQUESTS_MAX = 32;

export function encodeFrame(frame: Frame): Uint8Array {
  const writer = new Writer("bytes" in frame ? frame.bytes.length + 48 : 128);
  writer.byte(frame.kind);
  switch (frame.kind) {
    case POSITION:
      writer.varint(frame.epoch);
      writer.flag(frame.isRunning);
      break;
    case EPOCH_CERTIFICATE:
      writer.sized(frame.certificate);
      break;
    case EPOCH_SIGNATURE:
      writer.varint(frame.epoch);
      writer.raw(frame.signature);
      break;
    case FOLLOW:
      for (const value of [frame.id, frame.piece, frame.index, frame.until]) writer.varint(value);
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
      writer.flag(frame.isLast);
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
    case SKIP_STATUS:
      for (const value of [frame.epoch, frame.applied, frame.reports.length]) writer.varint(value);
      for (const { isAsking, promise, signature } of frame.reports) {
        writePromise(writer, promise);
        writer.flag(isAsking);
        if (promise.proposal !== undefined) writer.raw(signature);
      }
      break;
    case SKIP_DECISION:
      writeDecision(writer, frame.decision);
      break;
    case READY:
      writer.sizedHex(frame.directory);
      writer.varint(frame.index);
      writer.varint(frame.time);
      writer.raw(frame.signature);
      break;
    default:
      writeTransferFrame(writer, frame);
  }
  return writer.finish();
}

type TransferKind =
  | typeof TARGET_REQUEST
  | typeof TARGET
  | typeof NO_TARGET
  | typeof CHOICE
  | typeof PAGE_REQUEST
  | typeof PAGE
  | typeof CHUNK_REQUEST
  | typeof CHUNKS
  | typeof RELEASE
  | typeof PROGRESS;

function writeTransferFrame(writer: Writer, frame: FrameOf<TransferKind>): void {
  const writePlace = ({ key, skip }: Place): void => {
    writer.sized(key);
    writer.varint(skip);
  };
  writer.varint(frame.id);
  switch (frame.kind) {
    case TARGET_REQUEST:
      for (const value of [frame.indexMin, frame.step]) writer.varint(value);
      writer.flag(frame.resumes);
      break;
    case TARGET:
      writeClaim(writer, frame.claim);
      writer.flag(frame.isHeld);
      writer.sized(frame.signature);
      break;
    case NO_TARGET:
      break;
    case CHOICE:
      writer.varint(frame.last);
      break;
    case PAGE_REQUEST:
    case CHUNK_REQUEST:
      writePlace(frame.from);
      writer.varint(frame.kind === PAGE_REQUEST ? frame.chunkBytes : frame.size);
      break;
    case PAGE:
      writer.varint(frame.chunks.length);
      for (const { end, hash, size } of frame.chunks) {
        writer.varint(size);
        writer.sized(hash);
        writePlace(end);
      }
      writer.flag(frame.isLast);
      break;
    case CHUNKS:
      writer.sized(frame.bytes);
      break;
    case RELEASE:
      writer.flag(frame.keepsLog);
      break;
    case PROGRESS: {
      const { bytes = 0, bytesPerSecond, commitIndex, doneBytes, sources } = frame.status;
      writePlace(frame.place);
      for (const value of [commitIndex, bytes, doneBytes, frame.status.fetchedBytes, bytesPerSecond, sources.length])
        writer.varint(value);
      for (const source of sources) for (const value of [source.member, source.bytes]) writer.varint(value);
      break;
    }
  }
}

/**
 * Decodes a frame that the supervisor of another replica has sent to this replica's supervisor. Returns undefined if the bytes
 * are not such a frame.
 */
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
    case EPOCH_CERTIFICATE:
      return { kind, certificate: reader.sized(CERTIFICATE_BYTES_MAX) };
    case EPOCH_SIGNATURE:
      return { kind, epoch: number(), signature: signature() };
    case FOLLOW:
      return {
        kind,
        id: number(),
        piece: number(),
        index: number(),
        until: number(),
        waits: reader.flag(),
      };
    case OFFER:
      return {
        kind,
        id: number(),
        later: Array.from({ length: reader.count(LATER_CLAIMS_MAX, 1) }, attested),
        ...attested(),
        isNewest: reader.flag(),
        isLast: reader.flag(),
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
    case SKIP_STATUS: {
      const report = (): PromiseReport => {
        const promise = readPromise(reader);
        const isAsking = reader.flag();
        return { promise, isAsking, signature: reader.take(promise.proposal === undefined ? 0 : SIGNATURE_BYTES) };
      };
      return { kind, epoch: number(), applied: number(), reports: Array.from({ length: reader.count(3, 1) }, report) };
    }
    case SKIP_DECISION:
      return { kind, decision: readDecision(reader) };
    case READY:
      return {
        kind,
        directory: reader.sizedHex(DIGEST_BYTES_MAX),
        index: reader.varint(),
        time: reader.varint(),
        signature: signature(),
      };
    default:
      return readTransferFrame(reader, kind);
  }
}

function readTransferFrame(reader: Reader, kind: number): FrameOf<TransferKind> | undefined {
  const id = reader.varint();
  const place = (): Place => ({ key: reader.sized(KEY_BYTES_MAX), skip: reader.varint() });
  const size = (): number => reader.varintUpTo(REQUESTED_BYTES_MAX, "too-large");
  const chunk = (): ListedChunk => ({ size: size(), hash: reader.sized(HASH_BYTES), end: place() });
  const step = (): number => Math.max(STEP_MIN, reader.varintUpTo(STEP_MAX, "too-large"));
  switch (kind) {
    case TARGET_REQUEST:
      return { kind, id, indexMin: reader.varint(), step: step(), resumes: reader.flag() };
    case TARGET:
      return { kind, id, claim: readClaim(reader), isHeld: reader.flag(), signature: reader.sized(SIGNATURE_BYTES) };
    case NO_TARGET:
      return { kind, id };
    case CHOICE:
      return { kind, id, last: reader.varint() };
    case PAGE_REQUEST:
      return { kind, id, from: place(), chunkBytes: size() };
    case PAGE:
      return { kind, id, chunks: Array.from({ length: reader.count(PAGE_CHUNKS, 4) }, chunk), isLast: reader.flag() };
    case CHUNK_REQUEST:
      return { kind, id, from: place(), size: size() };
    case CHUNKS:
      return { kind, id, bytes: reader.sized(REQUESTED_BYTES_MAX) };
    case RELEASE:
      return { kind, id, keepsLog: reader.flag() };
    case PROGRESS:
      return { kind, id, place: place(), status: readTransferStatus(reader) };
    default:
      reader.fail("bad-tag", { kind });
      return undefined;
  }
}

function readTransferStatus(reader: Reader): TransferStatus {
  const number = (): number => reader.varint();
  return {
    commitIndex: number(),
    bytes: number() || undefined,
    doneBytes: number(),
    fetchedBytes: number(),
    bytesPerSecond: number(),
    sources: Array.from({ length: reader.count(SOURCES_MAX, 2) }, () => ({ member: number(), bytes: number() })),
  };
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
