// Keys of voters, and their signatures. docs/reference/votes.md specifies the signed bytes.
//
// The digest is computed from the terms that the caller sees, because a replica could send these terms with the digest of another
// vote.
import { fromBase64, toBase64, toBytes, type Word } from "../base/command.ts";
import { QuorateError } from "../base/errors.ts";
import type { BallotValue, Vote } from "./types.ts";
import { ballotWord } from "./vote-commands.ts";

/** An Ed25519 key. Implement it to sign with a hardware token or a key service. */
export interface VoterKey {
  /** The name of this voter in panels: `key:` followed by the public key in hexadecimal. */
  readonly voter: string;
  sign(message: Uint8Array): Promise<Uint8Array>;
}

type Key = Parameters<typeof globalThis.crypto.subtle.sign>[1];
type Buffer = Uint8Array<ArrayBuffer>;

export const toHex = (bytes: Uint8Array): string =>
  Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");

/** Makes a new key. `pem` is its private part, for `importVoterKey`. */
export async function generateVoterKey(): Promise<VoterKey & { readonly pem: string }> {
  const { subtle } = globalThis.crypto;
  const { privateKey } = (await subtle.generateKey("Ed25519", true, ["sign"])) as { privateKey: Key };
  const content = toBase64(new Uint8Array(await subtle.exportKey("pkcs8", privateKey)));
  const pem = `-----BEGIN PRIVATE KEY-----\n${content}\n-----END PRIVATE KEY-----\n`;
  return { ...(await importVoterKey(pem)), pem };
}

/**
 * Imports a voter's private key from PEM text, as `generateVoterKey`, `quorate key make` or `openssl genpkey -algorithm ed25519`
 * produces it.
 */
export async function importVoterKey(pem: string): Promise<VoterKey> {
  const { subtle } = globalThis.crypto;
  try {
    const content = fromBase64(pem.replace(/-----[A-Z ]+-----|\s/g, ""));
    const key = await subtle.importKey("pkcs8", content as Buffer, "Ed25519", true, ["sign"]);
    const { x = "" } = await subtle.exportKey("jwk", key);
    return {
      voter: `key:${toHex(fromBase64(x.replaceAll("-", "+").replaceAll("_", "/")))}`,
      sign: async (message) => new Uint8Array(await subtle.sign("Ed25519", key, message as Buffer)),
    };
  } catch (cause) {
    throw new QuorateError("USAGE", "the key must be an unencrypted Ed25519 private key in PEM (PKCS#8)", { cause });
  }
}

function netstrings(fields: readonly Word[]): Buffer {
  const parts = fields.map(toBytes).flatMap((bytes) => [toBytes(`${bytes.length}:`), bytes, toBytes(",")]);
  const joined = new Uint8Array(parts.reduce((length, part) => length + part.length, 0));
  let at = 0;
  for (const part of parts) {
    joined.set(part, at);
    at += part.length;
  }
  return joined;
}

/**
 * Signs a ballot, and returns the signature in hexadecimal. Signing needs no connection, and any client can then cast the ballot.
 */
export async function signBallot(vote: Vote, key: VoterKey, value: BallotValue): Promise<string> {
  const { id, panel, revision, opener, subject, rule, threshold, tolerated, length, database } = vote;
  const commands = [vote.onApproval, vote.onRejection].map((list) => netstrings(list.map(netstrings)));
  const terms = netstrings([
    id,
    panel,
    revision,
    opener,
    subject,
    rule,
    threshold,
    tolerated,
    length,
    database,
    ...commands,
  ]);
  const digest = toHex(new Uint8Array(await globalThis.crypto.subtle.digest("SHA-256", terms)));
  return toHex(await key.sign(netstrings(["quorate ballot 1", vote.genesis, digest, key.voter, ballotWord(value)])));
}
