// Receipts prove that a command and its reply are in the log. docs/reference/specification.md specifies the bytes.
//
//   genesis ──► epoch certificates ──► committee ──► certificate of a head ──► hash chain ──► entry
//
// The state machine keeps the chain. Only commands that ask for a receipt enter it, so other commands cost no hash.
import { concatBytes, encodeUtf8, equalBytes } from "../bytes.ts";
import { Reader } from "../codec/reader.ts";
import { Writer } from "../codec/writer.ts";
import { readSignatures, type Signatures, writeSignatures } from "./certificates.ts";

export const CHAIN_HASH_BYTES = 32;
/**
 * The maximum distance, in entries of the hash chain of receipts, between a receipt's own entry and the later entry up to which a
 * quorum has signed the chain. Those signatures cannot prove an entry that lies further back.
 */
export const RECEIPT_LINKS_MAX = 255;
const VERSION = 1;

/**
 * The hashes that are stored for one entry of the receipt chain, which is the hash chain of the commands that asked for a
 * receipt.
 */
export interface ChainLink {
  /** The head (the running hash) of the receipt chain before this entry was added. `head` is the head after it was added. */
  readonly previous: Uint8Array;
  readonly head: Uint8Array;
  /** The hash of this entry of the receipt chain. `head` is computed from `previous` and this hash. */
  readonly leaf: Uint8Array;
}

/**
 * The hash chain of the commands that asked for a receipt, as the state machine stores it. Entries are numbered from 1 to
 * `length`.
 */
export interface Chain {
  readonly length: number;
  /**
   * Returns the hashes of the receipt chain's entry with this number, or undefined if the state machine does not keep that entry.
   */
  link(number: number): ChainLink | undefined;
}

/**
 * The signatures of a quorum of one epoch for a head (running hash) of the receipt chain. They prove that the quorum has applied
 * all entries up to that head. The head itself is omitted, because a verifier computes it from the receipt.
 */
export interface Certificate {
  readonly epoch: number;
  readonly signatures: Signatures;
}

/**
 * The part of a receipt that proves its entry, which is the description of the applied command. It consists of the hashes that
 * link the entry to a later head of the receipt hash chain, and a quorum's signatures of that head.
 */
export interface Proof extends Certificate {
  readonly previous: Uint8Array;
  /** The hashes of the entries that follow the receipt's entry in the hash chain, up to the head that the quorum has signed. */
  readonly leaves: readonly Uint8Array[];
  /**
   * The encoded epoch certificates of the epochs directly before `epoch`, oldest first. They let a verifier that knows only an
   * earlier committee learn the committee of `epoch`.
   */
  readonly epochs: readonly Uint8Array[];
}

export interface Receipt extends Proof {
  /**
   * The encoded entry of the receipt chain that this receipt proves. That chain has an entry for each command that asked for a
   * receipt. The bytes begin with the entry's number, as a varint.
   */
  readonly entry: Uint8Array;
}

/**
 * Returns the bytes that are hashed with SHA-256 to get the hash of one entry of the receipt chain, which is the hash chain of
 * the commands that asked for a receipt. `headInput` returns the bytes that are hashed to get the hash of the whole chain up to
 * that entry.
 */
export const leafInput = (entry: Uint8Array): Uint8Array => concatBytes([Uint8Array.of(0), entry]);
export const headInput = (previous: Uint8Array, leaf: Uint8Array): Uint8Array =>
  concatBytes([Uint8Array.of(1), previous, leaf]);

/**
 * Returns the bytes that members sign to certify `head`, the running hash of the receipt chain after `length` entries. `cluster`
 * is the hash of the genesis in hex.
 */
export function headStatement(cluster: string, epoch: number, length: number, head: Uint8Array): Uint8Array {
  const writer = new Writer(160);
  writer.raw(encodeUtf8(`quorate head 1\0${cluster}\0`));
  writer.varint(epoch);
  writer.varint(length);
  writer.raw(head);
  return writer.finish();
}

export function encodeReceipt({ epochs, entry, epoch, leaves, previous, signatures }: Receipt): Uint8Array {
  const writer = new Writer(1024 + entry.length);
  writer.byte(VERSION);
  writer.sized(entry);
  writer.raw(previous);
  writer.varint(leaves.length);
  for (const leaf of leaves) writer.raw(leaf);
  writer.varint(epoch);
  writeSignatures(writer, signatures);
  writer.varint(epochs.length);
  for (const end of epochs) writer.sized(end);
  return writer.finish();
}

/**
 * Decodes a receipt without checking its signatures. Returns undefined unless the bytes are the canonical encoding of a receipt.
 */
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
    epochs: Array.from({ length: reader.count(bytes.length, 1) }, sized),
  };
  const isValid = reader.failure === undefined && receipt.epochs.length <= receipt.epoch;
  return isValid && equalBytes(encodeReceipt(receipt), bytes) ? receipt : undefined;
}
