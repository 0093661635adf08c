// Accounts, storage and code in records: now, and after each block of the last minutes.
import type { Account, Address, Changes, Code, Hex, WorldState } from "@quorate/evm";
import { ByteMap, type ByteString, byteString, sized, Unpacker } from "@quorate/machine";
import { readBlock, readHead } from "./blocks.ts";
import { hexOf, numberOf, packHex, packNumber } from "./encoding.ts";
import { errors } from "./errors.ts";
import { accountKey, codeKey, type Ledger, RECENT_HASHES, recentHashKey, slotKey, undoKey } from "./ledger.ts";

const UNDO_PAGE = 1024;
/** Changes that one read of an old state may undo. */
const UNDO_MAX = 200_000;

export function packAccount(account: Account | undefined): ByteString {
  if (account === undefined) return "";
  return sized(packNumber(account.nonce)) + sized(packNumber(account.balance)) + packHex(account.codeHash ?? "0x");
}

export class Accounts implements WorldState {
  readonly #ledger: Ledger;
  /** Old values, which replace those of the records. */
  readonly #old: ByteMap<ByteString> | undefined;

  constructor(ledger: Ledger, old?: ByteMap<ByteString>) {
    this.#ledger = ledger;
    this.#old = old;
  }

  /** The state after a block. The undo records of all later blocks must exist. */
  static after(ledger: Ledger, block: number): Accounts {
    const old = new ByteMap<ByteString>();
    let count = 0;
    for (let from = undoKey(block + 1, 0); ; ) {
      const page = ledger.records.range({ from, to: "v", limit: UNDO_PAGE });
      for (const [key, record] of page) {
        for (const changes = new Unpacker(record); !changes.done; count++) {
          const [changed, value] = [changes.sized(), changes.sized()];
          ledger.charge(1);
          if (!old.has(changed)) old.set(changed, value);
        }
        if (count > UNDO_MAX) throw errors.tooManyChanges(UNDO_MAX);
        from = `${key}\0`;
      }
      if (page.length < UNDO_PAGE) return new Accounts(ledger, old);
    }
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
    return this.#ledger.definition.codes.get(hash, this.#ledger.get(codeKey(hash)));
  }

  slot(address: Address, key: bigint): bigint {
    return numberOf(this.#get(slotKey(address, key)));
  }

  blockHash(number: number): bigint {
    const head = this.#old && readHead(this.#ledger);
    if (head === undefined || number > head.number - RECENT_HASHES) return numberOf(this.#get(recentHashKey(number)));
    // A later block has replaced this recent hash.
    if (number < head.firstBlock) throw errors.historyPruned(head.firstBlock);
    return numberOf(readBlock(this.#ledger, number)!.hash);
  }

  #get(key: ByteString): ByteString {
    return this.#old?.get(key) ?? this.#ledger.get(key);
  }
}

/** Returns the keys with their old values, and with their new values. */
export function applyChanges(
  ledger: Ledger,
  changes: Changes,
): { readonly undo: ByteString; readonly redo: ByteString } {
  let [undo, redo] = ["", ""];
  const write = (key: ByteString, value: ByteString): void => {
    undo += sized(key) + sized(ledger.get(key));
    redo += sized(key) + sized(value);
    ledger.set(key, value);
  };
  for (const [address, account] of changes.accounts) write(accountKey(address), packAccount(account));
  for (const [address, slot, value] of changes.slots) write(slotKey(address, slot), packNumber(value));
  for (const [hash, code] of changes.codes) ledger.set(codeKey(hash), byteString(code.bytes));
  return { undo, redo };
}
