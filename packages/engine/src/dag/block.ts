// A block and its bytes. The same bytes are the block log record and the frame that other members receive.
//
//   kind 1 · flags 1 · author 1 · weak parents 1 · epoch 4 · round 4 · previous 4 · time 8 · commands 4 · ahead 6
//   · mask of parents in the round before · mask of votes in the same round · weak parents (author 1, round 4)
//   · in Byzantine mode: digest of the author's previous block 32
//   · payload
//   · in Byzantine mode: certificate for the preceding bytes (`certificate.ts`) · their size 2, or `STRIPPED`
//
// Numbers are little-endian. A mask has one bit for each member, in whole bytes.

import { type AuthorIndex, concatBytes, type Millis, type Round } from "@quorate/core";
import { BLOCK_KIND } from "../frame-kinds.ts";
import type { CommittedBlock, Ticket } from "../ports.ts";
import { type Mask, makeMask } from "./mask.ts";

/** The block's history may lack earlier blocks of its author: after a lost disk, a withdrawal or an absence. */
const RECOVERED = 1;
/** The block makes a commit even without commands, so that log time advances. */
const TICK = 2;
/** The digest of the previous block precedes the payload, and signatures follow it. */
const SIGNED = 4;
/** The commit that orders the block is a checkpoint. */
const CHECKPOINT = 8;
const ALL_FLAGS = RECOVERED | TICK | SIGNED | CHECKPOINT;

/** The year 6429. State machines store deadlines in 48 bits. */
export const STAMP_MAX: Millis = 2 ** 47;

export const FIXED_BYTES = 34;
const WEAK_PARENT_BYTES = 5;
export const DIGEST_BYTES = 32;
const SIZE_BYTES = 2;
/** Replaces the size of the signatures in a stripped block. See `stripped-blocks.ts`. */
const STRIPPED = 0xffff;
export const CERTIFICATE_BYTES_MAX: number = STRIPPED - 1;
const NO_PARENTS: readonly Block[] = [];
export const NO_DIGEST: Uint8Array = new Uint8Array(DIGEST_BYTES);

export class Block implements CommittedBlock {
  readonly author: AuthorIndex;
  readonly round: Round;
  /** Round of the author's block before this one; 0 if there is none. */
  readonly previous: Round;
  readonly time: Millis;
  readonly aheadMs: Millis;
  readonly commands: number;
  readonly recovered: boolean;
  readonly tick: boolean;
  readonly checkpoint: boolean;
  /** Authors whose block of the round before is a parent. */
  readonly strongParents: Mask;
  /** Authors whose block of this round the author had accepted, the author itself included. */
  readonly sameRoundVotes: Mask;
  /** Undefined after the bytes were released; the block log still has them at `position`. */
  bytes: Uint8Array | undefined;
  readonly size: number;
  /** Position in the local block log; -1 until it is appended. */
  position = -1;
  tickets: readonly Ticket[] | undefined;

  /** The parents that are in the DAG; empty until the block is accepted. */
  parents: readonly Block[] = NO_PARENTS;
  /** Authors that vote for the block, with a block of the next round or of the same round. */
  readonly votes: Mask;
  voteStake = 0;
  /** The block is in the history of a commit's anchor. Later commits order neither the block nor its history. */
  inCommittedHistory = false;
  /** The block is in the history of an own block, so later own blocks need not reference it. */
  inOwnHistory = false;
  /** Number of the last `Dag.search` that reached the block. */
  reached = 0;
  /** In Byzantine mode: the hash of `content`, once it is known. */
  digest: Uint8Array = NO_DIGEST;
  /** The block has no signatures, because those of the author's next block also prove it. */
  readonly isStripped: boolean;
  readonly #weakParentsEnd: number;
  readonly #payloadAt: number;
  readonly #payloadEnd: number;

  /** Reads bytes that `isBlock` accepts. */
  constructor(bytes: Uint8Array, members: number) {
    const maskBytes = (members + 7) >>> 3;
    this.bytes = bytes;
    this.size = bytes.length;
    this.recovered = (bytes[1]! & RECOVERED) !== 0;
    this.tick = (bytes[1]! & TICK) !== 0;
    this.checkpoint = (bytes[1]! & CHECKPOINT) !== 0;
    this.author = bytes[2]!;
    this.round = readWord(bytes, 8);
    this.previous = readWord(bytes, 12);
    this.time = readWord(bytes, 16) + readWord(bytes, 20) * 2 ** 32;
    this.commands = readWord(bytes, 24);
    this.aheadMs = readWord(bytes, 28) + (bytes[32]! | (bytes[33]! << 8)) * 2 ** 32;
    this.strongParents = readMask(bytes, FIXED_BYTES, members);
    this.sameRoundVotes = readMask(bytes, FIXED_BYTES + maskBytes, members);
    this.votes = makeMask(members);
    this.#weakParentsEnd = FIXED_BYTES + 2 * maskBytes + bytes[3]! * WEAK_PARENT_BYTES;
    this.#payloadAt = this.#weakParentsEnd + digestSize(bytes);
    this.isStripped = this.#payloadAt > this.#weakParentsEnd && sizeAtEnd(bytes) === STRIPPED;
    this.#payloadEnd = bytes.length - signaturesSize(bytes);
  }

  /** An empty block has no commands and no tick. It only carries votes, and no commit contains it. */
  get isEmpty(): boolean {
    return this.commands === 0 && !this.tick;
  }

  get payload(): Uint8Array {
    return this.bytes!.subarray(this.#payloadAt, this.#payloadEnd);
  }

  /** Byzantine mode: the digest of the author's previous block; zeros if there is none. */
  get previousDigest(): Uint8Array {
    return this.bytes!.subarray(this.#weakParentsEnd, this.#payloadAt);
  }

  /** The bytes that members sign. */
  get content(): Uint8Array {
    return this.bytes!.subarray(0, this.#payloadEnd);
  }

  get signatures(): Uint8Array {
    return this.bytes!.subarray(this.#payloadEnd, -SIZE_BYTES);
  }

  /** Calls `visit` for each parent older than the round before, the author's own previous block included. */
  forEachWeakParent(members: number, visit: (round: Round, author: AuthorIndex) => void): void {
    if (this.previous > 0 && this.previous < this.round - 1) visit(this.previous, this.author);
    const bytes = this.bytes!;
    for (let at = FIXED_BYTES + 2 * ((members + 7) >>> 3); at < this.#weakParentsEnd; at += WEAK_PARENT_BYTES)
      visit(readWord(bytes, at + 1), bytes[at]!);
  }
}

/** Whether a block has the format of Byzantine mode. */
export function isSigned(bytes: Uint8Array): boolean {
  return (bytes[1]! & SIGNED) !== 0;
}

function digestSize(bytes: Uint8Array): number {
  return isSigned(bytes) ? DIGEST_BYTES : 0;
}

/** Bytes after the payload. */
function signaturesSize(bytes: Uint8Array): number {
  if (!isSigned(bytes)) return 0;
  const size = sizeAtEnd(bytes);
  return SIZE_BYTES + (size === STRIPPED ? 0 : size);
}

function sizeAtEnd(bytes: Uint8Array): number {
  return bytes[bytes.length - 2]! | (bytes[bytes.length - 1]! << 8);
}

/** Whether the bytes are a proposal: a block that has no certificate yet. */
export function isProposal(bytes: Uint8Array): boolean {
  return bytes[0] === BLOCK_KIND && signaturesSize(bytes) === SIZE_BYTES && sizeAtEnd(bytes) === 0;
}

/** The bytes of a block in Byzantine mode. Without signatures it is a proposal. */
export function withSignatures(content: Uint8Array, signatures: Uint8Array): Uint8Array {
  return concatBytes([content, signatures, Uint8Array.of(signatures.length, signatures.length >>> 8)]);
}

/** The bytes of a stripped block. */
export function withoutSignatures({ content }: Block): Uint8Array {
  return concatBytes([content, Uint8Array.of(STRIPPED & 0xff, STRIPPED >>> 8)]);
}

export interface BlockHeader {
  readonly author: AuthorIndex;
  readonly epoch: number;
  readonly round: Round;
  readonly previous: Round;
  readonly time: Millis;
  readonly commands: number;
  readonly recovered: boolean;
  readonly tick: boolean;
  readonly checkpoint?: boolean;
  readonly aheadMs?: Millis;
  /** In Byzantine mode. */
  readonly previousDigest?: Uint8Array;
  readonly strongParents: Mask;
  readonly sameRoundVotes: Mask;
  readonly weakParents: readonly Pick<Block, "author" | "round">[];
}

/** Largest size of a header, for the space before a payload. */
export function headerBytesMax(members: number): number {
  return FIXED_BYTES + 2 * ((members + 7) >>> 3) + members * WEAK_PARENT_BYTES + DIGEST_BYTES;
}

/** Writes a header so that it ends at `end`, where the payload begins. Returns where the header begins. */
export function writeHeader(bytes: Uint8Array, end: number, header: BlockHeader, members: number): number {
  const maskBytes = (members + 7) >>> 3;
  const digestBytes = header.previousDigest?.length ?? 0;
  const start = end - FIXED_BYTES - 2 * maskBytes - header.weakParents.length * WEAK_PARENT_BYTES - digestBytes;
  bytes[start] = BLOCK_KIND;
  bytes[start + 1] =
    (header.recovered ? RECOVERED : 0) |
    (header.tick ? TICK : 0) |
    (header.previousDigest === undefined ? 0 : SIGNED) |
    (header.checkpoint === true ? CHECKPOINT : 0);
  bytes[start + 2] = header.author;
  bytes[start + 3] = header.weakParents.length;
  writeWord(bytes, start + 4, header.epoch);
  writeWord(bytes, start + 8, header.round);
  writeWord(bytes, start + 12, header.previous);
  writeWord(bytes, start + 16, header.time % 2 ** 32);
  writeWord(bytes, start + 20, Math.floor(header.time / 2 ** 32));
  writeWord(bytes, start + 24, header.commands);
  const { aheadMs = 0 } = header;
  writeWord(bytes, start + 28, aheadMs % 2 ** 32);
  bytes[start + 32] = aheadMs / 2 ** 32;
  bytes[start + 33] = aheadMs / 2 ** 40;
  let at = start + FIXED_BYTES;
  for (let byte = 0; byte < maskBytes; byte++, at++) {
    bytes[at] = header.strongParents[byte >>> 2]! >>> ((byte & 3) * 8);
    bytes[at + maskBytes] = header.sameRoundVotes[byte >>> 2]! >>> ((byte & 3) * 8);
  }
  at += maskBytes;
  for (const { author, round } of header.weakParents) {
    bytes[at] = author;
    writeWord(bytes, at + 1, round);
    at += WEAK_PARENT_BYTES;
  }
  if (header.previousDigest !== undefined) bytes.set(header.previousDigest, at);
  return start;
}

/** Whether the bytes have a well-formed header of this epoch. The checks need no other block. */
export function isBlock(bytes: Uint8Array, epoch: number, members: number): boolean {
  const maskBytes = (members + 7) >>> 3;
  const weakParentsEnd = FIXED_BYTES + 2 * maskBytes + (bytes[3] ?? 0) * WEAK_PARENT_BYTES;
  if (
    bytes.length < weakParentsEnd + digestSize(bytes) + signaturesSize(bytes) ||
    bytes[0] !== BLOCK_KIND ||
    (bytes[1]! & ~ALL_FLAGS) !== 0 ||
    readWord(bytes, 4) !== epoch
  )
    return false;
  const author = bytes[2]!;
  const round = readWord(bytes, 8);
  const previous = readWord(bytes, 12);
  if (author >= members || round < 1 || round > 0x7fff_ffff || previous >= round) return false;
  const own = 1 << (author & 7);
  const referencesOwn = (bytes[FIXED_BYTES + (author >>> 3)]! & own) !== 0;
  if (referencesOwn !== (previous === round - 1 && previous > 0)) return false;
  if ((bytes[FIXED_BYTES + maskBytes + (author >>> 3)]! & own) === 0) return false;
  const unused = members & 7 ? 0xff << (members & 7) : 0;
  if (((bytes[FIXED_BYTES + maskBytes - 1]! | bytes[FIXED_BYTES + 2 * maskBytes - 1]!) & unused & 0xff) !== 0)
    return false;
  for (let at = FIXED_BYTES + 2 * maskBytes; at < weakParentsEnd; at += WEAK_PARENT_BYTES) {
    const weakRound = readWord(bytes, at + 1);
    if (bytes[at]! >= members || weakRound < 1 || weakRound >= round - 1) return false;
  }
  return true;
}

export function readWord(bytes: Uint8Array, at: number): number {
  return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0;
}

export function writeWord(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >>> 8;
  bytes[at + 2] = value >>> 16;
  bytes[at + 3] = value >>> 24;
}

function readMask(bytes: Uint8Array, at: number, members: number): Mask {
  const mask = makeMask(members);
  for (let byte = 0; byte < (members + 7) >>> 3; byte++) mask[byte >>> 2]! |= bytes[at + byte]! << ((byte & 3) * 8);
  return mask;
}
