// Finds blocks, transactions and states for the reading methods. These methods see only finished blocks, even during a commit.
import { readU48 } from "@quorate/machine";
import { Accounts } from "./accounts.ts";
import { type Head, readBlock, readHead, readOpenBlock, readTransaction, type StoredBlock } from "./blocks.ts";
import { errors } from "./errors.ts";
import type { Included } from "./json.ts";
import { blockNumberKey, type Ledger, locationKey, placeOf } from "./ledger.ts";
import { BLOCK_NUMBER_MAX, fieldsParameter, hashParameter, quantityParameter } from "./parameters.ts";

/** The block tags that mean the newest block. They include `safe` and `finalized`, because every block is final. */
const NEWEST = new Set<unknown>([undefined, null, "latest", "pending", "safe", "finalized"]);

export const isNewest = (block: unknown): boolean => NEWEST.has(block);

/**
 * The implementation of a read-only JSON-RPC method. The function's `length` determines how many parameters a request may have.
 * So the function must declare each parameter that it supports, and without a default value.
 */
export type Method = (reader: Reader, ...parameters: readonly unknown[]) => unknown;
export type Methods = Readonly<Record<string, Method>>;

export class Reader {
  readonly ledger: Ledger;
  readonly head: Head;
  readonly #pinned: number | undefined;

  /**
   * Creates the object through which a JSON-RPC method reads the ledger. If `pinned` is given, every block parameter of the
   * request resolves to that block number. So all parts of a result that takes several queries come from the same block.
   */
  constructor(ledger: Ledger, pinned?: number) {
    this.ledger = ledger;
    this.head = readHead(ledger);
    this.#pinned = pinned;
  }

  /**
   * Resolves a block parameter to a block number. The parameter is a tag, a number, a hash, or an object with one of these
   * (EIP-1898). An unknown hash gives the number of a block that does not exist.
   */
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

  /** Returns the result of `show` for a block, or null if there is no such block. */
  withBlock(block: unknown, show: (block: StoredBlock) => unknown): unknown {
    const found = readBlock(this.ledger, this.number(block));
    return found === undefined ? null : show(found);
  }

  /** Resolves a block parameter of JSON-RPC to a block number, and throws if the block does not exist yet or has been pruned. */
  keptNumber(block: unknown): number {
    const number = this.number(block);
    if (number > this.head.number) throw errors.unknownBlock();
    if (number < this.head.firstBlock) throw errors.historyPruned(this.head.firstBlock);
    return number;
  }

  block(block: unknown): StoredBlock {
    return readBlock(this.ledger, this.keptNumber(block))!;
  }

  /** Returns the state of all accounts after the given ledger block. */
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
