// Runs commands of the ledger with the permissions of one client.
import { setMaxListeners } from "node:events";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Reply } from "@quorate/machine";
import { Connection, type RouteGate, type RouteHost, type SignIn } from "@quorate/server";
import type { ReadShares } from "./read-shares.ts";
import { RESPONSE_TOO_LARGE, RpcError, rpcErrorOf, SERVER_ERROR } from "./rpc-error.ts";

const [SEND, PARK, QUERY] = ["ETH.SEND", "PARK", "ETH.QUERY"].map((word) => Buffer.from(word)) as [
  Buffer,
  Buffer,
  Buffer,
];

export const CLOSED: RpcError = new RpcError(SERVER_ERROR, "the connection is closed");

/** The methods whose first parameter identifies a block or a transaction. */
const OF_BLOCKS = new Set([
  "eth_getBlockByNumber",
  "eth_getBlockByHash",
  "eth_getBlockReceipts",
  "eth_getTransactionReceipt",
]);

/**
 * Whether a request asks for a specific ledger block or receipt, which never changes once it exists. If this replica has it, the
 * replica can answer without a read barrier.
 *
 * This matters for a client that reads every ledger block in turn. Each read barrier takes one round of the protocol, but the
 * ledger can grow by one block per member in a round. So with barriers, that client would fall behind.
 */
const isFinal = (method: string, [first]: readonly unknown[]): boolean =>
  OF_BLOCKS.has(method) && typeof first === "string" && first.startsWith("0x");

function nullIfRefused(error: unknown): string {
  if (error instanceof RpcError) return "null";
  throw error;
}

/** The size limit for one result that is assembled from several queries. The HTTP server would not send a larger answer. */
const RESULT_BYTES_MAX = 120 * 1024 * 1024;

export class Caller {
  readonly #host: RouteHost;
  readonly #shares: ReadShares;
  readonly #gate: RouteGate;
  readonly #signIn: SignIn;
  /**
   * Aborts this client's waiting reads when the client disconnects. The controller is created only when a read must wait.
   * Creating it takes longer than most reads, and would otherwise happen for every HTTP request, because each request has its own
   * `Caller`.
   */
  #left: AbortController | undefined;
  #isClosed = false;
  readonly user: string | undefined;
  /** The total running time of this caller's reads. */
  readMs = 0;

  constructor(host: RouteHost, shares: ReadShares, signIn: SignIn, gate: RouteGate) {
    this.#shares = shares;
    this.#gate = gate;
    this.#host = host;
    this.#signIn = signIn;
    this.user = signIn.user;
  }

  /** Marks the client as disconnected, and aborts its waiting reads. */
  close(): void {
    this.#isClosed = true;
    this.#left?.abort(CLOSED);
  }

  /** Submits a raw transaction, and resolves after its commit. `status` is the status that ETH.SEND returns. */
  async send(raw: Uint8Array): Promise<{ readonly hash: string; readonly status: string }> {
    const reply = await this.#run([SEND, raw, PARK], false);
    const [hash = "", status = ""] = reply.kind === "array" ? reply.items.map(textIn) : [];
    return { hash, status };
  }

  /**
   * Runs a reading method, and returns its result as JSON. The result reflects all transactions that any replica has
   * acknowledged.
   */
  async query(method: string, parameters: readonly unknown[]): Promise<string> {
    if (isFinal(method, parameters) && this.#host.replica.ready().ready) {
      const found = await this.#read(method, parameters, true).catch(nullIfRefused);
      if (found !== "null") return found;
    }
    return await this.#read(method, parameters, false);
  }

  /**
   * Runs a reading method like `query`, but only on the blocks that this replica has. Blocks are final, so the result is stale at
   * worst.
   */
  async queryLocally(method: string, parameters: readonly unknown[]): Promise<string> {
    return await this.#read(method, parameters, true);
  }

  async #read(method: string, parameters: readonly unknown[], stale: boolean): Promise<string> {
    const words = [QUERY, Buffer.from(method), Buffer.from(JSON.stringify(parameters))];
    const reply = await this.#readOnce(words, stale);
    return reply.kind === "array" ? await this.#readParts(words, reply) : textIn(reply);
  }

  /**
   * Reads the remaining parts of a long result, and returns the whole text. It yields between two parts, so that the replica can
   * apply commits.
   */
  async #readParts(words: readonly Uint8Array[], first: Reply): Promise<string> {
    let text = "";
    try {
      for (let reply = first; ;) {
        const [part = "", cursor] = (reply.kind === "array" ? reply.items : [reply]).map(textIn);
        text += part;
        this.#gate.hold(part.length);
        if (text.length > RESULT_BYTES_MAX)
          throw new RpcError(RESPONSE_TOO_LARGE, "response too large; ask for each transaction of the block");
        if (cursor === undefined) return text;
        await nextTurn();
        reply = await this.#readOnce([...words, Buffer.from(cursor)], true);
      }
    } finally {
      this.#gate.hold(-text.length);
    }
  }

  async #readOnce(words: readonly Uint8Array[], stale: boolean): Promise<Reply> {
    const shares = this.#shares;
    let usedMs = 0;
    if (this.#isClosed) throw CLOSED;
    if (!shares.beginNow(this.user)) await shares.begin(this.user, this.closing);
    try {
      return await this.#run(words, stale, (ms) => (usedMs = ms));
    } finally {
      this.readMs += usedMs;
      shares.end(this.user, usedMs);
    }
  }

  /** A signal that is aborted when the client disconnects. */
  get closing(): AbortSignal {
    if (this.#isClosed) return AbortSignal.abort(CLOSED);
    this.#left ??= new AbortController();
    // Each send of a batch can wait for a read.
    setMaxListeners(0, this.#left.signal);
    return this.#left.signal;
  }

  /**
   * Runs one command on a new in-process `Connection` to the replica. Commands do not share a connection, because a connection
   * keeps its commands in order: a read that follows a write would go through the log, and so run on all replicas.
   */
  #run(words: readonly Uint8Array[], stale: boolean, count?: (ms: number) => void): Promise<Reply> {
    const { replica, access } = this.#host;
    return new Promise((resolve, reject) => {
      const connection = new Connection({ replica, access, onBroken: () => connection.close(), onDefect: reject });
      connection.client = this.#gate;
      connection.signedIn = this.#signIn;
      connection.stale = stale;
      // The answer can wait for a turn, and other reads run meanwhile. `finish` is called directly after this read.
      const finish = (reply: Reply): Reply => {
        count?.(replica.lastReadMs);
        return reply;
      };
      const answer = (reply: Reply): void => {
        // The connection is still delivering this reply.
        queueMicrotask(() => connection.close());
        if (reply.kind === "error") reject(rpcErrorOf(reply));
        else resolve(reply);
      };
      connection.run(words, answer, { finish });
    });
  }
}

const textIn = (reply: Reply): string => (reply.kind === "bulk" ? reply.value : "");
