// Runs calls without keeping their changes: eth_call, eth_estimateGas and eth_createAccessList.
import {
  type Address,
  type Block,
  type Executed,
  execute,
  fromHex,
  type Hex,
  type Invalid,
  precompileAt,
  type TracedCall,
  type Tracer,
  type Transaction,
  toHex,
  type WorldState,
} from "@quorate/evm";
import type { StoredBlock } from "./blocks.ts";
import { EXECUTION_STEPS_MAX } from "./commands.ts";
import { packHex, quantity } from "./encoding.ts";
import { errors } from "./errors.ts";
import { blockAfter } from "./header.ts";
import { headerJson } from "./json.ts";
import type { Ledger } from "./ledger.ts";
import { Output } from "./output.ts";
import { Overlay, overrideBlock } from "./overlay.ts";
import {
  addressParameter,
  boundedParameter,
  dataParameter,
  fieldsParameter,
  listParameter,
  objectParameter,
  quantityParameter,
} from "./parameters.ts";
import { isNewest, type Reader } from "./reader.ts";
import { errorOf, executeOptions, succeeded } from "./send.ts";
import { gethWords } from "./traces/failures.ts";
import { Prestate } from "./traces/prestate.ts";

const NO_SENDER = `0x${"0".repeat(40)}`;
const ITEMS_MAX = 8192;
const RUN_STEPS = 50;
const HEADER_STEPS = 100;
/** The relative error of a gas estimate: the estimate is at most this fraction above the least gas that suffices. */
const ESTIMATE_ERROR = 0.015;
// biome-ignore format: a table
const CALL_FIELDS = [
  "type", "chainId", "nonce", "from", "to", "value", "input", "data", "gas", "gasPrice", "maxFeePerGas",
  "maxPriorityFeePerGas", "accessList", "authorizationList",
] as const;

type CallFields = Readonly<Partial<Record<(typeof CALL_FIELDS)[number], unknown>>>;

/** The context in which a simulated contract call runs: the state of the accounts, and the ledger block that the call sees. */
export interface Scene {
  readonly state: WorldState;
  readonly block: Block;
}

/**
 * Returns the EVM's block environment (number, timestamp and so on) for a finished ledger block, as the transactions of that
 * block saw it.
 */
export function blockOf(ledger: Ledger, stored: StoredBlock): Block {
  ledger.charge(HEADER_STEPS);
  const parent = { ...stored, number: stored.number - 1, hash: packHex(headerJson(stored)["parentHash"]!) };
  return blockAfter(parent, 0, ledger.definition.settings);
}

/**
 * Returns the state and the ledger block in which a simulated call runs, with the request's overrides applied. A call on the
 * newest state runs in the next block, at the current time. An idle ledger makes no blocks, so with the timestamp of its last
 * block, a timelock in a contract would never appear to expire.
 */
export function sceneAt(reader: Reader, block: unknown, stateOverrides: unknown, blockOverrides?: unknown): Scene {
  const { head, ledger } = reader;
  const state = new Overlay(ledger, reader.accounts(block), reader.number(block)).override(stateOverrides);
  const plain = isNewest(block)
    ? blockAfter(head, ledger.context.now, ledger.definition.settings)
    : blockOf(ledger, reader.block(block));
  return { state, block: overrideBlock(plain, blockOverrides) };
}

export class Simulation {
  readonly from: Address;
  /** The simulated transaction, with the highest gas limit that the call may have. */
  readonly transaction: Transaction;
  readonly #ledger: Ledger;
  readonly #scene: Scene;
  #steps = 0;

  constructor(ledger: Ledger, scene: Scene, request: unknown, gasLeft: bigint = scene.block.gasLimit) {
    const fields = fieldsParameter(request, "the call", CALL_FIELDS);
    this.#ledger = ledger;
    this.#scene = scene;
    this.from = addressParameter(fields.from ?? NO_SENDER, "from");
    const { nonce = 0n, balance = 0n } = scene.state.account(this.from) ?? {};
    const given = transactionOf(fields, nonce, Math.min(ledger.definition.settings.transactionGasMax, Number(gasLeft)));
    // If the call has a price, the balance also limits its gas.
    const price = given.maxFeePerGas;
    const left = balance - given.value;
    const gas = price === 0n || left < 21_000n * price ? given.gas : Math.min(given.gas, Number(left / price));
    this.transaction = { ...given, gas };
  }

  /**
   * Runs the simulated transaction, with the fields in `replaced` overriding its own, and returns the result. Throws if the
   * transaction is invalid.
   */
  run(replaced: Partial<Transaction>, state: WorldState = this.#scene.state, tracer?: Tracer): Executed {
    const result = this.#attempt(replaced, state, tracer);
    if (result.kind === "invalid") throw errorOf(result);
    return result;
  }

  call(): Hex {
    const { output } = succeeded(this.run({}));
    this.#ledger.charge(0, output.length);
    return toHex(output);
  }

  /**
   * Searches for the lowest gas limit with which the transaction succeeds. That can be more than the gas that it uses, because
   * refunds are paid only at the end, and because a contract can pass only 63/64 of its gas to a call.
   */
  estimateGas(): number {
    let high = this.transaction.gas;
    const first = this.run({});
    if (first.status === "out-of-gas") throw errors.estimateFailed(high);
    let low = succeeded(first).gasUsed - 1;
    const guesses = [low + 1, Math.ceil(1.04 * low) + 2300, Math.ceil(1.3 * low) + 2300];
    while (high - low > ESTIMATE_ERROR * high && this.#steps + first.steps <= 2 * EXECUTION_STEPS_MAX) {
      const guess = guesses.find((gas) => gas > low && gas < high);
      const gas = guess ?? Math.min(Math.floor((low + high) / 2), 2 * low);
      const result = this.#attempt({ gas }, this.#scene.state);
      if (result.kind === "executed" && result.status === "success") high = gas;
      else low = gas;
    }
    return high;
  }

  /**
   * Computes the access list of the call. An access list changes the gas costs, and so may change the path of the call. Therefore
   * the call is repeated until its list no longer grows.
   */
  accessList(): object {
    const sizeOf = (list: Transaction["accessList"]) => list.reduce((sum, { slots }) => sum + 1 + slots.length, 0);
    const { block, state } = this.#scene;
    for (let used = this.transaction.accessList, size = -1; ;) {
      const prestate = new Prestate(state, new Output(this.#ledger));
      const warm = new Set([this.from, this.transaction.to, block.coinbase]);
      const enter = ({ type, to }: TracedCall): void => void (type.startsWith("CREATE") && warm.add(to));
      const { gasUsed, status } = this.run({ accessList: used }, prestate, { enter });
      const accessList = [...prestate.read]
        .map(([address, { storage }]) => ({ address, storageKeys: Object.keys(storage) }))
        .filter(
          ({ address, storageKeys }) => storageKeys.length > 0 || !(warm.has(address) || precompileAt(address, false)),
        );
      used = accessList.map(({ address, storageKeys }) => ({ address, slots: storageKeys.map(BigInt) }));
      if (sizeOf(used) <= size)
        return { accessList, gasUsed: quantity(gasUsed), error: status === "success" ? undefined : gethWords(status) };
      size = sizeOf(used);
    }
  }

  #attempt(replaced: Partial<Transaction>, state: WorldState, tracer?: Tracer): Executed | Invalid {
    const transaction = { ...this.transaction, ...replaced };
    this.#ledger.charge(RUN_STEPS, transaction.data.length);
    // As in geth, a call without a price has no base fee.
    const block = transaction.maxFeePerGas === 0n ? { ...this.#scene.block, baseFee: 0n } : this.#scene.block;
    const options = { ...executeOptions(this.#ledger), isSimulation: true, tracer };
    const result = execute(transaction, this.from, block, state, options);
    if (result.kind === "executed") this.#steps += result.steps;
    return result;
  }
}

function transactionOf(fields: CallFields, nextNonce: bigint, gasMax: number): Transaction {
  const number = (name: keyof CallFields, otherwise = 0n): bigint =>
    fields[name] === undefined ? otherwise : quantityParameter(fields[name], name);
  const items = (name: keyof CallFields) =>
    listParameter(fields[name] ?? [], name, ITEMS_MAX).map((item) => objectParameter(item, name));
  if (![0n, 1n, 2n, 4n].includes(number("type"))) throw errors.unsupportedType();
  const input = dataParameter(fields.input ?? fields.data ?? "0x", "data");
  if (input !== dataParameter(fields.data ?? input, "data")) throw errors.invalidArgument("input and data differ");
  if (fields.gasPrice !== undefined && (fields.maxFeePerGas ?? fields.maxPriorityFeePerGas) !== undefined)
    throw errors.invalidArgument("give either gasPrice, or maxFeePerGas and maxPriorityFeePerGas");
  const maxPriorityFeePerGas = number("maxPriorityFeePerGas", number("gasPrice"));
  return {
    chainId: fields.chainId === undefined ? undefined : number("chainId"),
    nonce: fields.nonce === undefined ? nextNonce : boundedParameter(fields.nonce, "nonce", 2n ** 64n - 1n),
    maxPriorityFeePerGas,
    maxFeePerGas: number("maxFeePerGas", maxPriorityFeePerGas),
    gas: Math.min(Number(number("gas")) || gasMax, gasMax),
    to: fields.to === undefined ? undefined : addressParameter(fields.to, "to"),
    value: number("value"),
    data: fromHex(input),
    accessList: items("accessList").map(({ address, storageKeys }) => ({
      address: addressParameter(address, "accessList.address"),
      slots: listParameter(storageKeys ?? [], "storageKeys", ITEMS_MAX).map((key) =>
        quantityParameter(key, "storageKeys"),
      ),
    })),
    authorizations: items("authorizationList").map((item) => {
      const part = (name: string): bigint => quantityParameter(item[name] ?? 0, `authorizationList.${name}`);
      const address = addressParameter(item["address"], "authorizationList.address");
      return {
        chainId: part("chainId"),
        address,
        nonce: part("nonce"),
        parity: Number(part("yParity")),
        r: part("r"),
        s: part("s"),
      };
    }),
  };
}
