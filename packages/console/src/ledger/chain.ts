// Reads the ledger through JSON-RPC, and formats its values.
import { RequestError, request } from "../cluster/api.ts";

export interface Transaction {
  readonly hash: string;
  readonly blockNumber: string | null;
  readonly from: string;
  readonly to: string | null;
  readonly value: string;
  readonly nonce: string;
  readonly input: string;
}

export interface Block<T = string> {
  readonly number: string;
  readonly hash: string;
  readonly timestamp: string;
  readonly gasUsed: string;
  readonly transactions: readonly T[];
}

export interface Log {
  readonly address: string;
  readonly topics: readonly string[];
  readonly data: string;
  readonly logIndex: string;
}

export interface Receipt {
  readonly gasUsed: string;
  readonly contractAddress: string | null;
  readonly logs: readonly Log[];
  readonly failure?: string;
  readonly revertReason?: string;
}

/** A call inside a transaction, from geth's `callTracer`. */
export interface InnerCall {
  readonly type: string;
  readonly to?: string;
  readonly value?: string;
  readonly input: string;
  readonly output?: string;
  readonly gasUsed: string;
  readonly error?: string;
  readonly calls?: readonly InnerCall[];
}

type Call = readonly [method: string, ...parameters: readonly unknown[]];

/**
 * Sends `eth_*` calls to the ledger in one JSON-RPC batch, and returns their results in order. The method names are given without
 * the prefix `eth_`.
 */
export async function read<T extends readonly unknown[]>(...calls: readonly Call[]): Promise<T> {
  const batch = calls.map(([method, ...params], id) => ({ jsonrpc: "2.0", id, method: `eth_${method}`, params }));
  const answers = await request<readonly { result: unknown; error?: { message: string } }[]>("eth", batch);
  const error = answers.find((answer) => answer.error !== undefined)?.error;
  if (error !== undefined) throw new RequestError("ETH", error.message);
  return answers.map(({ result }) => result) as unknown as T;
}

/** Reads the ledger's report on its proof-of-stake candidates. Returns undefined if the ledger does not use proof of stake. */
export async function readStake<Stake>(): Promise<Stake | undefined> {
  return (await request<{ result?: Stake }>("eth", { jsonrpc: "2.0", id: 1, method: "quorate_getStake" })).result;
}

let lastTrace: { readonly hash: string; readonly result: InnerCall | string } | undefined;

/**
 * Returns the tree of the contract calls of an executed transaction, or a message that says why the replica has not traced it.
 * The last result is cached for the next refresh of the page, because a trace never changes.
 */
export async function readCalls(hash: string): Promise<InnerCall | string> {
  if (lastTrace?.hash === hash) return lastTrace.result;
  const body = { jsonrpc: "2.0", id: 1, method: "debug_traceTransaction", params: [hash, { tracer: "callTracer" }] };
  const { result, error } = await request<{ result?: InnerCall; error?: { code: number; message: string } }>(
    "eth",
    body,
  );
  // An internal error is transient, so it is not cached.
  if (error?.code === -32603) return error.message;
  lastTrace = { hash, result: result ?? error!.message };
  return lastTrace.result;
}

export const hexOf = (number: number): string => `0x${number.toString(16)}`;
export const decimal = (hex: string): string => BigInt(hex).toString();

export function ether(wei: string): string {
  const digits = decimal(wei).padStart(19, "0");
  return `${digits.slice(0, -18)}.${digits.slice(-18)}`.replace(/\.?0*$/, "");
}

/** Returns the message of Solidity's `Error(string)` in revert data, or the data unchanged if they have another form. */
export function revertText(data: string): string {
  if (!data.startsWith("0x08c379a0") || data.length < 138) return data;
  const digits = data.slice(138, 138 + 2 * Number(`0x${data.slice(74, 138)}`));
  return new TextDecoder().decode(Uint8Array.from(digits.match(/../g) ?? [], (byte) => Number.parseInt(byte, 16)));
}

/** The events of ERC-20 and ERC-721, by their first topic. */
export const EVENT_NAMES: Readonly<Record<string, string>> = {
  "0xddf252ad1be2c89b69c2b068fc378daa952ba7f163c4a11628f55a4df523b3ef": "Transfer",
  "0x8c5be1e5ebec7d5bd14f71427d1e84f3dd0314c0f7b2291e5b200ac8c7c3b925": "Approval",
};
