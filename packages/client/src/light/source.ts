// Gets proofs for a light client. If a replica fails or sends a false proof, the next one is asked.
import type { CertifiedHeader, Handover, Hex, ReceiptProof } from "@quorate/evm";
import { QuorateError } from "../base/errors.ts";
import type { ProvenReceipt } from "./decode.ts";
import type { LightClient } from "./light-client.ts";

export interface SourceOptions {
  /** For a cluster with users: `{ authorization: "Bearer …" }`. */
  readonly headers?: Readonly<Record<string, string>>;
  /** For each request. Default: 10,000. */
  readonly timeoutMs?: number;
}

/** The methods throw a `QuorateError` with the code `UNPROVEN` if no replica has supplied a valid proof. */
export interface LightSource {
  /** The verified receipt of a transaction. */
  receipt(hash: Hex): Promise<ProvenReceipt>;
  /** Renews the checkpoint with the newest block. Each selection makes one. Asks all replicas, because one can show an old block. */
  update(): Promise<void>;
}

type Request = <Result>(method: string, ...params: readonly unknown[]) => Promise<Result>;

/** `urls` are those of JSON-RPC, such as `http://10.0.0.1:8001/eth`. Only a replica that has a seat supplies proofs. */
export function sourceOf(client: LightClient, urls: readonly string[], options: SourceOptions = {}): LightSource {
  /** Asks one replica after the other, until so many have supplied a valid proof. */
  const from = async <Result>(count: number, ask: (request: Request) => Promise<Result>): Promise<Result> => {
    const [results, problems]: [Result[], string[]] = [[], []];
    for (const url of urls) {
      if (results.length === count) break;
      try {
        results.push(await ask((method, ...params) => post(url, { jsonrpc: "2.0", id: 1, method, params }, options)));
      } catch (error) {
        if (error instanceof QuorateError && error.code === "EXPIRED") throw error;
        problems.push(`${url}: ${(error as Error).message}`);
      }
    }
    if (results.length > 0) return results[0]!;
    throw new QuorateError("UNPROVEN", `no replica has supplied a valid proof (${problems.join("; ")})`);
  };
  const follow = async (request: Request): Promise<void> => {
    for (let term = -1; term < client.checkpoint.term; ) {
      ({ term } = client.checkpoint);
      client.takeHandovers(await request<Handover[]>("quorate_getHandovers", term));
    }
  };
  const prove = async (request: Request, hash: string): Promise<ProvenReceipt> => {
    await follow(request);
    const proof = await request<ReceiptProof | null>("quorate_getReceiptProof", hash, client.checkpoint.term);
    if (proof === null) throw new Error(`the transaction ${hash} has no receipt`);
    const receipt = client.verify(proof);
    if (receipt.transactionHash !== hash.toLowerCase()) throw new Error("the proof is that of another transaction");
    return receipt;
  };
  return {
    receipt: (hash) => from(1, (request) => prove(request, hash)),
    update: () =>
      from(urls.length, async (request) => {
        await follow(request);
        client.takeHeader(await request<CertifiedHeader>("quorate_getCertificate", "latest"));
      }),
  };
}

async function post<Result>(
  url: string,
  body: object,
  { headers, timeoutMs = 10_000 }: SourceOptions,
): Promise<Result> {
  const response = await fetch(url, {
    method: "POST",
    headers: { "content-type": "application/json", ...headers },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(timeoutMs),
  });
  const { error, result } = (await response.json()) as { result?: Result; error?: { message: string } };
  if (result === undefined) throw new Error(error?.message ?? `status ${response.status}`);
  return result;
}
