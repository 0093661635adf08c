// Frames between members, besides blocks. The first byte tells the kind.

import {
  type BlockRef,
  type CommitIndex,
  type Digest,
  type Millis,
  Reader,
  type Round,
  SIGNATURE_BYTES,
  Writer,
} from "@quorate/core";
import { type BlockSignature, CertificateForm } from "./dag/certificate.ts";
import {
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
} from "./frame-kinds.ts";
import type { CommitPoint } from "./order/commit.ts";
import type { CounterReport } from "./order/vouchers.ts";
import type { Majority } from "./time/cluster-clock.ts";

/** The end of an answer to `WANT`: the sender has sent all blocks, has more, or has deleted the requested blocks. */
export type Outcome = typeof ALL | typeof MORE | typeof GONE;
export const ALL = 0;
export const MORE = 1;
export const GONE = 2;

export type Message =
  /** The sender's newest blocks, clocks and digest. Sent when a link comes up, and as a keep-alive. */
  | {
      readonly kind: typeof HEADS;
      /** Newest round that the sender accepted, by author. */
      readonly rounds: readonly Round[];
      readonly wall: Millis;
      /** See `ClusterClock.count`. */
      readonly count: Millis;
      readonly majority: Majority;
      /**
       * For round trips: the sender's monotonic time, `sentAt` of the last received `HEADS`, and that message's age.
       */
      readonly sentAt: Millis;
      readonly echo: Millis;
      readonly heldMs: Millis;
      readonly counters: CounterReport;
      /** The newest commit after which the sender took a digest of its state, and that digest. */
      readonly digestIndex: CommitIndex;
      readonly digest: Digest;
    }
  /**
   * Requests the blocks above these rounds, by author. `position` continues an answer from the block log; it is 0 at first.
   * The answer has up to `parts` times `Tuning.bulkBytesMax` bytes.
   */
  | { readonly kind: typeof WANT; readonly rounds: readonly Round[]; readonly position: number; readonly parts: number }
  /** Ends an answer to `WANT`. After `MORE`, the receiver asks again with this position. */
  | { readonly kind: typeof SYNC_DONE; readonly outcome: Outcome; readonly position: number }
  /** Requests single blocks. In Byzantine mode, a future block stands for all new blocks of its author up to that round. */
  | { readonly kind: typeof FETCH; readonly blocks: readonly BlockRef[] }
  /** Requests the round of the receiver's newest durable block, for a read barrier. */
  | { readonly kind: typeof FRONTIER_REQUEST; readonly id: number }
  | { readonly kind: typeof FRONTIER; readonly id: number; readonly round: Round }
  /**
   * The sender lost its disk. `needsRounds`: the sender has enough replies, and waits for the round of its first block.
   */
  | { readonly kind: typeof RECOVERY_REQUEST; readonly needsRounds: boolean }
  /** The sender's newest own block, and the newest round that it accepted of each author. */
  | { readonly kind: typeof RECOVERY; readonly round: Round; readonly rounds: readonly Round[] }
  /** Byzantine mode: the sender signed blocks. */
  | ({ readonly kind: typeof SIGNATURE } & BlockSignature)
  /** Byzantine mode: the sender can never sign the receiver's proposal of this round. */
  | { readonly kind: typeof REFUSAL; readonly round: Round };

/** The largest number of blocks in one `FETCH`. */
export const FETCH_MAX = 1024;
/** The largest answer to `WANT` must fit into the queue of a link. */
export const PARTS_MAX = 8;

export function encodeMessage(message: Message): Uint8Array {
  const writer = new Writer(64);
  writer.byte(message.kind);
  switch (message.kind) {
    case HEADS:
      writeRounds(writer, message.rounds);
      for (const time of [message.wall, message.sentAt, message.echo, message.heldMs]) writer.varint(toMicros(time));
      for (const time of [message.count, message.majority.wall, message.majority.count])
        writer.varint(Math.floor(time));
      writer.varint(message.counters.appliedIndex);
      writer.varint(message.counters.counterDecidedAt);
      writer.flag(message.counters.lacksCounts);
      writer.varint(message.digestIndex);
      writer.sizedHex(message.digest);
      break;
    case WANT:
      writeRounds(writer, message.rounds);
      writer.varint(message.position);
      writer.varint(message.parts);
      break;
    case SYNC_DONE:
      writer.byte(message.outcome);
      writer.varint(message.position);
      break;
    case FETCH:
      writer.varint(message.blocks.length);
      for (const ref of message.blocks) writeRef(writer, ref);
      break;
    case FRONTIER_REQUEST:
      writer.varint(message.id);
      break;
    case FRONTIER:
      writer.varint(message.id);
      writer.varint(message.round);
      break;
    case RECOVERY_REQUEST:
      writer.flag(message.needsRounds);
      break;
    case RECOVERY:
      writer.varint(message.round);
      writeRounds(writer, message.rounds);
      break;
    case SIGNATURE:
      writer.sized(message.digests);
      writer.sized(message.signature);
      break;
    case REFUSAL:
      writer.varint(message.round);
      break;
  }
  return writer.finish();
}

/** Undefined if the bytes are not a message. */
export function decodeMessage(bytes: Uint8Array, members: number): Message | undefined {
  const reader = new Reader(bytes);
  const message = readMessage(reader, members);
  reader.end();
  return reader.failure === undefined ? message : undefined;
}

function readMessage(reader: Reader, members: number): Message | undefined {
  const kind = reader.byte();
  switch (kind) {
    case HEADS:
      return {
        kind,
        rounds: readRounds(reader, members),
        wall: readTime(reader),
        sentAt: Math.min(readTime(reader), SENT_AT_MAX),
        echo: readTime(reader),
        heldMs: readTime(reader),
        count: reader.varint(),
        majority: { wall: reader.varint(), count: reader.varint() },
        counters: { appliedIndex: reader.varint(), counterDecidedAt: reader.varint(), lacksCounts: reader.flag() },
        digestIndex: reader.varint(),
        digest: reader.sizedHex(64),
      };
    case WANT:
      return {
        kind,
        rounds: readRounds(reader, members),
        position: reader.varint(),
        parts: reader.varintUpTo(PARTS_MAX, "too-large"),
      };
    case SYNC_DONE:
      return { kind, outcome: reader.varintUpTo(GONE, "bad-tag") as Outcome, position: reader.varint() };
    case FETCH: {
      const count = reader.count(FETCH_MAX, 2);
      return { kind, blocks: Array.from({ length: count }, () => readRef(reader, members)) };
    }
    case FRONTIER_REQUEST:
      return { kind, id: reader.varint() };
    case RECOVERY_REQUEST:
      return { kind, needsRounds: reader.flag() };
    case FRONTIER:
      return { kind, id: reader.varint(), round: reader.round() };
    case RECOVERY:
      return { kind, round: reader.round(), rounds: readRounds(reader, members) };
    case SIGNATURE: {
      const digests = reader.sized(reader.remaining);
      const signed = { kind, digests, signature: reader.sized(SIGNATURE_BYTES) } as const;
      return new CertificateForm(members).admits(signed) ? signed : undefined;
    }
    case REFUSAL:
      return { kind, round: reader.round() };
    default:
      reader.fail("bad-tag", { kind });
      return undefined;
  }
}

/** A commit point as a record of the block log and in the claim of a snapshot. */
export function writePoint(writer: Writer, point: CommitPoint): void {
  writer.varint(point.index);
  writeRef(writer, point);
  writer.varint(point.time);
  writer.varint(point.digestHigh >>> 0);
  writer.varint(point.digestLow >>> 0);
  writer.varint(point.covering.length);
  for (const ref of point.covering) writeRef(writer, ref);
  for (const credit of point.credits) {
    writer.flag(credit > 0);
    writer.varint(Math.abs(credit));
  }
  writer.flag(point.ownersChanged);
}

export function readPoint(reader: Reader, members: number): CommitPoint {
  const index = reader.varint();
  const { author, round } = readRef(reader, members);
  return {
    index,
    author,
    round,
    time: reader.varint(),
    digestHigh: reader.varintUpTo(0xffff_ffff, "too-large") | 0,
    digestLow: reader.varintUpTo(0xffff_ffff, "too-large") | 0,
    covering: Array.from({ length: reader.count(65_536, 2) }, () => readRef(reader, members)),
    credits: Array.from({ length: members }, () => (reader.flag() ? 1 : -1) * reader.varint()),
    ownersChanged: reader.flag(),
  };
}

function writeRounds(writer: Writer, rounds: readonly Round[]): void {
  for (const round of rounds) writer.varint(round);
}

function readRounds(reader: Reader, members: number): Round[] {
  return Array.from({ length: members }, () => reader.round());
}

function writeRef(writer: Writer, { author, round }: BlockRef): void {
  writer.varint(round);
  writer.varint(author);
}

function readRef(reader: Reader, members: number): BlockRef {
  return { round: reader.round(), author: reader.varintUpTo(members - 1, "too-large") };
}

/** The receiver echoes this time. A larger one could be rounded to an integer that cannot be written. */
const SENT_AT_MAX: Millis = 2 ** 42;

/** Times are encoded in whole microseconds. */
function toMicros(time: Millis): number {
  return Math.max(0, Math.round(time * 1000));
}

function readTime(reader: Reader): Millis {
  return reader.varint() / 1000;
}
