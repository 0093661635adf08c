// JSON-RPC 2.0 at `/eth`: single requests and batches, over HTTP and WebSocket.

import { parseUntrustedJson } from "@quorate/machine";
import { ClientMemory, HELD_BYTES_MAX, type Route, type RouteHost, type RouteSession } from "@quorate/server";
import { CertificateCollector } from "../stake/certify.ts";
import { Caller } from "./caller.ts";
import { Filters } from "./filters.ts";
import { countValues, VALUE_BYTES } from "./json-memory.ts";
import { type InTurn, type MethodContext, OTHERS, SENDS } from "./methods.ts";
import { NewBlocks } from "./new-blocks.ts";
import { ReadShares } from "./read-shares.ts";
import {
  INTERNAL_ERROR,
  INVALID_PARAMETERS,
  INVALID_REQUEST,
  LIMIT_EXCEEDED,
  PARSE_ERROR,
  RESPONSE_TOO_LARGE,
  RpcError,
} from "./rpc-error.ts";
import { Subscriptions } from "./subscriptions.ts";

const BATCH_MAX = 1000;
/** The limit on the size of the results of one batch. Once they exceed it, the remaining reads of the batch fail. */
const BATCH_BYTES_MAX = 25 * 1024 * 1024;
/**
 * The limit on the total running time of the reads in one batch of JSON-RPC requests. Once they exceed it, the remaining reads of
 * the batch fail.
 */
const BATCH_MS_MAX = 5000;
/**
 * The limit on the total size of the results in unfinished JSON-RPC batches, over all clients. It is needed because the memory
 * limit of the HTTP server covers only finished answers.
 */
const TOTAL_BYTES_MAX = HELD_BYTES_MAX / 4;
/**
 * The size of the results that each JSON-RPC batch may have even if the limit for all batches together (`TOTAL_BYTES_MAX`) is
 * exceeded.
 */
const OWN_RESULT_BYTES = 16 * 1024;
/**
 * The memory limit for the parsed, unanswered JSON-RPC messages of all clients. It is needed because the HTTP server counts only
 * the size of their text, and a parsed message can take 60 times as much memory.
 */
const WAITING_BYTES_MAX = 32 * 1024 * 1024;
/**
 * The memory that each client's unanswered messages may use even if the limit for all clients together (`WAITING_BYTES_MAX`) is
 * exceeded.
 */
const OWN_BYTES = 16 * 1024;
const REQUEST_BYTES = 1024;
/** The memory limit for the subscriptions of all clients. Beyond it, the WebSocket whose subscriptions take the most is closed. */
const SUBSCRIBED_BYTES_MAX = 32 * 1024 * 1024;
/** The maximum nesting depth of objects and arrays in the parameters. It is limited because `JSON.stringify` is recursive. */
const DEPTH_MAX = 8;

export function createRpcRoute(host: RouteHost): Route {
  const { instruments, replica } = host;
  const blocks = new NewBlocks(replica);
  const filters = new Filters();
  const subscribed = new ClientMemory(SUBSCRIBED_BYTES_MAX);
  const readers = { shares: new ReadShares(), partsBytes: 0 };
  const certificates = new CertificateCollector(replica);
  const total = { bytes: 0, waitingBytes: 0 };
  const sent = instruments.counter(
    "ledger_transactions_total",
    "Transactions that this replica got by JSON-RPC, by status.",
    ["status"],
  );
  instruments.gauge("ledger_block_number", "The last block of the ledger.", (set) => set(blocks.number ?? 0));
  instruments.gauge(
    "ledger_history_bytes",
    "Size of the blocks, receipts and old values that the ledger keeps.",
    (set) => set(blocks.history?.bytes ?? 0),
  );
  const count = (status: string): void => sent.inc({ status });
  return {
    path: "/eth",
    need: "rules",
    open(signIn, socket) {
      const caller = new Caller(host, readers, signIn);
      const subscriptions = socket && new Subscriptions(socket, caller, blocks, subscribed);
      return new RpcSession({ host, caller, blocks, filters, certificates, subscriptions, count }, total);
    },
  };
}

/** What one JSON-RPC message (a request or a batch) has used so far: the size of its results, and the running time of its reads. */
interface Results {
  /** Whether the message is a batch, whose results stay in the heap until its last request is answered. */
  readonly isBatch: boolean;
  bytes: number;
  ms: number;
}

/** The memory of the unfinished messages of all clients: `bytes` for their results, and `waitingBytes` for the parsed requests. */
interface Totals {
  bytes: number;
  waitingBytes: number;
}

class RpcSession implements RouteSession {
  readonly #context: MethodContext;
  readonly #total: Totals;
  /**
   * The end of this client's queue of reads. Reads run one after the other, so that one client cannot keep the replica busy with
   * many slow calls at the same time.
   */
  #reads: Promise<unknown> = Promise.resolve();
  #waitingBytes = 0;
  #isClosed = false;

  constructor(context: MethodContext, total: Totals) {
    this.#total = total;
    this.#context = context;
  }

  async answer(text: string): Promise<string | undefined> {
    let message: unknown;
    try {
      message = parseUntrustedJson(text);
    } catch {
      return failure(null, new RpcError(PARSE_ERROR, "parse error"));
    }
    const bytes = memoryOf(text, Array.isArray(message) ? Math.min(message.length, BATCH_MAX) : 1);
    if (this.#total.waitingBytes + bytes > WAITING_BYTES_MAX && this.#waitingBytes + bytes > OWN_BYTES) {
      const { id = null } = (message ?? {}) as Readonly<Record<string, unknown>>;
      const error = new RpcError(LIMIT_EXCEEDED, "too many requests at once; send fewer or smaller ones");
      return failure(typeof id === "object" ? null : id, error);
    }
    const results = { isBatch: Array.isArray(message), bytes: 0, ms: 0 };
    this.#addWaiting(bytes);
    try {
      return await this.#answerAll(message, results);
    } finally {
      this.#total.bytes -= results.bytes;
      this.#addWaiting(-bytes);
    }
  }

  #addWaiting(bytes: number): void {
    this.#waitingBytes += bytes;
    this.#total.waitingBytes += bytes;
  }

  async #answerAll(message: unknown, results: Results): Promise<string | undefined> {
    if (!Array.isArray(message)) return await this.#answerOne(message, results);
    if (message.length === 0 || message.length > BATCH_MAX)
      return failure(null, new RpcError(INVALID_REQUEST, `a batch has 1 to ${BATCH_MAX} requests`));
    const answers = (await Promise.all(message.map((each) => this.#answerOne(each, results)))).filter(Boolean);
    return answers.length === 0 ? undefined : `[${answers.join(",")}]`;
  }

  close(): void {
    this.#isClosed = true;
    this.#context.caller.close();
    this.#context.subscriptions?.close();
  }

  /** Runs one request, and returns its response as JSON. A request without an id gets no response. */
  async #answerOne(request: unknown, results: Results): Promise<string | undefined> {
    const { id, method, params } = (request ?? {}) as Readonly<Record<string, unknown>>;
    if (typeof method !== "string" || (typeof id === "object" && id !== null))
      return failure(null, new RpcError(INVALID_REQUEST, "invalid request"));
    let answer: string;
    try {
      answer = `{"jsonrpc":"2.0","id":${JSON.stringify(id)},"result":${await this.#run(method, params ?? [], results)}}`;
    } catch (error) {
      if (!(error instanceof RpcError))
        this.#context.host.logger.error(
          { route: "/eth", error: String(error), stack: (error as Error).stack },
          "a request failed",
        );
      answer = failure(
        id,
        error instanceof RpcError ? error : new RpcError(INTERNAL_ERROR, "internal error; see the replica's log"),
      );
    }
    return id === undefined ? undefined : answer;
  }

  #run(method: string, parameters: unknown, results: Results): Promise<string> | string {
    if (!Array.isArray(parameters) || !isShallow(parameters, DEPTH_MAX))
      throw new RpcError(INVALID_PARAMETERS, `params must be an array, with at most ${DEPTH_MAX} levels`);
    const context = this.#context;
    const inTurn: InTurn = (read) => this.#read(read, results);
    const send = SENDS.get(method);
    if (send !== undefined) return send(context, inTurn, ...atMost(send.length - 2, parameters));
    const other = OTHERS.get(method);
    if (other === undefined) return inTurn(() => context.caller.query(method, parameters));
    return inTurn(() => other(context, ...atMost(other.length - 1, parameters)));
  }

  #read(read: () => Promise<string> | string, results: Results): Promise<string> {
    const done = this.#reads.then(async () => {
      if (this.#isClosed || results.bytes > BATCH_BYTES_MAX)
        throw new RpcError(RESPONSE_TOO_LARGE, "response too large");
      if (results.ms > BATCH_MS_MAX)
        throw new RpcError(LIMIT_EXCEEDED, `the reads of a batch may run for ${BATCH_MS_MAX} ms; send smaller batches`);
      const { caller } = this.#context;
      const { readMs } = caller;
      let result: string;
      try {
        result = await read();
      } catch (error) {
        // The error of a reverted call contains the call's data, so it can be as large as a result.
        if (error instanceof RpcError) this.#count(results, failure(null, error).length);
        throw error;
      } finally {
        results.ms += caller.readMs - readMs;
      }
      this.#count(results, result.length);
      return result;
    });
    this.#reads = done.catch(() => undefined);
    return done;
  }

  /**
   * Adds the size of one answer to two totals: that of the JSON-RPC message to which the answer belongs (`results`), and that of
   * all clients. Throws if the message is a large batch, and the batches of all clients already use too much memory.
   */
  #count(results: Results, bytes: number): void {
    if (results.isBatch && results.bytes + bytes > OWN_RESULT_BYTES && this.#total.bytes > TOTAL_BYTES_MAX)
      throw new RpcError(LIMIT_EXCEEDED, "too many large batches at once; try again in a moment");
    results.bytes += bytes;
    this.#total.bytes += bytes;
  }
}

/** Estimates the memory of a parsed message, without its strings. */
function memoryOf(text: string, requests: number): number {
  return REQUEST_BYTES * requests + VALUE_BYTES * countValues(text);
}

function atMost(count: number, parameters: readonly unknown[]): readonly unknown[] {
  if (parameters.some((each, at) => at >= count && each !== null))
    throw new RpcError(INVALID_PARAMETERS, `too many arguments, want at most ${count}`);
  return parameters.slice(0, count);
}

function isShallow(value: unknown, depth: number): boolean {
  if (typeof value !== "object" || value === null) return true;
  return depth > 0 && Object.values(value).every((item) => isShallow(item, depth - 1));
}

function failure(id: unknown, { code, message, data }: RpcError): string {
  return JSON.stringify({ jsonrpc: "2.0", id, error: { code, message, data } });
}
