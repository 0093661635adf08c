// What the parts of the ledger share, and the keys of its records.
import type { Address, RecoverKey } from "@quorate/evm";
import { type ByteString, type CommandContext, type HostRecords, sized, u48 } from "@quorate/machine";
import { hexOf, packHex, packNumber } from "./encoding.ts";
import type { LedgerSettings } from "./settings.ts";
import type { StakeRule } from "./stake/selection.ts";

/**
 * The parts of a ledger that never change: its settings, the records of its genesis, and the functions for recovering signers and
 * for computing stakes.
 */
export interface Definition {
  readonly settings: LedgerSettings;
  readonly senders: ReadonlySet<Address> | undefined;
  readonly deployers: ReadonlySet<Address> | undefined;
  /**
   * The records that the genesis defines. They stay in memory, and a read falls back to them if the store has no record with the
   * key.
   */
  readonly initial: ReadonlyMap<ByteString, ByteString>;
  /** The keys of `initial`, the records that the genesis defines, in sorted order. */
  readonly initialKeys: readonly ByteString[];
  readonly recover: RecoverKey;
  readonly stakesOf: StakeRule;
}

/** Access to the ledger's records and settings during one command or hook. */
export class Ledger {
  readonly context: CommandContext;
  readonly records: HostRecords;
  readonly definition: Definition;

  constructor(context: CommandContext, records: HostRecords, definition: Definition) {
    this.context = context;
    this.records = records;
    this.definition = definition;
  }

  /** Returns the value of a record, or an empty string if the record does not exist. */
  get(key: ByteString): ByteString {
    return this.records.get(key) ?? this.definition.initial.get(key) ?? "";
  }

  /** Writes a record. An empty value removes the record. */
  set(key: ByteString, value: ByteString): void {
    if (value === "" && !this.definition.initial.has(key)) this.records.delete(key);
    else this.records.put(key, value);
  }

  /** Charges the command `steps` steps, plus the steps for hashing `bytes` bytes or converting them to text. */
  charge(steps: number, bytes = 0): void {
    this.context.meter.step(steps + Math.ceil(bytes / BYTES_PER_STEP));
  }
}

/** The number of bytes that can be hashed with Keccak, or converted to hexadecimal text, for the cost of one step. */
const BYTES_PER_STEP = 16;

export const HEAD = "H";
/** The key of the record that holds the unfinished ledger block, which the current commit is building. */
export const OPEN_BLOCK = "O";
/**
 * The key of the record that holds the hash against which `ETH.IMPORT` verifies the next chunk of the imported accounts. The
 * record is empty once the import is complete.
 */
export const NEXT_LINK = "I";
/** The key of the record that lists the code whose analysis is paid for (paid-code.ts). */
export const PAID_CODE = "K";
export const FOLLOW_COUNT = "F";
export const FOLLOWS = "f";
/** The number of recent block hashes that contracts can read, even if those blocks have been pruned. */
export const RECENT_HASHES = 256;

export const accountKey = (address: Address): ByteString => `a${packHex(address)}`;
export const slotsKey = (address: Address): ByteString => `s${packHex(address)}`;
/**
 * Returns the key of a contract's storage slot. The key includes the length of the slot number, so that no key is a prefix of
 * another. The keys of a slot's old values are built from this key and a suffix, so they sort next to each other.
 */
export const slotKey = (address: Address, slot: bigint): ByteString => slotsKey(address) + sized(packNumber(slot));
/** Extracts the account address from the record key of an account, a storage slot or a parked transaction. */
export const addressIn = (key: ByteString): Address => hexOf(key.slice(1, 21));
/** Encodes the position of a transaction in the chain, called its place, as bytes. Places sort in the order of execution. */
export const placeOf = (block: number, index: number): ByteString => u48(block) + u48(index);
export const PLACE_BYTES = 12;
export const AFTER_PLACES = "\xff";
/**
 * Returns the key of the record that keeps the value that an account or a storage slot had before the transaction at the chain
 * position `place` changed it. `key` is the key of that account or slot.
 */
export const oldValueKey = (key: ByteString, place: ByteString): ByteString => `v${key}${place}`;
/**
 * Returns the key of the record that lists the accounts and storage slots that one transaction has changed. `place` is the
 * position of that transaction in the ledger. The record exists only if the ledger keeps earlier states, which the setting
 * `historyBytes` enables.
 */
export const changedKeysKey = (place: ByteString): ByteString => `u${place}`;
export const codeKey = (hash: string): ByteString => `c${packHex(hash)}`;
export const blockKey = (number: number): ByteString => `b${u48(number)}`;
export const blockNumberKey = (hash: ByteString): ByteString => `n${hash}`;
export const recentHashKey = (number: number): ByteString => `r${u48(number % RECENT_HASHES)}`;
/**
 * Returns the key of the record with the hash of a pruned block. A ledger with stake keeps these hashes. Without the true hash,
 * it would be impossible to prove that a header with that block's number is forged, and to slash its signers.
 */
export const removedHashKey = (number: number): ByteString => `o${u48(number)}`;
export const transactionKey = (block: number, index: number): ByteString => `t${u48(block)}${u48(index)}`;
/** Returns the key of the record that maps a transaction hash to the key of the executed or parked transaction. */
export const locationKey = (hash: ByteString): ByteString => `h${hash}`;
/**
 * Returns the key of an index record that exists if the contract at `address` has emitted an event log in the ledger block with
 * the number `block`.
 */
export const logIndexKey = (address: ByteString, block: number): ByteString => `l${address}${u48(block)}`;
/**
 * Returns the key of the record with the operators' decision, `yes` or `no`, on whether an account may send transactions or
 * deploy contracts. `list` selects which of the two rights.
 */
export const permitKey = (list: number, account: Address): ByteString => `w${list}${packHex(account)}`;
export const parkedKey = (sender: Address, nonce: bigint): ByteString => `p${packHex(sender)}${packNumber(nonce)}`;
/** Returns the key of the record that lists the members and users that have sent a parked transaction again. */
export const repeatersKey = (parked: ByteString): ByteString => `q${parked}`;
export const parkedBytesKey = (author: number, holder: string): ByteString => `m${author} ${holder}`;
