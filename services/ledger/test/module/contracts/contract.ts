// Contracts on a machine with stake.
import { type AbiValue, type Address, decodeAbi, encodeAbi, encodeCall, fromHex, type Hex, toHex } from "@quorate/evm";
import { artifactOf } from "../../../contracts/compile.ts";
import { type Artifact, errorIn } from "../../../src/artifacts.ts";
import { recipientFailureIn } from "../../../src/bridge/gateway.ts";
import type { StakeDriver } from "../stake/driver.ts";

const ABI = ["Gateway", "LightClient", "TokenVault", "BridgedToken", "MedianOracle"].flatMap(
  (name) => artifactOf(name).abi,
);

export class Contract {
  readonly address: Address;
  readonly #driver: StakeDriver;
  /** The transaction hash of the last `call`. */
  hash: Hex = "0x";

  constructor(driver: StakeDriver, address: Address) {
    this.#driver = driver;
    this.address = address;
  }

  static deploy(driver: StakeDriver, { bytecode }: { bytecode: Hex }, types: string, ...values: AbiValue[]): Contract {
    const receipt = transact(driver, { data: bytecode + toHex(encodeAbi(types, values)).slice(2) });
    if (receipt.failure !== undefined) throw new Error(resultOf(receipt));
    return new Contract(driver, receipt.contractAddress);
  }

  /**
   * Calls a function of the contract in a transaction from the account that owns the ledger. Returns `ok`, or the name of the
   * error with which the contract reverted.
   */
  call(signature: string, values: readonly AbiValue[] = [], value = 0): string {
    const receipt = transact(this.#driver, { to: this.address, data: toHex(encodeCall(signature, values)), value });
    this.hash = receipt.transactionHash;
    return resultOf(receipt);
  }

  view<Value = bigint>(signature: string, returns = "uint256", ...values: readonly AbiValue[]): Value {
    const output = this.#driver.rpc("eth_call", { to: this.address, data: toHex(encodeCall(signature, values)) });
    return decodeAbi<Value>(returns, fromHex(output));
  }
}

function transact(driver: StakeDriver, fields: object) {
  return driver.transact(driver.owner, { ...fields, gas: 10_000_000 });
}

function resultOf({ failure, revertReason }: { failure?: string; revertReason?: Hex }): string {
  if (failure === undefined) return "ok";
  const error = errorIn(ABI as Artifact["abi"], revertReason);
  // The ends of a token's bridge are named by their own errors.
  const cause =
    error?.name === "RecipientFailed"
      ? errorIn(ABI as Artifact["abi"], recipientFailureIn(revertReason!)?.[1])
      : undefined;
  return (cause?.name.startsWith("ERC7786") === false ? cause : error)?.name ?? `${failure} ${revertReason}`;
}
