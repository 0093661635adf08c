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

/** The error of a call that reverts has the field `data`. */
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

/** The transaction has run, so its gas is paid. */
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
  /** In wei. It bounds the loss if a replica reports a false price. */
  readonly gasPriceMax: bigint;
}

export interface Sender {
  /** Of the next transaction. */
  readonly nonce: bigint;
  /** Rejects if the transaction fails. Several transactions may be under way. */
  send(to: Address | undefined, data: Uint8Array, gas: number): Promise<void>;
}

/** Reads the nonce and the price. Open another sender after an error, because a nonce may be unused. */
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
