// Accounts, storage and code in records: now, and before each kept transaction.
//
// A transaction stores each value that it replaces, under the key and its own place. So the value before a place is in the first
// such record from that place on. If there is none, the value has not changed since.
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

/** Analysed code takes about 16 times its size. A command reads the record and pays the same steps, whether or not the code is here. */
const codeOf = cached((record) => new Code(bytesOf(record)), { entries: 32_768, keyBytes: 2 * 1024 * 1024 });

/** Of the record of an old value, besides the key of the value and the value. */
const OLD_VALUE_BYTES = 40;
/** A range takes longer than its steps in the kernel, because no cache has its result. */
const OLD_READ_STEPS = 8;

export function packAccount(account: Account | undefined): ByteString {
  if (account === undefined) return "";
  return sized(packNumber(account.nonce)) + sized(packNumber(account.balance)) + packHex(account.codeHash ?? "0x");
}

export class Accounts implements WorldState {
  readonly #ledger: Ledger;
  readonly #before: ByteString | undefined;

  /** The state before the transaction at a place. Its block and all later ones must be kept. Default: the present state. */
  constructor(ledger: Ledger, before?: ByteString) {
    if (ledger.definition.settings.importHash !== undefined && ledger.get(NEXT_LINK) !== "") throw errors.importing();
    this.#ledger = ledger;
    this.#before = before;
  }

  account(address: Address): Account | undefined {
    const record = this.#get(accountKey(address));
    if (record === "") return undefined;
    const fields = new Unpacker(record);
    const [nonce, balance] = [numberOf(fields.sized()), numberOf(fields.sized())];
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

/** Returns the keys with their new values, and the size of the records of the old values. */
export function applyChanges(
  ledger: Ledger,
  changes: Changes,
  place: ByteString,
): { readonly redo: ByteString; readonly oldBytes: number } {
  let [keys, redo, oldBytes] = ["", "", 0];
  const write = (key: ByteString, value: ByteString): void => {
    const [old, sizedKey] = [ledger.get(key), sized(key)];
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

/** Only a ledger with `historyBytes` can do this. */
export function removeOldValues(ledger: Ledger, place: ByteString): void {
  for (const keys = new Unpacker(ledger.get(changedKeysKey(place))); !keys.done; )
    ledger.set(oldValueKey(keys.sized(), place), "");
  ledger.set(changedKeysKey(place), "");
}
