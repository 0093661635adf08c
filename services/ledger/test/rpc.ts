// A minimal client of JSON-RPC.
import { setTimeout as pause } from "node:timers/promises";

export class RpcFailure extends Error {
  readonly code: number;
  readonly data: unknown;

  constructor({ code, message, data }: { code: number; message: string; data?: unknown }) {
    super(message);
    this.code = code;
    this.data = data;
  }
}

export function post(url: string, body: unknown, headers: Readonly<Record<string, string>> = {}): Promise<Response> {
  const text = typeof body === "string" ? body : JSON.stringify(body);
  return fetch(`${url}/eth`, {
    method: "POST",
    headers: { "content-type": "application/json", ...headers },
    body: text,
  });
}

export const request = (method: string, params: readonly unknown[] = [], id: unknown = 1) => ({
  jsonrpc: "2.0",
  id,
  method,
  params,
});

// biome-ignore lint/suspicious/noExplicitAny: JSON
export async function rpc(url: string, method: string, ...params: readonly unknown[]): Promise<any> {
  const { result, error } = (await (await post(url, request(method, params))).json()) as {
    result: unknown;
    error?: RpcFailure;
  };
  if (error !== undefined) throw new RpcFailure(error);
  return result;
}

/**
 * Sends a JSON-RPC request, and repeats it while the reply says that its outcome is unknown, as the library viem does. This is
 * needed because on a busy host, a slow commit can take longer than the server waits for it.
 */
export const rpcWithRetries: typeof rpc = (...call) =>
  rpc(...call).catch(async (error: unknown) => {
    if (!(error instanceof RpcFailure) || error.code !== -32603) throw error;
    await pause(100);
    return await rpcWithRetries(...call);
  });
