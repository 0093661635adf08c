// What the bridge needs of a ledger: JSON-RPC, calls and transactions.
import {
  type AbiValue,
  type Address,
  decodeAbi,
  encodeCall,
  fromHex,
  type Hex,
  type Signer,
  toHex,
} from "@quorate/evm";

export interface Receipt {
  readonly transactionHash: Hex;
  readonly failure?: string;
  readonly revertReason?: Hex;
}

/** A JSON-RPC connection to a ledger. If a call reverts, its error has the revert data in the field `data`. */
export interface Chain {
  request<Result>(method: string, ...parameters: readonly unknown[]): Promise<Result>;
  /** Sends a signed transaction, and waits for its receipt. */
  run(raw: Hex): Promise<Receipt>;
}

export class BridgeError extends Error {
  override readonly name: string = "BridgeError";
  readonly code: "failed" = "failed";
  readonly data: Hex | undefined;

  constructor(message: string, data?: Hex) {
    super(message);
    this.data = data;
  }
}

/** The error for a transaction that has run and failed. Its sender has still paid for the gas. */
export class FailedTransaction extends BridgeError {}

export const revertOf = (error: unknown): Hex | undefined => (error as { readonly data?: Hex } | undefined)?.data;

export const quantity = (value: bigint | number): Hex => `0x${value.toString(16)}`;

export async function view<Value>(
  chain: Chain,
  to: Address,
  signature: string,
  returns: string,
  ...values: readonly AbiValue[]
): Promise<Value> {
  const output = await chain.request<Hex>("eth_call", { to, data: toHex(encodeCall(signature, values)) }, "latest");
  if (output === "0x") throw new BridgeError(`there is no contract at ${to}`);
  return decodeAbi<Value>(returns, fromHex(output));
}

export interface Payer {
  readonly signer: Signer;
  /** The highest gas price to pay, in wei. It bounds the loss if a replica reports a false price. */
  readonly gasPriceMax: bigint;
}

export interface Sender {
  /** The nonce of the next transaction. */
  readonly nonce: bigint;
  /** Sends a transaction and waits for its receipt. Rejects if the transaction fails. Several transactions may be in progress. */
  send(to: Address | undefined, data: Uint8Array, gas: number): Promise<void>;
}

/**
 * Reads the payer's nonce and the gas price, and creates a `Sender` that numbers its transactions from that nonce. After an
 * error, open a new sender: the failed transaction may not have used its nonce, and the gap would block all later transactions.
 */
export async function openSender(chain: Chain, chainId: number, { gasPriceMax, signer }: Payer): Promise<Sender> {
  const number = async (method: string, ...parameters: unknown[]) =>
    BigInt(await chain.request<Hex>(method, ...parameters));
  let [nonce, price] = await Promise.all([
    number("eth_getTransactionCount", signer.address, "latest"),
    number("eth_gasPrice"),
  ]);
  if (price > gasPriceMax)
    throw new BridgeError(`gas costs ${price} wei on chain ${chainId}, more than ${gasPriceMax}; raise --max-gwei`);
  return {
    get nonce() {
      return nonce;
    },
    async send(to, data, gas) {
      const fees = { maxFeePerGas: price, maxPriorityFeePerGas: price, gas };
      const raw = signer.signTransaction({ ...fees, chainId: BigInt(chainId), nonce: nonce++, to, value: 0n, data });
      const { failure, revertReason } = await chain.run(raw);
      if (failure !== undefined) throw new FailedTransaction(`the transaction has failed: ${failure}`, revertReason);
    },
  };
}
