// A state for simulations: overrides and the changes of earlier calls, above the state after a block. It writes no record.
import {
  type Account,
  type Address,
  type Block,
  type Changes,
  Code,
  fromHex,
  type Hex,
  keccak,
  precompileAt,
  toHex,
  type WorldState,
} from "@quorate/evm";
import { Accounts } from "./accounts.ts";
import { quantity } from "./encoding.ts";
import { errors } from "./errors.ts";
import { type Ledger, placeOf } from "./ledger.ts";
import {
  addressParameter,
  BLOCK_NUMBER_MAX,
  boundedParameter,
  dataParameter,
  fieldsParameter,
  objectParameter,
  quantityParameter,
} from "./parameters.ts";

const CHANGE_STEPS = 10;
const UINT64_MAX = 2n ** 64n - 1n;

/**
 * Parses state overrides in geth's format, and returns them as changes to `state`. `cleared` lists the accounts whose whole
 * storage is replaced, so that the slots that the override does not name become 0.
 */
export function readOverrides(
  ledger: Ledger,
  state: Pick<WorldState, "account">,
  given: unknown,
): Changes & { readonly cleared: readonly Address[] } {
  const accounts: [Address, Account][] = [];
  const slots: [Address, bigint, bigint][] = [];
  const codes: [Hex, Code][] = [];
  const cleared: Address[] = [];
  for (const [key, value] of Object.entries(objectParameter(given ?? {}, "the state overrides"))) {
    const address = addressParameter(key, "each key of the state overrides");
    const fields = fieldsParameter(value, "a state override", ["nonce", "balance", "code", "state", "stateDiff"]);
    let { nonce = 0n, balance = 0n, codeHash } = state.account(address) ?? {};
    if (fields.nonce !== undefined) nonce = boundedParameter(fields.nonce, "nonce", UINT64_MAX);
    if (fields.balance !== undefined) balance = quantityParameter(fields.balance, "balance");
    if (fields.code !== undefined) {
      const bytes = fromHex(dataParameter(fields.code, "code"));
      if (bytes.length > 0 && precompileAt(address, false) !== undefined)
        throw errors.invalidArgument("code for a precompile is not supported");
      codeHash = bytes.length === 0 ? undefined : toHex(keccak(bytes));
      if (codeHash !== undefined) codes.push([codeHash, new Code(bytes)]);
    }
    accounts.push([address, { nonce, balance, codeHash }]);
    if (fields.state !== undefined && fields.stateDiff !== undefined)
      throw errors.invalidArgument("give either state or stateDiff");
    if (fields.state !== undefined) cleared.push(address);
    for (const [slot, word] of Object.entries(objectParameter(fields.state ?? fields.stateDiff ?? {}, "the storage")))
      slots.push([address, quantityParameter(slot, "a slot"), quantityParameter(word, "the value of a slot")]);
  }
  ledger.charge(CHANGE_STEPS * accounts.length);
  return { accounts, slots, codes, cleared };
}

export function overrideBlock(block: Block, given: unknown): Block {
  const names = ["number", "time", "gasLimit", "feeRecipient", "prevRandao", "baseFeePerGas"] as const;
  const fields = fieldsParameter(given ?? {}, "the block overrides", names);
  const number = (name: (typeof names)[number], otherwise: bigint, most?: bigint): bigint =>
    fields[name] === undefined ? otherwise : boundedParameter(fields[name], name, most);
  return {
    ...block,
    number: Number(number("number", BigInt(block.number), BLOCK_NUMBER_MAX)),
    timestamp: number("time", block.timestamp, BLOCK_NUMBER_MAX),
    gasLimit: number("gasLimit", block.gasLimit, UINT64_MAX),
    coinbase: addressParameter(fields.feeRecipient ?? block.coinbase, "feeRecipient"),
    prevRandao: number("prevRandao", block.prevRandao),
    baseFee: number("baseFeePerGas", block.baseFee),
  };
}

export class Overlay implements WorldState {
  /** The hashes of the simulated blocks, by block number. */
  readonly hashes: Map<number, bigint> = new Map();
  readonly #ledger: Ledger;
  readonly #base: WorldState;
  readonly #lastBlock: number;
  readonly #accounts = new Map<Address, Account | undefined>();
  readonly #slots = new Map<Address, Map<Hex, bigint>>();
  readonly #cleared = new Set<Address>();
  /**
   * The contract code that was overridden or deployed in this simulation of calls, by its hash. Only the raw bytes are kept,
   * because the analysed form that the EVM runs is 16 times larger.
   */
  readonly #codes = new Map<Hex, Uint8Array>();

  /**
   * Creates a temporary state for a simulation, which keeps its changes in memory and reads all other values from `base`. `base`
   * must be the state after the ledger block `lastBlock`.
   */
  constructor(ledger: Ledger, base: WorldState, lastBlock: number) {
    this.#ledger = ledger;
    this.#base = base;
    this.#lastBlock = lastBlock;
  }

  override(given: unknown): this {
    const changes = readOverrides(this.#ledger, this, given);
    for (const address of changes.cleared) {
      this.#cleared.add(address);
      this.#slots.delete(address);
    }
    this.apply(changes);
    return this;
  }

  apply({ accounts, slots, codes }: Changes): void {
    this.#ledger.charge(CHANGE_STEPS * (accounts.length + slots.length));
    for (const [address, account] of accounts) this.#accounts.set(address, account);
    for (const [hash, { bytes }] of codes) this.#codes.set(hash, bytes);
    for (const [address, slot, value] of slots)
      this.#slots.set(address, (this.#slots.get(address) ?? new Map()).set(quantity(slot), value));
  }

  account(address: Address): Account | undefined {
    return this.#accounts.has(address) ? this.#accounts.get(address) : this.#base.account(address);
  }

  code(hash: Hex): Code {
    const bytes = this.#codes.get(hash);
    return bytes === undefined ? this.#base.code(hash) : new Code(bytes);
  }

  slot(address: Address, key: bigint): bigint {
    const value = this.#slots.get(address)?.get(quantity(key));
    return value ?? (this.#cleared.has(address) ? 0n : this.#base.slot(address, key));
  }

  blockHash(number: number): bigint {
    if (number > this.#lastBlock) return this.hashes.get(number) ?? 0n;
    // With an overridden block number, a contract can ask for older hashes than the current state has.
    return new Accounts(this.#ledger, placeOf(this.#lastBlock + 1, 0)).blockHash(number);
  }
}
