// What the parts of the ledger share, and the keys of its records.
import type { Address, RecoverKey } from "@quorate/evm";
import { type ByteString, type CommandContext, type HostRecords, sized, u48 } from "@quorate/machine";
import { hexOf, packHex, packNumber } from "./encoding.ts";
import type { LedgerSettings } from "./settings.ts";
import type { StakeRule } from "./stake/selection.ts";

/** The parts that do not change. */
export interface Definition {
  readonly settings: LedgerSettings;
  readonly senders: ReadonlySet<Address> | undefined;
  readonly deployers: ReadonlySet<Address> | undefined;
  /** The records of the genesis. They apply while the state has no record with their key. */
  readonly initial: ReadonlyMap<ByteString, ByteString>;
  /** Their keys, in order. */
  readonly initialKeys: readonly ByteString[];
  readonly recover: RecoverKey;
  readonly stakesOf: StakeRule;
}

/** The ledger during one command or hook. */
export class Ledger {
  readonly context: CommandContext;
  readonly records: HostRecords;
  readonly definition: Definition;

  constructor(context: CommandContext, records: HostRecords, definition: Definition) {
    this.context = context;
    this.records = records;
    this.definition = definition;
  }

  /** Empty if there is no such record. */
  get(key: ByteString): ByteString {
    return this.records.get(key) ?? this.definition.initial.get(key) ?? "";
  }

  /** An empty value removes the record. */
  set(key: ByteString, value: ByteString): void {
    if (value === "" && !this.definition.initial.has(key)) this.records.delete(key);
    else this.records.put(key, value);
  }

  /** Charges the command for steps, and for hashing or printing so many bytes. */
  charge(steps: number, bytes = 0): void {
    this.context.meter.step(steps + Math.ceil(bytes / BYTES_PER_STEP));
  }
}

/** Keccak and hexadecimal text. */
const BYTES_PER_STEP = 16;

export const HEAD = "H";
/** The block of the current commit. */
export const OPEN_BLOCK = "O";
/** Exists until the import is complete. */
export const NEXT_LINK = "I";
export const FOLLOW_COUNT = "F";
export const FOLLOWS = "f";
/** Contracts can read so many hashes, also of blocks that are no longer kept. */
export const RECENT_HASHES = 256;

export const accountKey = (address: Address): ByteString => `a${packHex(address)}`;
export const slotsKey = (address: Address): ByteString => `s${packHex(address)}`;
/** With the length, no key begins with another one. So the old values of each slot are neighbours. */
export const slotKey = (address: Address, slot: bigint): ByteString => slotsKey(address) + sized(packNumber(slot));
/** For the key of an account, a slot or a parked transaction. */
export const addressIn = (key: ByteString): Address => hexOf(key.slice(1, 21));
/** The place of a transaction in the chain. Places sort in the order of execution. */
export const placeOf = (block: number, index: number): ByteString => u48(block) + u48(index);
export const PLACE_BYTES = 12;
export const AFTER_PLACES = "\xff";
/** The value of an account or a slot that the transaction at this place has replaced. */
export const oldValueKey = (key: ByteString, place: ByteString): ByteString => `v${key}${place}`;
/** With `historyBytes`, the keys that a transaction has changed. */
export const changedKeysKey = (place: ByteString): ByteString => `u${place}`;
export const codeKey = (hash: string): ByteString => `c${packHex(hash)}`;
export const blockKey = (number: number): ByteString => `b${u48(number)}`;
export const blockNumberKey = (hash: ByteString): ByteString => `n${hash}`;
export const recentHashKey = (number: number): ByteString => `r${u48(number % RECENT_HASHES)}`;
/** With stake, the hash of a block outlasts the history. Otherwise a forged header with its number could not be slashed. */
export const removedHashKey = (number: number): ByteString => `o${u48(number)}`;
export const transactionKey = (block: number, index: number): ByteString => `t${u48(block)}${u48(index)}`;
/** The value is the key of the executed or parked transaction. */
export const locationKey = (hash: ByteString): ByteString => `h${hash}`;
/** Exists if the block has a log of this address. */
export const logIndexKey = (address: ByteString, block: number): ByteString => `l${address}${u48(block)}`;
/** `yes` or `no`: what the operators have decided about a sender or a deployer. */
export const permitKey = (list: number, account: Address): ByteString => `w${list}${packHex(account)}`;
export const parkedKey = (sender: Address, nonce: bigint): ByteString => `p${packHex(sender)}${packNumber(nonce)}`;
/** The members and users that have sent a parked transaction again. */
export const repeatersKey = (parked: ByteString): ByteString => `q${parked}`;
export const parkedBytesKey = (author: number, holder: string): ByteString => `m${author} ${holder}`;
