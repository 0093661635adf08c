// The errors of JSON-RPC, with the codes of geth.
import { type ErrorReply, textOf } from "@quorate/machine";
import { splitError } from "@quorate/server";

export const PARSE_ERROR = -32700;
export const INVALID_REQUEST = -32600;
export const METHOD_NOT_FOUND = -32601;
export const INVALID_PARAMETERS = -32602;
export const INTERNAL_ERROR = -32603;
export const SERVER_ERROR = -32000;
export const RESPONSE_TOO_LARGE = -32003;
export const LIMIT_EXCEEDED = -32005;
/** The error code for a transaction that has no receipt before the timeout (EIP-7966). */
export const RECEIPT_TIMEOUT = 4;
const REVERTED = 3;

/** The selector of Solidity's `Error(string)`. */
const ERROR_SELECTOR = "0x08c379a0";

export class RpcError extends Error {
  override readonly name: string = "RpcError";
  readonly code: number;
  readonly data: string | undefined;

  constructor(code: number, message: string, data?: string) {
    super(message);
    this.code = code;
    this.data = data;
  }
}

const CODES: Readonly<Record<string, number>> = {
  ETH: SERVER_ERROR,
  ETHARGUMENT: INVALID_PARAMETERS,
  ETHMETHOD: METHOD_NOT_FOUND,
  ETHLIMIT: LIMIT_EXCEEDED,
};

/**
 * The codes of transient errors. They become internal errors of JSON-RPC, after which clients retry the request. A retry is safe,
 * because a transaction runs at most once.
 */
const PASSING = new Set(["NOQUORUM", "INDETERMINATE", "OVERLOADED", "LOADING", "REJECTED"]);

export function rpcErrorOf(reply: ErrorReply): RpcError {
  const text = textOf(reply.text) ?? reply.text;
  const { code, message } = splitError(text);
  if (code === "REVERTED") {
    const data = message.slice(message.indexOf("0x"));
    return new RpcError(REVERTED, `execution reverted${reasonOf(data)}`, data);
  }
  if (Object.hasOwn(CODES, code)) return new RpcError(CODES[code]!, message);
  return new RpcError(PASSING.has(code) ? INTERNAL_ERROR : SERVER_ERROR, text);
}

function reasonOf(data: string): string {
  const bytes = Buffer.from(data.slice(ERROR_SELECTOR.length), "hex");
  if (!data.startsWith(ERROR_SELECTOR) || bytes.length < 64) return "";
  return `: ${bytes.toString("utf8", 64, 64 + bytes.readUInt32BE(60))}`;
}
