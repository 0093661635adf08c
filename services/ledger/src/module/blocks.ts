// The records of blocks and of executed transactions.
import type { Log } from "@quorate/evm";
import { type ByteString, byteString, sized, Unpacker, varint } from "@quorate/machine";
import { packHex, packWord } from "./encoding.ts";
import { blockKey, HEAD, type Ledger, OPEN_BLOCK, transactionKey } from "./ledger.ts";

/**
 * The last finished block of the ledger, together with the number of the oldest block that is kept and the total size of the kept
 * blocks.
 */
export interface Head {
  readonly number: number;
  readonly timestamp: number;
  /** The number of the oldest ledger block that has not been pruned. */
  readonly firstBlock: number;
  readonly historyBytes: number;
  readonly hash: ByteString;
  readonly stateRoot: ByteString;
}

/** The block that the current commit is building, with the totals of its transactions so far. */
export interface OpenBlock {
  readonly count: number;
  readonly gasUsed: number;
  readonly logCount: number;
  /**
   * The size of the records that keep the old values of the accounts and storage slots that this block's transactions have
   * changed.
   */
  readonly oldBytes: number;
  readonly stateRoot: ByteString;
}

export interface StoredBlock {
  readonly number: number;
  readonly timestamp: number;
  readonly count: number;
  /** The size of the header and the raw transactions, in bytes. */
  readonly size: number;
  /** The size of all records of the block. */
  readonly storedBytes: number;
  readonly hash: ByteString;
  /** The block header, encoded in RLP. */
  readonly header: ByteString;
}

export interface StoredLog {
  readonly address: ByteString;
  readonly topics: readonly ByteString[];
  readonly data: ByteString;
}

export interface StoredTransaction {
  readonly status: number;
  readonly gasUsed: number;
  readonly cumulativeGas: number;
  /** The index of the transaction's first log among the logs of the block. */
  readonly firstLog: number;
  readonly hash: ByteString;
  readonly from: ByteString;
  readonly raw: ByteString;
  /** The reason why the transaction failed, such as `revert` or `out-of-gas`. Empty if it succeeded. */
  readonly failure: ByteString;
  /** The first bytes of the output, if the transaction reverted. */
  readonly revertData: ByteString;
  readonly logs: readonly StoredLog[];
}

type Fields<T, Value> = readonly { [Name in keyof T]: T[Name] extends Value ? Name : never }[keyof T][];

/** A binary record format for objects of type `T`: first the listed number fields, then the listed byte-string fields. */
class Layout<T> {
  readonly #numbers: Fields<T, number>;
  readonly #strings: Fields<T, ByteString>;

  constructor(numbers: Fields<T, number>, strings: Fields<T, ByteString>) {
    this.#numbers = numbers;
    this.#strings = strings;
  }

  pack(value: T): ByteString {
    let record = "";
    for (const name of this.#numbers) record += varint(value[name] as number);
    for (const name of this.#strings) record += sized(value[name] as ByteString);
    return record;
  }

  unpack(from: Unpacker): T {
    const value = {} as Record<keyof T, unknown>;
    for (const name of this.#numbers) value[name] = from.varint();
    for (const name of this.#strings) value[name] = from.sized();
    return value as T;
  }
}

const HEAD_LAYOUT = new Layout<Head>(["number", "timestamp", "firstBlock", "historyBytes"], ["hash", "stateRoot"]);
const OPEN_LAYOUT = new Layout<OpenBlock>(["count", "gasUsed", "logCount", "oldBytes"], ["stateRoot"]);
const BLOCK_LAYOUT = new Layout<StoredBlock>(
  ["number", "timestamp", "count", "size", "storedBytes"],
  ["hash", "header"],
);
const TRANSACTION_LAYOUT = new Layout<Omit<StoredTransaction, "logs">>(
  ["status", "gasUsed", "cumulativeGas", "firstLog"],
  ["hash", "from", "raw", "failure", "revertData"],
);

export const packHead = (head: Head): ByteString => HEAD_LAYOUT.pack(head);
export const packOpenBlock = (block: OpenBlock): ByteString => OPEN_LAYOUT.pack(block);
export const packBlock = (block: StoredBlock): ByteString => BLOCK_LAYOUT.pack(block);

export function storedLog({ address, topics, data }: Log): StoredLog {
  return { address: packHex(address), topics: topics.map(packWord), data: byteString(data) };
}

export function packTransaction(transaction: StoredTransaction): ByteString {
  let record = TRANSACTION_LAYOUT.pack(transaction);
  for (const { address, topics, data } of transaction.logs)
    record += sized(address) + sized(topics.join("")) + sized(data);
  return record;
}

export function readHead(ledger: Ledger): Head {
  return HEAD_LAYOUT.unpack(new Unpacker(ledger.get(HEAD)));
}

export function readOpenBlock(ledger: Ledger): OpenBlock | undefined {
  const record = ledger.get(OPEN_BLOCK);
  return record === "" ? undefined : OPEN_LAYOUT.unpack(new Unpacker(record));
}

export function emptyBlock({ stateRoot }: Head): OpenBlock {
  return { count: 0, gasUsed: 0, logCount: 0, oldBytes: 0, stateRoot };
}

/** Returns the ledger block with this number, or undefined if the block is not finished or has been pruned. */
export function readBlock(ledger: Ledger, number: number): StoredBlock | undefined {
  const record = ledger.get(blockKey(number));
  return record === "" ? undefined : BLOCK_LAYOUT.unpack(new Unpacker(record));
}

export function readTransaction(ledger: Ledger, block: number, index: number): StoredTransaction {
  const from = new Unpacker(ledger.get(transactionKey(block, index)));
  const fields = TRANSACTION_LAYOUT.unpack(from);
  const logs: StoredLog[] = [];
  while (!from.done) {
    const address = from.sized();
    const topics = from.sized();
    const data = from.sized();
    logs.push({ address, topics: topics.match(/.{32}/gs) ?? [], data });
  }
  ledger.charge(2 * logs.length);
  return Object.assign(fields, { logs });
}

export function readTransactions(
  ledger: Ledger,
  { number, count }: Pick<StoredBlock, "number" | "count">,
): StoredTransaction[] {
  return Array.from({ length: count }, (_, index) => readTransaction(ledger, number, index));
}
