// The state that a transaction reads, and its changes, as geth's `prestateTracer` shows them.
import {
  type Account,
  type Address,
  type Changes,
  type Code,
  type Hex,
  keccak,
  toHex,
  type WorldState,
} from "@quorate/evm";
import { hexOf, packWord, quantity } from "../encoding.ts";
import type { Output } from "../output.ts";

const READ_BYTES = 140;
const NO_CODE_HASH = toHex(keccak(new Uint8Array(0)));
const NO_ACCOUNT: Account = { nonce: 0n, balance: 0n, codeHash: undefined };
const wordOf = (value: bigint): Hex => hexOf(packWord(value));
const ZERO = wordOf(0n);

export interface PrestateOptions {
  readonly diffMode: boolean;
  readonly disableCode: boolean;
  readonly disableStorage: boolean;
  readonly includeEmpty: boolean;
}

type Storage = Record<Hex, Hex>;

/**
 * A wrapper around the state of the accounts that records every value that a transaction reads. This includes the old value of
 * everything that the transaction changes, because the EVM reads each value before changing it.
 */
export class Prestate implements WorldState {
  readonly read: Map<Address, { readonly account: Account | undefined; readonly storage: Storage }> = new Map();
  readonly #state: WorldState;
  readonly #output: Output;

  constructor(state: WorldState, output: Output) {
    this.#state = state;
    this.#output = output;
  }

  account(address: Address): Account | undefined {
    this.#output.reserve(READ_BYTES);
    const account = this.#state.account(address);
    this.read.set(address, { account, storage: {} });
    return account;
  }

  code(hash: Hex): Code {
    return this.#state.code(hash);
  }

  slot(address: Address, key: bigint): bigint {
    this.#output.reserve(READ_BYTES);
    const value = this.#state.slot(address, key);
    this.read.get(address)!.storage[wordOf(key)] = wordOf(value);
    return value;
  }

  blockHash(number: number): bigint {
    return this.#state.blockHash(number);
  }

  json(changes: Changes, options: PrestateOptions): string {
    const codes = new Map(changes.codes);
    const codeOf = (hash: Hex | undefined): Hex | undefined => {
      if (options.disableCode) return undefined;
      if (hash === undefined) return "0x";
      const { bytes } = codes.get(hash) ?? this.code(hash);
      this.#output.reserve(2 * bytes.length);
      return toHex(bytes);
    };
    const shown = (storage: Storage) =>
      options.disableStorage || Object.keys(storage).length === 0 ? undefined : storage;
    const whole = ({ balance, nonce, codeHash }: Account, storage: Storage): object => ({
      ...{ balance: quantity(balance), nonce: Number(nonce) || undefined },
      ...{ code: codeHash && codeOf(codeHash), codeHash, storage: shown(storage) },
    });
    const pre: Record<Address, object> = {};
    const post: Record<Address, object> = {};
    if (!options.diffMode) {
      for (const [address, { account, storage }] of this.read)
        if (account !== undefined || options.includeEmpty) pre[address] = whole(account ?? NO_ACCOUNT, storage);
      return JSON.stringify(pre);
    }
    const accounts = new Map(changes.accounts);
    const slots = this.#changedSlots(changes);
    for (const [address, { account }] of this.read) {
      if (!accounts.has(address) && (options.disableStorage || !slots.has(address))) continue;
      const before = account ?? NO_ACCOUNT;
      const after = accounts.has(address) ? accounts.get(address) : account;
      const [oldSlots = {}, newSlots = {}] = slots.get(address) ?? [];
      if (account !== undefined) pre[address] = whole(account, oldSlots);
      if (after === undefined) continue;
      post[address] = {
        balance: after.balance === before.balance ? undefined : quantity(after.balance),
        nonce: after.nonce === before.nonce ? undefined : Number(after.nonce),
        ...(after.codeHash !== before.codeHash && {
          code: codeOf(after.codeHash),
          codeHash: after.codeHash ?? NO_CODE_HASH,
        }),
        storage: shown(newSlots),
      };
    }
    return JSON.stringify({ pre, post });
  }

  /**
   * Returns, for each account, the old and the new values of the contract storage slots that have changed. Values of zero are
   * left out.
   */
  #changedSlots({ slots }: Changes): ReadonlyMap<Address, readonly [Storage, Storage]> {
    const changed = new Map<Address, [Storage, Storage]>();
    for (const [address, slot, value] of slots) {
      this.#output.reserve(READ_BYTES);
      const [before, after] = changed.get(address) ?? [{}, {}];
      const key = wordOf(slot);
      const { storage } = this.read.get(address)!;
      if (storage[key] !== ZERO) before[key] = storage[key]!;
      if (value !== 0n) after[key] = wordOf(value);
      changed.set(address, [before, after]);
    }
    return changed;
  }
}
