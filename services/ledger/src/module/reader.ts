// What the reading methods share: they find blocks, transactions and states. They see only finished blocks, also during a commit.
import { readU48 } from "@quorate/machine";
import { Accounts } from "./accounts.ts";
import { type Head, readBlock, readHead, readOpenBlock, readTransaction, type StoredBlock } from "./blocks.ts";
import { errors } from "./errors.ts";
import type { Included } from "./json.ts";
import { blockNumberKey, type Ledger, locationKey, placeOf } from "./ledger.ts";
import { BLOCK_NUMBER_MAX, fieldsParameter, hashParameter, quantityParameter } from "./parameters.ts";

/** Every block is final. */
const NEWEST = new Set<unknown>([undefined, null, "latest", "pending", "safe", "finalized"]);

export const isNewest = (block: unknown): boolean => NEWEST.has(block);

/** A method declares each parameter that it implements, without a default value. Further parameters are an error. */
export type Method = (reader: Reader, ...parameters: readonly unknown[]) => unknown;
export type Methods = Readonly<Record<string, Method>>;

export class Reader {
  readonly ledger: Ledger;
  readonly head: Head;
  readonly #pinned: number | undefined;

  /** `pinned` replaces each block of the parameters, so that all parts of a result are of the same block. */
  constructor(ledger: Ledger, pinned?: number) {
    this.ledger = ledger;
    this.head = readHead(ledger);
    this.#pinned = pinned;
  }

  /** For a tag, a number, a hash, or an object with one of them (EIP-1898). An unknown hash gives a block that does not exist. */
  number(given: unknown): number {
    if (this.#pinned !== undefined) return this.#pinned;
    const isHash = typeof given === "string" && given.length === 66;
    const { blockHash, blockNumber } =
      typeof given === "object" && given !== null
        ? fieldsParameter(given, "the block", ["blockHash", "blockNumber", "requireCanonical"])
        : { blockHash: isHash ? given : undefined, blockNumber: isHash ? undefined : given };
    if (blockHash !== undefined && blockNumber !== undefined)
      throw errors.invalidArgument("give either blockHash or blockNumber");
    if (blockHash !== undefined) {
      const record = this.ledger.get(blockNumberKey(hashParameter(blockHash, "the block hash")));
      return record === "" ? Number(BLOCK_NUMBER_MAX) : readU48(record, 0);
    }
    if (isNewest(blockNumber)) return this.head.number;
    if (blockNumber === "earliest") return this.head.firstBlock;
    const number = quantityParameter(blockNumber, "the block");
    return Number(number < BLOCK_NUMBER_MAX ? number : BLOCK_NUMBER_MAX);
  }

  /** Null if there is no such block. */
  withBlock(block: unknown, show: (block: StoredBlock) => unknown): unknown {
    const found = readBlock(this.ledger, this.number(block));
    return found === undefined ? null : show(found);
  }

  /** Throws if there is no such block. */
  keptNumber(block: unknown): number {
    const number = this.number(block);
    if (number > this.head.number) throw errors.unknownBlock();
    if (number < this.head.firstBlock) throw errors.historyPruned(this.head.firstBlock);
    return number;
  }

  block(block: unknown): StoredBlock {
    return readBlock(this.ledger, this.keptNumber(block))!;
  }

  /** The state after a block. */
  accounts(block: unknown): Accounts {
    const { head, ledger } = this;
    const number = this.keptNumber(block);
    const isCurrent = number === head.number && readOpenBlock(ledger) === undefined;
    return new Accounts(ledger, isCurrent ? undefined : placeOf(number + 1, 0));
  }

  at(block: StoredBlock | undefined, index: number): Included | undefined {
    if (block === undefined || index >= block.count) return undefined;
    return { block, index, stored: readTransaction(this.ledger, block.number, index) };
  }

  find(hash: unknown): Included | undefined {
    const key = this.ledger.get(locationKey(hashParameter(hash, "the hash")));
    return key.startsWith("t") ? this.at(readBlock(this.ledger, readU48(key, 1)), readU48(key, 7)) : undefined;
  }
}
