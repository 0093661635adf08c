// A world state in maps, with Ethereum's state root.
import { RLP } from "@ethereumjs/rlp";
import {
  type Account,
  type Address,
  type Changes,
  Code,
  fromBigInt,
  fromHex,
  type Hex,
  keccak,
  toBigInt,
  toHex,
  trieRoot,
  type WorldState,
} from "../src/index.ts";

export class MemoryState implements WorldState {
  readonly accounts = new Map<Address, Account>();
  /** The storage of each account, as a map from the key of a storage slot, in hexadecimal digits, to its value. */
  readonly storage = new Map<Address, Map<string, bigint>>();
  readonly #codes = new Map<Hex, Code>();

  put(address: Address, { nonce = 0n, balance = 0n, code = new Uint8Array() as Uint8Array }): void {
    const codeHash = code.length === 0 ? undefined : toHex(keccak(code));
    if (codeHash !== undefined) this.#codes.set(codeHash, new Code(code));
    this.accounts.set(address, { nonce, balance, codeHash });
  }

  putSlot(address: Address, key: bigint, value: bigint): void {
    const slots = this.storage.get(address) ?? new Map<string, bigint>();
    this.storage.set(address, slots);
    if (value === 0n) slots.delete(key.toString(16));
    else slots.set(key.toString(16), value);
  }

  account(address: Address): Account | undefined {
    return this.accounts.get(address);
  }

  code(hash: Hex): Code {
    return this.#codes.get(hash)!;
  }

  slot(address: Address, key: bigint): bigint {
    return this.storage.get(address)?.get(key.toString(16)) ?? 0n;
  }

  /** Returns the Keccak hash of the decimal block number, which is the convention of Ethereum's official tests. */
  blockHash(number: number): bigint {
    return toBigInt(keccak(Buffer.from(String(number))));
  }

  hasStorage(address: Address): boolean {
    return (this.storage.get(address)?.size ?? 0) > 0;
  }

  apply({ accounts, slots, codes }: Changes): void {
    for (const [hash, code] of codes) this.#codes.set(hash, code);
    for (const [address, key, value] of slots) this.putSlot(address, key, value);
    for (const [address, account] of accounts) {
      if (account !== undefined) this.accounts.set(address, account);
      else for (const map of [this.accounts, this.storage]) map.delete(address);
    }
  }

  root(): Hex {
    const leaves = [...this.accounts].map(([address, { nonce, balance, codeHash }]) => {
      const slots = [...(this.storage.get(address) ?? [])].map(
        ([key, value]) => [keccak(fromBigInt(BigInt(`0x${key}`))), RLP.encode(value)] as const,
      );
      const account = [nonce, balance, trieRoot(slots), codeHash ?? keccak(new Uint8Array())];
      return [keccak(fromHex(address)), RLP.encode(account)] as const;
    });
    return toHex(trieRoot(leaves));
  }
}
