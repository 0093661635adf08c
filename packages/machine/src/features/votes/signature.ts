// Signed ballots. docs/reference/votes.md specifies the signed bytes, and `@quorate/client/votes` builds the same ones.
//
// Libraries disagree about unusual Ed25519 keys and signatures. So all replicas and the simulator use one implementation in plain
// JavaScript, with fixed rules: canonical encodings only, no key of small order, and the equation with the cofactor.

import { hashes, verify } from "@noble/ed25519";
import { sha256, sha512 } from "@noble/hashes/sha2.js";
import { fromHex, toHex } from "@quorate/core";
import { SYSTEM, userNameOf } from "../../access/principals.ts";
import { SHA256_BYTES_PER_STEP } from "../../accounts/budget.ts";
import { type ByteString, bytesOf, utf8 } from "../../base/byte-string.ts";
import type { Arguments } from "../../base/command.ts";
import type { KernelContext } from "../../run/kernel-context.ts";
import { pollErrors } from "./errors.ts";
import { isListed, voterIn } from "./panels.ts";
import { type Motion, type Poll, readDigest } from "./polls.ts";

// The library needs it for synchronous calls.
hashes.sha512 = sha512;

const KEY = "key:";
/** The steps for verifying the signature of a ballot, which takes three to four milliseconds. */
const BALLOT_CHECK_STEPS = 8000;

type Field = ByteString | number;

/** Encodes fields as netstrings. Each field is preceded by its length, so no two lists have the same bytes. */
const netstrings = (fields: readonly Field[]): ByteString =>
  fields.map((field) => `${String(field).length}:${field},`).join("");

/** Returns the SHA-256 of the bytes, in hexadecimal, and charges the steps for it. */
export function hashOf({ budget }: KernelContext, bytes: ByteString): ByteString {
  budget.step(Math.ceil(bytes.length / SHA256_BYTES_PER_STEP));
  return toHex(sha256(bytesOf(bytes)));
}

/**
 * Returns the hash of a vote's subject, settings and attached commands. The signature of a ballot covers this hash, and so
 * everything to which the voter consents.
 */
export function digestOf(context: KernelContext, poll: Poll, motion: Motion): ByteString {
  const { id, panel, revision, opener, rule, threshold, tolerated, length } = poll;
  const commands = (list: readonly Arguments[]): ByteString => netstrings(list.map(netstrings));
  const terms = [
    id,
    panel,
    revision,
    utf8(userNameOf(opener.name)),
    motion.subject,
    rule,
    threshold,
    tolerated,
    length,
    motion.database,
  ];
  return hashOf(context, netstrings([...terms, commands(motion.onApproval), commands(motion.onRejection)]));
}

/** Returns the bytes that a voter with a key signs for a ballot. */
export const ballotMessage = (cluster: string, digest: ByteString, voter: ByteString, value: ByteString): Uint8Array =>
  bytesOf(netstrings(["quorate ballot 1", cluster, digest, voter, value]));

/**
 * Throws unless the ballot really comes from its voter. If the voter is a public key, the ballot needs that key's signature, in
 * crash mode too. If the voter is a user, the command that casts the ballot must run as that user, or as the system itself, which
 * has all permissions.
 */
export function authenticate(
  context: KernelContext,
  { id, roster }: Poll,
  voter: ByteString,
  value: ByteString,
  signature: ByteString,
): void {
  const { cluster, user } = context;
  if (!voter.startsWith(KEY)) {
    if (user !== SYSTEM && !isListed(context, voterIn(context, roster, voter)!, user))
      throw pollErrors.foreignBallot(voter);
    if (signature !== "") throw pollErrors.userBallotSigned();
    return;
  }
  if (!/^[0-9a-f]{128}$/.test(signature)) throw pollErrors.ballotUnsigned();
  context.budget.step(BALLOT_CHECK_STEPS + Math.ceil(value.length / SHA256_BYTES_PER_STEP));
  const message = ballotMessage(cluster, readDigest(context, id), voter, value);
  if (!verify(fromHex(signature), message, fromHex(voter.slice(KEY.length)), { zip215: false }))
    throw pollErrors.ballotSignature();
}
