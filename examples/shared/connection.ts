// Connects viem to the replicas of a ledger. It also runs in browsers.
import {
  type Abi,
  type Address,
  BaseError,
  createPublicClient,
  encodeDeployData,
  encodeFunctionData,
  fallback,
  type Hex,
  http,
  keccak256,
  type LocalAccount,
  type PublicClient,
  parseGwei,
  type TransactionReceipt,
} from "viem";

export interface Artifact {
  readonly abi: Abi;
  readonly bytecode: Hex;
}

export interface Contract {
  readonly abi: Abi;
  readonly address: Address;
}

export interface Call {
  readonly to?: Address;
  readonly data?: Hex;
  readonly value?: bigint;
}

const PRICE = parseGwei("2");
const REVERTED = 3;

export const callOf = ({ abi, address }: Contract, functionName: string, ...args: unknown[]) => {
  return { to: address, data: encodeFunctionData({ abi, functionName, args }) };
};

const isRevert = (error: unknown): boolean =>
  error instanceof BaseError && error.walk((cause) => (cause as { code?: number }).code === REVERTED) !== null;

/**
 * Calls `step` repeatedly until it returns a value other than false, and returns that value. If `step` throws because a contract
 * has reverted, the error is passed on. Other errors are retried, because a request can fail while its replica joins or leaves
 * the committee. Gives up after three minutes.
 */
export async function until<Value>(what: string, step: () => Promise<Value | false>): Promise<Value> {
  let cause: unknown;
  for (const end = Date.now() + 180_000; Date.now() < end; await new Promise((resolve) => setTimeout(resolve, 200))) {
    const value = await step().catch((error: unknown) => {
      if (isRevert(error)) throw error;
      cause = error;
      return false as const;
    });
    if (value !== false) return value;
  }
  throw new Error(`still waiting for ${what}`, { cause });
}

export class Connection {
  readonly urls: readonly string[];
  readonly chainId: number;
  readonly client: PublicClient;

  /** Creates a connection that sends each request to the first replica in `urls` that answers. */
  constructor(urls: readonly string[], chainId: number) {
    this.urls = urls;
    this.chainId = chainId;
    this.client = createPublicClient({ transport: fallback(urls.map((url) => http(url))), cacheTime: 0 });
  }

  /** Returns a connection to the same ledger that tries the given replica first. */
  through(replica: number): Connection {
    const at = replica % this.urls.length;
    return new Connection([...this.urls.slice(at), ...this.urls.slice(0, at)], this.chainId);
  }

  /** Sends a raw JSON-RPC request, with retries. Use it for the methods that viem does not know. */
  request<Result>(method: string, ...params: unknown[]): Promise<Result> {
    return until(method, () => this.client.request({ method, params } as never) as Promise<Result>);
  }

  async read<Value = bigint>(contract: Contract, functionName: string, ...args: unknown[]): Promise<Value> {
    const read = async () => [await this.client.readContract({ ...contract, functionName, args })] as [Value];
    return (await until(functionName, read))[0];
  }

  async events<Fields>(contract: Contract, eventName: string): Promise<Fields[]> {
    const logs = await until("events", () => this.client.getContractEvents({ ...contract, eventName, fromBlock: 0n }));
    return logs.map(({ args }) => args as Fields);
  }

  receipt(hash: Hex): Promise<TransactionReceipt> {
    return until("a receipt", () => this.client.getTransactionReceipt({ hash }));
  }

  /**
   * Signs and sends a transaction, and resolves with its receipt even if the transaction reverts. Failed requests are retried,
   * because it is safe to send the same transaction again, to any replica.
   */
  async attempt(account: LocalAccount, call: Call): Promise<TransactionReceipt> {
    const nonce = await until("a nonce", () => this.client.getTransactionCount(account));
    const fees = { gas: 12_000_000n, maxFeePerGas: PRICE, maxPriorityFeePerGas: PRICE };
    const serializedTransaction = await account.signTransaction({ ...call, ...fees, nonce, chainId: this.chainId });
    await until("a transaction", () => this.client.sendRawTransaction({ serializedTransaction }));
    return await this.receipt(keccak256(serializedTransaction));
  }

  async send(account: LocalAccount, call: Call): Promise<TransactionReceipt> {
    const receipt = await this.attempt(account, call);
    if (receipt.status !== "success") throw new Error(`the transaction ${receipt.transactionHash} has failed`);
    return receipt;
  }

  async deploy(account: LocalAccount, { abi, bytecode }: Artifact, ...args: unknown[]): Promise<Contract> {
    const { contractAddress } = await this.send(account, { data: encodeDeployData({ abi, bytecode, args }) });
    return { abi, address: contractAddress! };
  }
}
