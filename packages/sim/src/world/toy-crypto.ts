// Fast, INSECURE hashes and signatures, for simulations only. Collisions are easy to construct, and the seed is enough to sign for
// every member.
//
// Guarantees within a simulation: equal input gives equal output on every platform, accidental collisions are unlikely,
// and an adversary that holds only its own member's object cannot sign for another member.
import {
  type AuthorIndex,
  type Crypto,
  equalBytes,
  invariant,
  type MemberNumber,
  PUBLIC_KEY_BYTES,
  SIGNATURE_BYTES,
} from "@quorate/core";
import type { Keys } from "@quorate/engine";

/** The id of every simulated cluster. It stands in for the hash of the genesis. */
export const CLUSTER = "51";

interface ToyCryptoOptions {
  readonly self: AuthorIndex;
  readonly seed: number;
}

/**
 * Creates the fast, insecure hash and signature functions of one simulated member. All members of a simulation must have the same
 * seed, or signatures do not verify.
 */
export function createToyCrypto({ self, seed }: ToyCryptoOptions): Crypto {
  return {
    hash: (bytes) => digest(bytes, { key: 0, tweak: 0, length: 32 }),
    sign: (bytes) => signature(bytes, self, seed),
    verify: (author, bytes, given) => {
      if (given.length !== SIGNATURE_BYTES) return false;
      const expected = signature(bytes, author, seed);
      for (let index = 0; index < SIGNATURE_BYTES; index++) if (given[index] !== expected[index]) return false;
      return true;
    },
  };
}

/** Returns the simulated public key of a member. Each key rotation increases `generation`. */
export function toyKey(member: MemberNumber, generation: number): Uint8Array {
  const key = new Uint8Array(PUBLIC_KEY_BYTES);
  key.set([member, generation]);
  return key;
}

/**
 * Returns a fast, insecure implementation of `Keys`. It can sign for exactly the public keys in `owned`, and the caller may add
 * keys to that list later. For a member's first key, the signatures equal those of `createToyCrypto` with the seed 1.
 */
export function toyKeys(owned: readonly Uint8Array[]): Keys {
  const owns = (publicKey: Uint8Array): boolean => owned.some((key) => equalBytes(key, publicKey));
  const signer = (publicKey: Uint8Array): number => publicKey[0]! + 256 * publicKey[1]!;
  const { hash, verify } = createToyCrypto({ self: 0, seed: 1 });
  return {
    hash,
    owns,
    sign(publicKey, bytes) {
      invariant(owns(publicKey), "a replica signs with its own keys only");
      return signature(bytes, signer(publicKey), 1);
    },
    verify: (publicKey, bytes, given) => verify(signer(publicKey), bytes, given),
  };
}

function signature(bytes: Uint8Array, author: AuthorIndex, seed: number): Uint8Array {
  return digest(bytes, { key: (seed | 0) ^ 0x5bd1e995, tweak: author + 2, length: SIGNATURE_BYTES });
}

interface Shape {
  readonly key: number;
  readonly tweak: number;
  readonly length: number;
}

/**
 * Computes a fast, insecure hash of `length` bytes. It mixes the input, 16 bytes at a time, into four 32-bit words, and then
 * derives the output from them.
 */
function digest(bytes: Uint8Array, { key, tweak, length }: Shape): Uint8Array {
  let a = 0x61707865 ^ key;
  let b = 0x3320646e ^ tweak;
  let c = 0x79622d32 ^ bytes.length;
  let d = 0x6b206574 ^ Math.imul(key, 0x9e3779b1) ^ Math.imul(tweak, 0x85ebca6b);
  const whole = bytes.length & ~15;
  let at = 0;
  for (; at < whole; at += 16) {
    a ^= bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
    b ^= bytes[at + 4]! | (bytes[at + 5]! << 8) | (bytes[at + 6]! << 16) | (bytes[at + 7]! << 24);
    c ^= bytes[at + 8]! | (bytes[at + 9]! << 8) | (bytes[at + 10]! << 16) | (bytes[at + 11]! << 24);
    d ^= bytes[at + 12]! | (bytes[at + 13]! << 8) | (bytes[at + 14]! << 16) | (bytes[at + 15]! << 24);
    a = (a + b) | 0;
    d = rotate(d ^ a, 16);
    c = (c + d) | 0;
    b = rotate(b ^ c, 12);
    a = (Math.imul(a, 0x9e3779b1) + b) | 0;
    d = rotate(d ^ a, 8);
    c = (c + d) | 0;
    b = rotate(b ^ c, 7);
  }
  // The last bytes are mixed one by one, after a one bit that marks the length.
  a ^= 1 << (8 * (bytes.length & 3));
  for (; at < bytes.length; at++) {
    a = Math.imul(a ^ bytes[at]!, 0x01000193);
    b = (rotate(b, 5) + a) | 0;
    d = rotate(d ^ b, 11);
    c = (c + d) | 0;
  }
  const out = new Uint8Array(length);
  for (let filled = 0; filled < length; filled += 4) {
    // Four steps before the first word, so that every input bit affects every output word. One step before each other.
    for (let steps = filled === 0 ? 4 : 1; steps > 0; steps--) {
      a = (a + b) | 0;
      d = rotate(d ^ a, 16);
      c = (c + d) | 0;
      b = rotate(b ^ c, 12);
      a = (Math.imul(a, 0x85ebca6b) + b + 0x6d2b79f5) | 0;
      d = rotate(d ^ a, 8);
      c = (c + d) | 0;
      b = rotate(b ^ c, 7);
    }
    const word = a ^ rotate(c, 13);
    out[filled] = word;
    out[filled + 1] = word >>> 8;
    out[filled + 2] = word >>> 16;
    out[filled + 3] = word >>> 24;
  }
  return out;
}

function rotate(word: number, by: number): number {
  return (word << by) | (word >>> (32 - by));
}
