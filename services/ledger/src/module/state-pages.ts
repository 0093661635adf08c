// quorate_getState: all accounts and slots after a block, in pages. Later blocks do not change the pages.
import { type Address, type Hex, toHex } from "@quorate/evm";
import type { ByteString } from "@quorate/machine";
import type { Accounts } from "./accounts.ts";
import { watchWork } from "./block-list.ts";
import { hexOf, numberOf, packHex, packWord, quantity } from "./encoding.ts";
import { errors } from "./errors.ts";
import { AFTER_PLACES, addressIn, type Ledger, oldValueKey, PLACE_BYTES, slotsKey } from "./ledger.ts";
import { dataParameter, isAbsent } from "./parameters.ts";

const PAGE_STEPS = 300_000;
const KEY_STEPS = 30;
const ACCOUNTS = "a";
/** The form of a valid cursor. A cursor is the last key of a page: the key of an account or of a slot. */
const CURSOR = /^(a.{20}|s.{21,53})$/s;

/**
 * One account in a page of the state. If the account's storage continues on the next page, the entry there has only `address` and
 * `storage`.
 */
export interface StateEntry {
  readonly address: Address;
  readonly nonce?: Hex;
  readonly balance?: Hex;
  readonly code?: Hex;
  readonly storage: Record<Hex, Hex>;
}

export interface StatePage {
  readonly accounts: readonly StateEntry[];
  /** The cursor of the next page, or null if this is the last page. */
  readonly next: Hex | null;
}

/**
 * Returns the next key of an account or a storage slot after `after`, among the keys with the prefix. It includes keys that had a
 * value only in earlier blocks. It relies on the fact that no such key is a prefix of another.
 */
function nextKey(ledger: Ledger, prefix: ByteString, after: ByteString): ByteString | undefined {
  ledger.charge(KEY_STEPS);
  const from = after === prefix ? prefix : after + AFTER_PLACES;
  const to = prefix + "\xff".repeat(34);
  const first = (start: ByteString, end: ByteString) =>
    ledger.records.range({ from: start, to: end, limit: 1 })[0]?.[0];
  const changed = first(oldValueKey(from, ""), oldValueKey(to, ""))?.slice(1, -PLACE_BYTES);
  const keys = [first(from, to), changed, firstFrom(ledger.definition.initialKeys, from)];
  return keys.filter((key) => key?.startsWith(prefix)).sort()[0];
}

function firstFrom(sorted: readonly ByteString[], from: ByteString): ByteString | undefined {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (sorted[middle]! < from) low = middle + 1;
    else high = middle;
  }
  return sorted[low];
}

/**
 * Returns the key after `key` in the order in which `quorate_getState` lists the state: each account, followed by its storage
 * slots.
 */
function following(ledger: Ledger, key: ByteString): ByteString | undefined {
  if (key === ACCOUNTS) return nextKey(ledger, ACCOUNTS, key);
  const slots = slotsKey(addressIn(key));
  return nextKey(ledger, slots, key.startsWith(slots) ? key : slots) ?? nextKey(ledger, ACCOUNTS, `a${slots.slice(1)}`);
}

export function statePage(ledger: Ledger, state: Accounts, cursor: unknown): StatePage {
  const start = isAbsent(cursor) ? ACCOUNTS : packHex(dataParameter(cursor, "the cursor"));
  if (!isAbsent(cursor) && !CURSOR.test(start)) throw errors.invalidArgument("the cursor must be next of a page");
  const isEnough = watchWork(ledger, PAGE_STEPS);
  const accounts: StateEntry[] = [];
  for (let key = following(ledger, start); key !== undefined; key = following(ledger, key)) {
    const address = addressIn(key);
    if (key.startsWith(ACCOUNTS)) accounts.push(...entriesOf(ledger, state, address));
    else {
      const slot = numberOf(key.slice(slotsKey(address).length + 1));
      // An import can give storage to an empty account. A transaction then removes the account, but not these records.
      const exists = accounts.at(-1)?.address === address || state.account(address) !== undefined;
      const value = exists ? state.slot(address, slot) : 0n;
      if (value !== 0n && accounts.at(-1)?.address !== address) accounts.push({ address, storage: {} });
      if (value !== 0n) accounts.at(-1)!.storage[hexOf(packWord(slot))] = hexOf(packWord(value));
    }
    if (isEnough()) return { accounts, next: hexOf(key) };
  }
  return { accounts, next: null };
}

/**
 * Returns a list with the entry of an account, without its storage. The list is empty if the account does not exist in this
 * state.
 */
function entriesOf(ledger: Ledger, state: Accounts, address: Address): readonly StateEntry[] {
  const account = state.account(address);
  if (account === undefined) return [];
  const code = account.codeHash === undefined ? "0x" : toHex(state.code(account.codeHash).bytes);
  ledger.charge(0, code.length);
  return [{ address, nonce: quantity(account.nonce), balance: quantity(account.balance), code, storage: {} }];
}
