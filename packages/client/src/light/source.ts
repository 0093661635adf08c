// Gets proofs for a light client. If a replica fails or sends an invalid proof, the next replica is asked.
import type { CertifiedHeader, Handover, Hex, ReceiptProof } from "@quorate/evm";
import { QuorateError } from "../base/errors.ts";
import type { ProvenReceipt } from "./decode.ts";
import type { LightClient } from "./light-client.ts";

export interface SourceOptions {
  /** HTTP headers for each request, such as `{ authorization: "Bearer …" }` for a cluster with users. */
  readonly headers?: Readonly<Record<string, string>>;
  /** The timeout of each request. Default: 10,000 ms. */
  readonly timeoutMs?: number;
}

/**
 * Fetches proofs from replicas, and verifies them with a light client. The methods throw a `QuorateError` with the code
 * `UNPROVEN` if no replica has supplied a valid proof.
 */
export interface LightSource {
  /** The verified receipt of a transaction. */
  receipt(hash: Hex): Promise<ProvenReceipt>;
  /**
   * Verifies the ledger's newest block, which prolongs the limited time for which the light client trusts the current committee.
   * Even an idle ledger has new blocks, because each selection of members makes one. The method asks all replicas, because a
   * single replica could present an old block.
   */
  update(): Promise<void>;
}

type Request = <Result>(method: string, ...params: readonly unknown[]) => Promise<Result>;

/**
 * Returns a source of proofs for a light client. `urls` are JSON-RPC endpoints, such as `http://10.0.0.1:8001/eth`. Only a
 * replica that has a seat supplies proofs.
 */
export function sourceOf(client: LightClient, urls: readonly string[], options: SourceOptions = {}): LightSource {
  /** Asks one replica after the other, until `count` replicas have supplied a valid proof. Returns the first result. */
  const from = async <Result>(count: number, ask: (request: Request) => Promise<Result>): Promise<Result> => {
    const results: Result[] = [];
    const problems: string[] = [];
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
    for (let term = -1; term < client.checkpoint.term;) {
      ({ term } = client.checkpoint);
      client.takeHandovers(await request<Handover[]>("quorate_getHandovers", term));
    }
  };
  const prove = async (request: Request, hash: string): Promise<ProvenReceipt> => {
    await follow(request);
    const proof = await request<ReceiptProof | null>("quorate_getReceiptProof", hash, client.checkpoint.term);
    if (proof === null) throw new Error(`the transaction ${hash} has no receipt`);
    const receipt = client.verify(proof);
    if (receipt.transactionHash !== hash.toLowerCase()) throw new Error("the proof is for another transaction");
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
