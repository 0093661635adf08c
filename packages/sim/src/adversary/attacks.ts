// Frames that a Byzantine member makes up: malformed, repeated or expensive ones.
import { type AuthorIndex, type Committee, type Crypto, concatBytes } from "@quorate/core";
import {
  addMember,
  Block,
  type BlockSignature,
  blocksIn,
  CHUNK_REQUEST,
  DETOUR,
  decodeMessage,
  encodeFrame,
  encodeMessage,
  encodeSignatures,
  FETCH,
  FIRST_PLACE,
  HEADS,
  headerBytesMax,
  isProposal,
  isProvedBy,
  makeMask,
  PAGE_REQUEST,
  RECOVERY_REQUEST,
  TARGET_REQUEST,
  WANT,
  withoutSignatures,
  withSignatures,
  writeHeader,
} from "@quorate/engine/internals";
import type { Rng } from "../rng.ts";

export function signDigests(crypto: Crypto, digests: Uint8Array): BlockSignature {
  return { digests, signature: crypto.sign(crypto.hash(digests)) };
}

/**
 * Returns a valid signature for a list of block digests, in which `digest` is mixed with repeated, old and meaningless digests.
 * The list is sometimes longer than the protocol allows.
 */
export function paddedSignature(
  crypto: Crypto,
  digest: Uint8Array,
  old: readonly Uint8Array[],
  members: number,
  rng: Rng,
): BlockSignature {
  const other = () => rng.pick([digest, crypto.hash(Uint8Array.of(rng.integer(256))), ...old]);
  const others = Array.from({ length: rng.pick([3, 4, members - 1, members, 127]) }, other);
  return signDigests(crypto, concatBytes(rng.shuffle([digest, ...others])));
}

/**
 * Returns a forged block that carries the certificate of the true block in `frame`. The signatures are genuine, but do not cover
 * the forged block. Each signature comes with the list of the block digests that it covers. With `isRenamed`, the forged block's
 * digest replaces the true one in these lists.
 */
export function borrowedCertificate(
  crypto: Crypto,
  frame: Uint8Array,
  members: number,
  isRenamed: boolean,
): Uint8Array {
  const forged = otherBlock(frame);
  // Another stamp changes the digest of the log.
  forged[16]! ^= 1;
  if (!isRenamed) return forged;
  const [digest, other] = [frame, forged].map((bytes) => crypto.hash(new Block(bytes, members).content));
  const { signatures } = new Block(forged, members);
  for (let at = 0; at < signatures.length; at++)
    if (digest!.every((byte, offset) => byte === signatures[at + offset])) signatures.set(other!, at);
  return forged;
}

/**
 * Returns a forged proposal for the next round, in the name of the author of `proposal`. It obeys every rule that a member can
 * check before it signs a proposal.
 */
export function impersonation(crypto: Crypto, proposal: Block, { epoch, members }: Committee): Uint8Array {
  const { author, content, round, time } = proposal;
  const strongParents = makeMask(members.length);
  const sameRoundVotes = makeMask(members.length);
  for (const member of members.keys()) addMember(strongParents, member);
  addMember(sameRoundVotes, author);
  const chain = {
    author,
    epoch,
    round: round + 1,
    previous: round,
    previousDigest: crypto.hash(content),
    recovered: false,
  };
  const header = { ...chain, time, commands: 0, tick: true, strongParents, sameRoundVotes, weakParents: [] };
  const bytes = new Uint8Array(headerBytesMax(members.length));
  return withSignatures(bytes.subarray(writeHeader(bytes, bytes.length, header, members.length)), new Uint8Array(0));
}

/**
 * Returns the block with an invalid certificate. The certificate contains the genuine `signatures`, which are too few for a
 * quorum. For each of the first `namedMembers` members that has not signed, it adds a copy of the Byzantine member's own
 * signature under that member's name.
 */
export function forgedCertificate(
  { content }: Block,
  signatures: ReadonlyMap<AuthorIndex, BlockSignature>,
  namedMembers: number,
): Uint8Array {
  const [own] = signatures.values();
  const named = Array.from({ length: namedMembers }, (_, member) => [member, own!] as const);
  return withSignatures(content, encodeSignatures(new Map([...named, ...signatures])));
}

/**
 * Returns a copy of the frame with a few bytes changed, removed or inserted. A small change to a small number in the frame
 * usually leaves the frame well-formed.
 */
export function fuzzed(frame: Uint8Array, rng: Rng): Uint8Array {
  let bytes: Uint8Array = frame.slice();
  for (let changes = 1 + rng.integer(2); changes > 0 && bytes.length > 0; changes--) {
    // The fields that decide what a receiver does stand at the beginning of a frame.
    const at = rng.integer(rng.chance(0.8) ? Math.min(bytes.length, 48) : bytes.length);
    const byte = bytes[at]!;
    if (rng.chance(0.9)) bytes[at] = rng.pick([byte + 1, byte - 1, byte ^ (1 << rng.integer(8)), 0, 1, 0x7f]);
    else
      bytes = concatBytes([
        bytes.subarray(0, at),
        new Uint8Array(rng.integer(6)).fill(0xff),
        bytes.subarray(at + rng.integer(2)),
      ]);
  }
  return bytes;
}

/**
 * Returns a copy of an encoded block with its tick flag inverted. The copy is a different block of the same author and round, so
 * sending both is an equivocation.
 */
export function otherBlock(frame: Uint8Array): Uint8Array {
  const forged = frame.slice();
  // With a tick, the block counts for the order.
  forged[1]! ^= 2;
  return forged;
}

/**
 * Returns a malformed signature message for a list of block digests. Either it correctly signs an empty list or a list with extra
 * bytes, or its signature is too short. Rarely, the message is well-formed, but its signature is invalid.
 */
export function malformedSignature(crypto: Crypto, digests: Uint8Array, rng: Rng): BlockSignature {
  // An invalid signature is rare, because the receiver ignores the member afterwards.
  if (rng.chance(0.002)) return { digests, signature: crypto.sign(digests) };
  if (rng.chance(0.1)) return signDigests(crypto, new Uint8Array(0));
  const extra = new Uint8Array(rng.pick([0, 1, 31, 33, 128]));
  const signed = signDigests(crypto, concatBytes([digests, extra]));
  return extra.length > 0 ? signed : { digests, signature: signed.signature.subarray(0, rng.integer(64)) };
}

/** A block that breaks one rule of the format. A block with a certificate keeps its valid signatures. */
export function malformedBlock(frame: Uint8Array, members: number, rng: Rng): Uint8Array {
  const block = new Block(frame, members);
  if (block.isStripped) return frame;
  if (!isProposal(frame)) return withSignatures(block.content, malformedCertificate(block.signatures, rng));
  const content = concatBytes([block.content, new Uint8Array(rng.pick([0, 0, 1, 4]))]);
  // The flags, the number of late parents, the epoch, the round, the stamp and the number of commands.
  if (content.length === block.content.length) content[rng.pick([1, 3, 4, 11, 23, 24, 27])]! ^= 0x80;
  return withSignatures(content, new Uint8Array(0));
}

/**
 * Returns a malformed copy of a block's certificate. The copy either has extra bytes at its end, or refers to a block digest by
 * its position in the certificate although there is no earlier digest at that position.
 */
function malformedCertificate(certificate: Uint8Array, rng: Rng): Uint8Array {
  if (rng.chance(0.4)) return concatBytes([certificate, new Uint8Array(1 + rng.integer(100))]);
  return certificate.with(2, 1 + rng.integer(255));
}

/**
 * Returns pairs of old blocks from a block log, which a Byzantine member can send again to make a receiver do useless work. Each
 * pair has a block without its signatures, and the same author's next block with a certificate that proves both.
 */
export function oldCertificates(records: Iterable<{ readonly bytes: Uint8Array }>, members: number): Uint8Array[][] {
  const last = new Map<AuthorIndex, Block>();
  const pairs: Uint8Array[][] = [];
  for (const bytes of [...records].flatMap((record) => blocksIn(record.bytes))) {
    if (isProposal(bytes)) continue;
    const block = new Block(bytes, members);
    const before = last.get(block.author);
    if (before !== undefined && !block.isStripped && isProvedBy(before, block))
      pairs.push([withoutSignatures(before), bytes]);
    last.set(block.author, block);
  }
  return pairs;
}

/**
 * Returns a random encoded request with which a Byzantine member makes the receiver do much work at little cost to itself, such
 * as a request for many blocks or for a snapshot.
 */
export function expensiveRequest({ members }: Committee, round: number, rng: Rng): Uint8Array {
  switch (rng.integer(6)) {
    case 0:
      // The receiver reads its log, and finds no block to send.
      return encodeMessage({
        kind: WANT,
        rounds: members.map(() => 2 ** 30),
        position: rng.pick([1, 2 ** 50]),
        parts: 8,
      });
    case 1:
      return encodeMessage({ kind: WANT, rounds: members.map(() => rng.integer(round + 1)), position: 0, parts: 8 });
    case 2: {
      const name = { round: Math.max(1, round - rng.integer(8)), author: rng.integer(members.length) };
      if (name.round % 2 === 0) return encodeMessage({ kind: DETOUR, author: name.author, after: 0, upTo: 2 ** 30 });
      return encodeMessage({ kind: FETCH, blocks: new Array(64).fill(name) });
    }
    case 3:
      return encodeFrame({ kind: TARGET_REQUEST, id: 1, indexMin: 0, step: 128, resumes: rng.chance(0.5) });
    case 4: {
      const key = new Uint8Array(rng.pick([0, 1, 2048])).fill(rng.integer(256));
      const from = rng.pick([FIRST_PLACE, { key, skip: rng.pick([0, 5, 2 ** 40]) }]);
      const size = rng.pick([0, 1, 2 ** 20]);
      return encodeFrame(
        rng.chance(0.5)
          ? { kind: PAGE_REQUEST, id: 1, from, chunkBytes: size }
          : { kind: CHUNK_REQUEST, id: 1, from, size },
      );
    }
    default:
      return encodeMessage({ kind: RECOVERY_REQUEST, round: 0 });
  }
}

/** Returns a keep-alive frame with the sender's state digest removed. Any other frame is returned unchanged. */
export function withoutDigest(frame: Uint8Array, members: number): Uint8Array {
  const message = frame[0] === HEADS ? decodeMessage(frame, members) : undefined;
  return message?.kind === HEADS ? encodeMessage({ ...message, digestIndex: 0, digest: "" }) : frame;
}
