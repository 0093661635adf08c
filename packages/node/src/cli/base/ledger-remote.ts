// The ledger of a running cluster, through JSON-RPC, and the account that signs for a verb.
import { readFileSync } from "node:fs";
import { fromHex, type Hex, keccak, Signer, toHex, unlessRefused } from "@quorate/evm";
import type { Chain, Receipt } from "@quorate/ledger/bridge";
import { UsageError } from "./exit-code.ts";
import type { Context } from "./io.ts";
import { problemError, type Remote, RemoteError } from "./remote.ts";

interface RpcAnswer {
  readonly result?: unknown;
  readonly error?: { readonly code: number; readonly message: string; readonly data?: Hex };
}

export class RevertError extends RemoteError {
  readonly data: Hex;

  constructor(message: string, data: Hex = "0x") {
    super("failed", message);
    this.data = data;
  }
}

/**
 * Returns the signer for a ledger account. Its private key comes from `file`, the value of `--account`, or else from
 * QUORATE_ACCOUNT_KEY.
 */
export function readSigner(file: string | undefined, env: Context["env"]): Signer {
  const key = file === undefined ? env["QUORATE_ACCOUNT_KEY"] : unlessRefused(() => readFileSync(file, "utf8"));
  const digits = /^(?:0x)?([\da-f]{64})$/i.exec(key?.trim() ?? "")?.[1];
  const signer = unlessRefused(() => new Signer(fromHex(`0x${digits}`)));
  if (signer !== undefined) return signer;
  throw new UsageError(
    "give a private key of 64 hexadecimal digits, in the file of --account or in QUORATE_ACCOUNT_KEY",
  );
}

/**
 * How long a replica may wait for the receipt of a transaction before it answers. It is shorter than the timeout of the command
 * line's HTTP requests.
 */
const RECEIPT_WAIT_MS = 10_000;

export function ledgerOf(remote: Remote): Chain {
  const request = async <Result>(method: string, ...params: readonly unknown[]): Promise<Result> => {
    const response = await remote.post("/eth", { jsonrpc: "2.0", id: 1, method, params });
    if (response.status === 404)
      throw new RemoteError("failed", `the cluster of ${response.url} has no ledger; see docs/ledger.md`);
    if (response.status !== 200) throw problemError(response);
    const { error, result } = response.body as RpcAnswer;
    if (error === undefined) return result as Result;
    if (error.code === 3) throw new RevertError(error.message, error.data);
    const isUnknown = error.code === 4 || error.message.startsWith("INDETERMINATE");
    throw new RemoteError(
      isUnknown ? "indeterminate" : error.code === -32603 ? "unavailable" : "failed",
      error.message,
    );
  };
  return {
    request,
    // A key user writes only through `/v1/commands`. That also works at a candidate without a seat.
    async run(raw) {
      if (!remote.signs) return await request<Receipt>("eth_sendRawTransactionSync", raw, RECEIPT_WAIT_MS);
      const response = await remote.post("/v1/commands", { words: ["ETH.SEND", raw] });
      if (response.status !== 200) throw problemError(response);
      return await request<Receipt>("eth_getTransactionReceipt", toHex(keccak(fromHex(raw))));
    },
  };
}
