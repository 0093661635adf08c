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

/** Repeats a step until it returns a value or reverts. A request can fail while its replica gets or loses a seat. */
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

  /** Uses the first replica that answers. */
  constructor(urls: readonly string[], chainId: number) {
    this.urls = urls;
    this.chainId = chainId;
    this.client = createPublicClient({ transport: fallback(urls.map((url) => http(url))), cacheTime: 0 });
  }

  /** A connection that prefers another replica. */
  through(replica: number): Connection {
    const at = replica % this.urls.length;
    return new Connection([...this.urls.slice(at), ...this.urls.slice(0, at)], this.chainId);
  }

  /** For the methods that viem does not know. */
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

  /** Also resolves if the transaction fails. It is safe to send the same transaction again, to any replica. */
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
