// Runs calls without keeping their changes: eth_call and eth_estimateGas.
import {
  type Address,
  type Block,
  type Executed,
  execute,
  fromHex,
  type Hex,
  type Invalid,
  TRANSACTION_GAS_MAX,
  type Transaction,
  toHex,
} from "@quorate/evm";
import type { Accounts } from "./accounts.ts";
import { EXECUTION_STEPS_MAX } from "./commands.ts";
import { errors } from "./errors.ts";
import type { Ledger } from "./ledger.ts";
import {
  addressParameter,
  dataParameter,
  isAbsent,
  listParameter,
  objectParameter,
  quantityParameter,
} from "./parameters.ts";
import { executeOptions, succeeded } from "./send.ts";

const NO_SENDER = `0x${"0".repeat(40)}`;
const ITEMS_MAX = 8192;
const RUN_STEPS = 50;
/** The estimate is at most this share above the least gas that suffices. */
const ESTIMATE_ERROR = 0.015;

/** The state and the block in which a call runs. */
export interface Scene {
  readonly accounts: Accounts;
  readonly block: Block;
}

export class Simulation {
  readonly #ledger: Ledger;
  readonly #scene: Scene;
  readonly #from: Address;
  readonly #transaction: Transaction;
  #steps = 0;

  constructor(ledger: Ledger, scene: Scene, request: unknown) {
    const fields = objectParameter(request, "the call");
    this.#ledger = ledger;
    this.#scene = scene;
    this.#from = addressParameter(fields["from"] ?? NO_SENDER, "from");
    this.#transaction = transactionOf(fields);
  }

  call(): Hex {
    const { output } = succeeded(this.#run(this.#gasMax()));
    this.#ledger.charge(0, output.length);
    return toHex(output);
  }

  /** A transaction can need more gas than it uses, because of refunds and because each caller keeps a 64th. */
  estimateGas(): number {
    let high = this.#gasMax();
    const first = this.#run(high);
    if (first.kind === "executed" && first.status === "out-of-gas") throw errors.estimateFailed(high);
    let low = succeeded(first).gasUsed - 1;
    const guesses = [low + 1, Math.ceil(1.04 * low) + 2300, Math.ceil(1.3 * low) + 2300];
    const runSteps = this.#steps;
    while (high - low > ESTIMATE_ERROR * high && this.#steps + runSteps <= 2 * EXECUTION_STEPS_MAX) {
      const guess = guesses.find((gas) => gas > low && gas < high);
      const gas = guess ?? Math.min(Math.floor((low + high) / 2), 2 * low);
      const result = this.#run(gas);
      if (result.kind === "executed" && result.status === "success") high = gas;
      else low = gas;
    }
    return high;
  }

  /** If the call has a price, the balance also limits its gas. */
  #gasMax(): number {
    const { gas, maxFeePerGas, value } = this.#transaction;
    const left = (this.#scene.accounts.account(this.#from)?.balance ?? 0n) - value;
    return maxFeePerGas === 0n || left < 21_000n * maxFeePerGas ? gas : Math.min(gas, Number(left / maxFeePerGas));
  }

  #run(gas: number): Executed | Invalid {
    const { accounts, block } = this.#scene;
    this.#ledger.charge(RUN_STEPS, this.#transaction.data.length);
    const options = { ...executeOptions(this.#ledger), isSimulation: true };
    const result = execute({ ...this.#transaction, gas }, this.#from, block, accounts, options);
    if (result.kind === "executed") this.#steps += result.steps;
    return result;
  }
}

function transactionOf(fields: Readonly<Record<string, unknown>>): Transaction {
  const number = (name: string, otherwise = 0n): bigint =>
    isAbsent(fields[name]) ? otherwise : quantityParameter(fields[name], name);
  const items = (name: string) =>
    listParameter(fields[name] ?? [], name, ITEMS_MAX).map((item) => objectParameter(item, name));
  const maxPriorityFeePerGas = number("maxPriorityFeePerGas", number("gasPrice"));
  return {
    chainId: undefined,
    nonce: 0n,
    maxPriorityFeePerGas,
    maxFeePerGas: number("maxFeePerGas", maxPriorityFeePerGas),
    gas: Math.min(Number(number("gas")) || TRANSACTION_GAS_MAX, TRANSACTION_GAS_MAX),
    to: isAbsent(fields["to"]) ? undefined : addressParameter(fields["to"], "to"),
    value: number("value"),
    data: fromHex(dataParameter(fields["input"] ?? fields["data"] ?? "0x", "data")),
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
