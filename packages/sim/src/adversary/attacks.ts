// Frames that a Byzantine member makes up: malformed, repeated or expensive ones.
import { type AuthorIndex, type Committee, type Crypto, concatBytes } from "@quorate/core";
import {
  addMember,
  Block,
  type BlockSignature,
  blocksIn,
  CHUNK_REQUEST,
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

/** A valid signature for a list in which the digest stands among repeated, old and meaningless ones. It may be too long. */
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
 * Another block with the certificate of this one. The signatures are valid, but do not cover it. With `isRenamed`, their lists
 * name it in the place of the true block.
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

/** A proposal for the next round in the name of this proposal's author. It keeps every rule that a signer can check. */
export function impersonation(crypto: Crypto, proposal: Block, { epoch, members }: Committee): Uint8Array {
  const { author, content, round, time } = proposal;
  const [strongParents, sameRoundVotes] = [makeMask(members.length), makeMask(members.length)];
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
 * The block with a certificate that does not prove it: the true signatures so far, which are too few, or these together with the own
 * signature in the name of each other member.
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

/** The frame with a few bytes changed, removed or inserted. Small changes of small numbers mostly leave it well-formed. */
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

/** Another block of the same author and round. */
export function otherBlock(frame: Uint8Array): Uint8Array {
  const forged = frame.slice();
  // With a tick, the block counts for the order.
  forged[1]! ^= 2;
  return forged;
}

/** A valid signature for these digests and something more, or for no digest, or a signature of the wrong size. Rarely a false one. */
export function malformedSignature(crypto: Crypto, digests: Uint8Array, rng: Rng): BlockSignature {
  // A false signature ends the influence of its member.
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

/** Has further bytes, or names a place that does not exist. */
function malformedCertificate(certificate: Uint8Array, rng: Rng): Uint8Array {
  if (rng.chance(0.4)) return concatBytes([certificate, new Uint8Array(1 + rng.integer(100))]);
  return certificate.with(2, 1 + rng.integer(255));
}

/** Pairs of an old block without signatures and the next one with its certificate. A receiver needs neither. */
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

/** A request that costs its receiver much more than its sender. */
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
      return encodeMessage({ kind: RECOVERY_REQUEST, needsRounds: false });
  }
}

/** A keep-alive without its digest of the state. Other frames stay as they are. */
export function withoutDigest(frame: Uint8Array, members: number): Uint8Array {
  const message = frame[0] === HEADS ? decodeMessage(frame, members) : undefined;
  return message?.kind === HEADS ? encodeMessage({ ...message, digestIndex: 0, digest: "" }) : frame;
}
