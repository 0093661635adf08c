// The token with which a new replica joins: one word that holds the private key of an invitation, and where to use it.
import { createHash, createPrivateKey, createPublicKey, type KeyObject, randomBytes } from "node:crypto";
import { decodeEpochCertificate, epochEndStatement } from "@quorate/core";
import { type Address, parseAddress, printAddress } from "./address.ts";

export interface JoinToken {
  /**
   * The random bytes from which the Ed25519 key of this token is derived. The new replica proves with that key that it was
   * invited.
   */
  readonly seed: Uint8Array;
  readonly genesisHash: Uint8Array;
  /** The epoch in which the token was made. `certificatesHash` is the hash of the epoch certificates that lead to this epoch. */
  readonly epoch: number;
  readonly certificatesHash: Uint8Array;
  /** The name of the new member. */
  readonly name: string;
  /** The peer addresses of some members, which the new replica contacts to join. */
  readonly addresses: readonly Address[];
}

/** The start of every join token. It names the format, and keeps a token from looking like a command-line flag. */
const PREFIX = "qj1";
const SEED_BYTES = 32;
const HASH_BYTES = 32;
const CHECK_BYTES = 3;
/** The bytes that precede the seed in an Ed25519 private key in PKCS#8 format (RFC 8410). */
const PKCS8_HEAD = Buffer.from("302e020100300506032b657004220420", "hex");

export function newSeed(): Uint8Array {
  return randomBytes(SEED_BYTES);
}

export function keyOfSeed(seed: Uint8Array): KeyObject {
  return createPrivateKey({ key: Buffer.concat([PKCS8_HEAD, seed]), format: "der", type: "pkcs8" });
}

/** Returns the public key, in hex, that belongs to the secret `seed` of a join token. */
export function tokenKeyOf(seed: Uint8Array): string {
  return Buffer.from(createPublicKey(keyOfSeed(seed)).export({ format: "jwk" }).x!, "base64url").toString("hex");
}

/**
 * Hashes a list of epoch certificates. The hash excludes their signatures, because each member may have the signatures of a
 * different quorum.
 */
export function hashOfCertificates(certificates: readonly Uint8Array[]): Uint8Array {
  return certificates
    .reduce((hash, end) => hash.update(epochEndStatement("", decodeEpochCertificate(end)!)), createHash("sha256"))
    .digest();
}

export function printJoinToken({ addresses, certificatesHash, epoch, genesisHash, name, seed }: JoinToken): string {
  const text = [epoch, name, ...addresses.map(printAddress)].join(" ");
  const body = Buffer.concat([seed, genesisHash, certificatesHash, Buffer.from(text)]);
  return PREFIX + Buffer.concat([checkOf(body), body]).toString("base64url");
}

/** Parses a join token. Returns undefined if the text is not a complete token. */
export function parseJoinToken(text: string): JoinToken | undefined {
  const bytes = Buffer.from(text.slice(PREFIX.length), "base64url");
  const body = bytes.subarray(CHECK_BYTES);
  if (!text.startsWith(PREFIX) || !checkOf(body).equals(bytes.subarray(0, CHECK_BYTES))) return undefined;
  const [epoch, name = "", ...words] = String(body.subarray(SEED_BYTES + 2 * HASH_BYTES)).split(" ");
  const addresses = words.flatMap((word) => parseAddress(word) ?? []);
  if (addresses.length === 0) return undefined;
  const hashAt = (at: number): Uint8Array => body.subarray(SEED_BYTES + at, SEED_BYTES + at + HASH_BYTES);
  const seed = body.subarray(0, SEED_BYTES);
  const genesisHash = hashAt(0);
  const certificatesHash = hashAt(HASH_BYTES);
  return { seed, genesisHash, epoch: Number(epoch), certificatesHash, name, addresses };
}

/** Returns the checksum of a token. It detects copying mistakes, and does not protect against tampering. */
function checkOf(body: Uint8Array): Buffer {
  return createHash("sha256").update(body).digest().subarray(0, CHECK_BYTES);
}
