// The state during one transaction. Nothing reaches the host before the end, and each change can be undone.
import { allocate } from "@quorate/counters";
import { type Address, type Hex, keccak, toHex, WORD_MAX } from "./bytes.ts";
import { Code, NO_CODE } from "./code.ts";
import type { Account, Changes, Log, WorldState } from "./host.ts";
import type { Meter } from "./meter.ts";

const READ_STEPS = 8;
/** The number of bytes of contract code that one step pays for when the code is read and analysed, or when it is hashed. */
export const CODE_BYTES_PER_STEP = 16;

/**
 * Returns the `Map` key for a storage slot. The key must not consist only of digits: V8 can hash such a string by its
 * numeric value, so a contract could put all its slots into one bucket.
 */
const nameOf = (key: bigint): Hex => `0x${key.toString(16)}`;

export interface Slot {
  readonly key: bigint;
  readonly original: bigint;
  value: bigint;
  isWarm: boolean;
}

/**
 * The working copy of an account that the running transaction has accessed. Change it only with `Journal.set`, so that the change
 * can be undone.
 */
export class OpenAccount {
  readonly address: Address;
  readonly original: Account | undefined;
  nonce: bigint;
  balance: bigint;
  codeHash: Hex | undefined;
  code: Code | undefined = undefined;
  isWarm = false;
  /** Whether the transaction has touched the account. A touched account is removed if it is empty (EIP-161). */
  isTouched = false;
  isCreated = false;
  isDestroyed = false;
  slots: Map<string, Slot> | undefined = undefined;
  transient: Map<string, { value: bigint }> | undefined = undefined;
  #word: bigint | undefined;

  constructor(address: Address, original: Account | undefined) {
    this.address = address;
    this.original = original;
    this.nonce = original?.nonce ?? 0n;
    this.balance = original?.balance ?? 0n;
    this.codeHash = original?.codeHash;
  }

  /** The address as a 256-bit word for the EVM stack. */
  get word(): bigint {
    return (this.#word ??= BigInt(this.address));
  }

  get isEmpty(): boolean {
    return this.nonce === 0n && this.balance === 0n && this.codeHash === undefined;
  }
}

export class Journal {
  readonly logs: Log[] = [];
  readonly gas: { refund: number } = { refund: 0 };
  readonly #state: WorldState;
  readonly #meter: Meter;
  readonly #accounts = new Map<Address, OpenAccount>();
  readonly #undo: (() => void)[] = [];

  constructor(state: WorldState, meter: Meter) {
    this.#state = state;
    this.#meter = meter;
  }

  get savepoint(): number {
    return this.#undo.length;
  }

  rollback(savepoint: number): void {
    while (this.#undo.length > savepoint) this.#undo.pop()!();
  }

  set<T, Field extends keyof T>(target: T, field: Field, value: T[Field]): void {
    const before = target[field];
    if (before === value) return;
    target[field] = value;
    this.#undo.push(() => {
      target[field] = before;
    });
  }

  account(address: Address): OpenAccount {
    let account = this.#accounts.get(address);
    if (account === undefined) {
      this.#meter.add(READ_STEPS);
      this.#accounts.set(address, (account = new OpenAccount(address, this.#state.account(address))));
    }
    return account;
  }

  code(account: OpenAccount): Code {
    if (account.codeHash === undefined) return NO_CODE;
    if (account.code === undefined) {
      account.code = this.#state.code(account.codeHash);
      this.#meter.add(account.code.bytes.length / CODE_BYTES_PER_STEP);
      // The account keeps the code in memory, even if the cache of the host drops it.
      allocate(account.code.tableBytes);
    }
    return account.code;
  }

  setCode(account: OpenAccount, bytes: Uint8Array): void {
    this.#meter.add(bytes.length / CODE_BYTES_PER_STEP);
    this.set(account, "codeHash", bytes.length === 0 ? undefined : toHex(keccak(bytes)));
    this.set(account, "code", new Code(bytes.slice()));
    allocate(account.code!.tableBytes);
  }

  slot(account: OpenAccount, key: bigint): Slot {
    const name = nameOf(key);
    let slot = (account.slots ??= new Map()).get(name);
    if (slot === undefined) {
      this.#meter.add(READ_STEPS);
      const original = this.#state.slot(account.address, key);
      account.slots.set(name, (slot = { key, original, value: original, isWarm: false }));
    }
    return slot;
  }

  transientSlot(account: OpenAccount, key: bigint): { value: bigint } {
    const name = nameOf(key);
    let slot = (account.transient ??= new Map()).get(name);
    if (slot === undefined) account.transient.set(name, (slot = { value: 0n }));
    return slot;
  }

  /** Whether a contract may not be created at this account. */
  isOccupied(account: OpenAccount): boolean {
    return account.nonce > 0n || account.codeHash !== undefined || this.#state.hasStorage?.(account.address) === true;
  }

  /**
   * Adds `amount` to the balance, modulo 2²⁵⁶, and marks the account as touched (EIP-161). The sum can overflow only in a
   * simulated transaction whose caller has overridden balances. Without the modulo, a contract could then load a balance of more
   * than 256 bits onto the EVM stack.
   */
  addBalance(account: OpenAccount, amount: bigint): void {
    this.set(account, "balance", (account.balance + amount) & WORD_MAX);
    this.set(account, "isTouched", true);
  }

  transfer(from: OpenAccount, to: OpenAccount, amount: bigint): void {
    if (amount > 0n) this.addBalance(from, -amount);
    this.addBalance(to, amount);
  }

  addRefund(gas: number): void {
    this.set(this.gas, "refund", this.gas.refund + gas);
  }

  log(log: Log): void {
    this.logs.push(log);
    this.#undo.push(() => this.logs.pop());
  }

  changes(): Changes {
    const accounts: [Address, Account | undefined][] = [];
    const slots: [Address, bigint, bigint][] = [];
    const codes: [Hex, Code][] = [];
    for (const account of this.#accounts.values()) {
      const { address, original, nonce, balance, codeHash } = account;
      if (account.isDestroyed || account.isEmpty) {
        if (original !== undefined && (account.isDestroyed || account.isTouched)) accounts.push([address, undefined]);
        continue;
      }
      const hasNewCode = codeHash !== original?.codeHash;
      if (hasNewCode || nonce !== original?.nonce || balance !== original.balance)
        accounts.push([address, { nonce, balance, codeHash }]);
      if (hasNewCode && codeHash !== undefined) codes.push([codeHash, account.code!]);
      for (const { key, value, original } of account.slots?.values() ?? [])
        if (value !== original) slots.push([address, key, value]);
    }
    return { accounts, slots, codes };
  }
}
