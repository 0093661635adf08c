// Receipts prove that a command and its reply are in the log. docs/receipts.md specifies the bytes.
//
//   genesis ──► epoch certificates ──► committee ──► certificate of a head ──► hash chain ──► entry
//
// The state machine keeps the chain. Only commands that ask for a receipt enter it, so other commands cost no hash.
import { concatBytes, encodeUtf8, equalBytes } from "../bytes.ts";
import { Reader } from "../codec/reader.ts";
import { Writer } from "../codec/writer.ts";
import { readSignatures, type Signatures, writeSignatures } from "./certificates.ts";

export const CHAIN_HASH_BYTES = 32;
/** A certificate serves the entries that are at most so far before its head. */
export const RECEIPT_LINKS_MAX = 255;
const VERSION = 1;

/** An entry as the chain has it. */
export interface ChainLink {
  /** The heads before and after the entry. */
  readonly previous: Uint8Array;
  readonly head: Uint8Array;
  /** The hash of the entry. */
  readonly leaf: Uint8Array;
}

/** The hash chain of a state. Entries have the numbers 1 to `length`. */
export interface Chain {
  readonly length: number;
  /** Undefined if the state does not keep the entry. */
  link(number: number): ChainLink | undefined;
}

/** A quorum of the epoch has applied the chain up to a head. The certificate omits the head, because a verifier computes it. */
export interface Certificate {
  readonly epoch: number;
  readonly signatures: Signatures;
}

/** The part of a receipt that leads from an entry to a certificate. */
export interface Proof extends Certificate {
  readonly previous: Uint8Array;
  /** The hashes of the later entries, up to the certified head. */
  readonly leaves: readonly Uint8Array[];
  /** The epoch certificates of the last epochs before `epoch`, oldest first. */
  readonly ends: readonly Uint8Array[];
}

export interface Receipt extends Proof {
  /** Begins with its number, as a varint. */
  readonly entry: Uint8Array;
}

/** The inputs of SHA-256 for the hash of an entry, and for the head after it. */
export const leafInput = (entry: Uint8Array): Uint8Array => concatBytes([Uint8Array.of(0), entry]);
export const headInput = (previous: Uint8Array, leaf: Uint8Array): Uint8Array =>
  concatBytes([Uint8Array.of(1), previous, leaf]);

/** The bytes that members sign. `cluster` is the hash of the genesis in hex. */
export function headStatement(cluster: string, epoch: number, length: number, head: Uint8Array): Uint8Array {
  const writer = new Writer(160);
  writer.raw(encodeUtf8(`quorate head 1\0${cluster}\0`));
  writer.varint(epoch);
  writer.varint(length);
  writer.raw(head);
  return writer.finish();
}

export function encodeReceipt({ ends, entry, epoch, leaves, previous, signatures }: Receipt): Uint8Array {
  const writer = new Writer(1024 + entry.length);
  writer.byte(VERSION);
  writer.sized(entry);
  writer.raw(previous);
  writer.varint(leaves.length);
  for (const leaf of leaves) writer.raw(leaf);
  writer.varint(epoch);
  writeSignatures(writer, signatures);
  writer.varint(ends.length);
  for (const end of ends) writer.sized(end);
  return writer.finish();
}

/** Undefined unless the bytes are the only encoding of a receipt. Checks no signature. */
export function decodeReceipt(bytes: Uint8Array): Receipt | undefined {
  const reader = new Reader(bytes);
  const hash = (): Uint8Array => reader.take(CHAIN_HASH_BYTES);
  const sized = (): Uint8Array => reader.sized(bytes.length);
  reader.byte();
  const receipt = {
    entry: sized(),
    previous: hash(),
    leaves: Array.from({ length: reader.count(RECEIPT_LINKS_MAX, CHAIN_HASH_BYTES) }, hash),
    epoch: reader.varint(),
    signatures: readSignatures(reader),
    ends: Array.from({ length: reader.count(bytes.length, 1) }, sized),
  };
  const isValid = reader.failure === undefined && receipt.ends.length <= receipt.epoch;
  return isValid && equalBytes(encodeReceipt(receipt), bytes) ? receipt : undefined;
}
