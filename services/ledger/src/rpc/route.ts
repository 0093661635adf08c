// JSON-RPC 2.0 at `/eth`: single requests and batches, over HTTP and WebSocket.

import { parseUntrustedJson } from "@quorate/machine";
import type { Route, RouteGate, RouteHost, RouteSession } from "@quorate/server";
import { CertificateCollector } from "../stake/certify.ts";
import { Caller, CLOSED } from "./caller.ts";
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
/** The memory limit for one parsed message, which can take 60 times as much as its text. It also bounds the time for parsing. */
const PARSED_BYTES_MAX = 32 * 1024 * 1024;
const REQUEST_BYTES = 1024;
/** The maximum nesting depth of objects and arrays in the parameters. It is limited because `JSON.stringify` is recursive. */
const DEPTH_MAX = 8;

export function createRpcRoute(host: RouteHost): Route {
  const { instruments, replica } = host;
  const blocks = new NewBlocks(replica);
  const filters = new Filters();
  const shares = new ReadShares();
  const certificates = new CertificateCollector(replica);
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
    open(signIn, socket, gate) {
      const caller = new Caller(host, shares, signIn, gate);
      const subscriptions = socket && new Subscriptions(socket, caller, blocks, gate);
      return new RpcSession({ host, caller, blocks, filters, certificates, subscriptions, count }, gate);
    },
  };
}

/** What one JSON-RPC message (a request or a batch) has used so far: the size of its results, and the running time of its reads. */
interface Results {
  bytes: number;
  ms: number;
}

class RpcSession implements RouteSession {
  readonly #context: MethodContext;
  readonly #gate: RouteGate;
  /**
   * The end of this client's queue of reads. Reads run one after the other, so that one client cannot keep the replica busy with
   * many slow calls at the same time.
   */
  #reads: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  constructor(context: MethodContext, gate: RouteGate) {
    this.#gate = gate;
    this.#context = context;
  }

  async answer(text: string): Promise<string | undefined> {
    const parsedBytes = VALUE_BYTES * countValues(text);
    if (parsedBytes > PARSED_BYTES_MAX)
      return failure(null, new RpcError(LIMIT_EXCEEDED, "the message has too many values; send smaller ones"));
    let message: unknown;
    try {
      message = parseUntrustedJson(text);
    } catch {
      return failure(null, new RpcError(PARSE_ERROR, "parse error"));
    }
    const bytes = parsedBytes + REQUEST_BYTES * (Array.isArray(message) ? Math.min(message.length, BATCH_MAX) : 1);
    const results = { bytes: 0, ms: 0 };
    this.#gate.hold(bytes);
    try {
      return await this.#answerAll(message, results);
    } finally {
      this.#gate.hold(-bytes - results.bytes);
    }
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
      if (!this.#gate.hasTime()) await this.#nextTurn();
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
      // A read begins when the previous one ends, which can be long after the turn of its request.
      if (!this.#gate.hasTime()) await this.#nextTurn();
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

  async #nextTurn(): Promise<void> {
    await this.#gate.nextTurn();
    if (this.#gate.isClosed) throw CLOSED;
  }

  /** Adds the size of one answer to the results of its message, and to the client's memory. */
  #count(results: Results, bytes: number): void {
    results.bytes += bytes;
    this.#gate.hold(bytes);
  }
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
