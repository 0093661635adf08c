// Stores accounts, storage slots and code in records, both the current state and the state before each transaction of the
// history.
//
// A transaction stores each value that it replaces, under the value's key and the transaction's place in the chain. So the value
// before a place is in the first such record from that place on. If there is no such record, the value has not changed since.
import { type Account, type Address, type Changes, Code, type Hex, type WorldState } from "@quorate/evm";
import { type ByteString, byteString, bytesOf, cached, sized, Unpacker } from "@quorate/machine";
import { readBlock, readHead } from "./blocks.ts";
import { hexOf, numberOf, packHex, packNumber } from "./encoding.ts";
import { errors } from "./errors.ts";
import {
  AFTER_PLACES,
  accountKey,
  changedKeysKey,
  codeKey,
  type Ledger,
  NEXT_LINK,
  oldValueKey,
  RECENT_HASHES,
  recentHashKey,
  slotKey,
} from "./ledger.ts";

/** The bytecode that the cache holds. It is cleared when it is full. */
export const CACHED_CODE_BYTES: number = 2 * 1024 * 1024;

/**
 * Returns a contract's bytecode in the analysed form that the EVM runs, from a cache. That form takes about 16 times as much
 * memory as the bytecode. A command reads the stored bytecode and pays the same steps whether or not the cache has it.
 */
const codeOf = cached((record) => new Code(bytesOf(record)), { entries: 32_768, keyBytes: CACHED_CODE_BYTES });

/**
 * The bytes that are counted for the record of an old value (a value that a transaction has replaced), in addition to the value
 * and its key.
 */
const OLD_VALUE_BYTES = 40;
/**
 * The extra steps that are charged for reading an account or a storage slot as of an earlier block. That takes a range read whose
 * result is in no cache, so it is slower than the kernel's usual charge assumes.
 */
const OLD_READ_STEPS = 8;

export function packAccount(account: Account | undefined): ByteString {
  if (account === undefined) return "";
  return sized(packNumber(account.nonce)) + sized(packNumber(account.balance)) + packHex(account.codeHash ?? "0x");
}

export class Accounts implements WorldState {
  readonly #ledger: Ledger;
  readonly #before: ByteString | undefined;

  /**
   * Opens the current state of the accounts or, with `before`, their state just before a past transaction. `before` is that
   * transaction's position in the chain, as `placeOf` returns it. The ledger must still keep that transaction's block and all
   * later blocks.
   */
  constructor(ledger: Ledger, before?: ByteString) {
    if (ledger.definition.settings.importHash !== undefined && ledger.get(NEXT_LINK) !== "") throw errors.importing();
    this.#ledger = ledger;
    this.#before = before;
  }

  account(address: Address): Account | undefined {
    const record = this.#get(accountKey(address));
    if (record === "") return undefined;
    const fields = new Unpacker(record);
    const nonce = numberOf(fields.sized());
    const balance = numberOf(fields.sized());
    return { nonce, balance, codeHash: fields.done ? undefined : hexOf(fields.rest()) };
  }

  nonce(address: Address): bigint {
    return this.account(address)?.nonce ?? 0n;
  }

  code(hash: Hex): Code {
    return codeOf(this.#ledger.get(codeKey(hash)));
  }

  slot(address: Address, key: bigint): bigint {
    return numberOf(this.#get(slotKey(address, key)));
  }

  blockHash(number: number): bigint {
    const ledger = this.#ledger;
    if (number < ledger.definition.settings.firstBlock) return 0n;
    const head = this.#before === undefined ? undefined : readHead(ledger);
    if (head === undefined || number > head.number - RECENT_HASHES) return numberOf(ledger.get(recentHashKey(number)));
    // A later block has replaced this recent hash.
    if (number < head.firstBlock) throw errors.historyPruned(head.firstBlock);
    return numberOf(readBlock(ledger, number)!.hash);
  }

  #get(key: ByteString): ByteString {
    const ledger = this.#ledger;
    if (this.#before === undefined) return ledger.get(key);
    ledger.charge(OLD_READ_STEPS);
    const range = { from: oldValueKey(key, this.#before), to: oldValueKey(key, AFTER_PLACES), limit: 1 };
    return ledger.records.range(range)[0]?.[1] ?? ledger.get(key);
  }
}

/**
 * Writes the changes that a transaction has made to the accounts and their storage. `place` is the transaction's position in the
 * chain. The replaced values are stored too, for reads of earlier states. In the result, `redo` has the changed keys and their
 * new values in one encoded string, and `oldBytes` is the size of the records of the replaced values.
 */
export function applyChanges(
  ledger: Ledger,
  changes: Changes,
  place: ByteString,
): { readonly redo: ByteString; readonly oldBytes: number } {
  let keys = "";
  let redo = "";
  let oldBytes = 0;
  const write = (key: ByteString, value: ByteString): void => {
    const old = ledger.get(key);
    const sizedKey = sized(key);
    // Not `set`, which would remove the record of an empty value.
    ledger.records.put(oldValueKey(key, place), old);
    ledger.set(key, value);
    oldBytes += OLD_VALUE_BYTES + key.length + old.length;
    keys += sizedKey;
    redo += sizedKey + sized(value);
  };
  for (const [address, account] of changes.accounts) write(accountKey(address), packAccount(account));
  for (const [address, slot, value] of changes.slots) write(slotKey(address, slot), packNumber(value));
  for (const [hash, code] of changes.codes) ledger.set(codeKey(hash), byteString(code.bytes));
  if (ledger.definition.settings.historyBytes === undefined) return { redo, oldBytes };
  ledger.set(changedKeysKey(place), keys);
  return { redo, oldBytes: oldBytes + keys.length };
}

/**
 * Removes the old values of the ledger's state that were saved when the transaction at the position `place` in the chain
 * overwrote them. This works only if the setting `historyBytes` is used, because otherwise the ledger does not record which keys
 * a transaction has changed.
 */
export function removeOldValues(ledger: Ledger, place: ByteString): void {
  for (const keys = new Unpacker(ledger.get(changedKeysKey(place))); !keys.done;)
    ledger.set(oldValueKey(keys.sized(), place), "");
  ledger.set(changedKeysKey(place), "");
}
