// Runs commands of the ledger with the permissions of one client.
import { setMaxListeners } from "node:events";
import type { Reply } from "@quorate/machine";
import { Connection, type RouteHost } from "@quorate/server";
import type { ReadShares } from "./read-shares.ts";
import { RpcError, rpcErrorOf, SERVER_ERROR } from "./rpc-error.ts";

const [SEND, PARK, QUERY] = ["ETH.SEND", "PARK", "ETH.QUERY"].map((word) => Buffer.from(word)) as [
  Buffer,
  Buffer,
  Buffer,
];

const CLOSED = new RpcError(SERVER_ERROR, "the connection is closed");

/** Their first parameter is a block or a transaction. */
const OF_BLOCKS = new Set([
  "eth_getBlockByNumber",
  "eth_getBlockByHash",
  "eth_getBlockReceipts",
  "eth_getTransactionReceipt",
]);

/**
 * Whether a result other than null never changes, so that no other member has a newer one. A client that asked a quorum for each
 * block would read only one block in a round, and a round can make one for each member.
 */
const isFinal = (method: string, [first]: readonly unknown[]): boolean =>
  OF_BLOCKS.has(method) && typeof first === "string" && first.startsWith("0x");

function nullIfRefused(error: unknown): string {
  if (error instanceof RpcError) return "null";
  throw error;
}

export class Caller {
  readonly #host: RouteHost;
  readonly #shares: ReadShares;
  /** Made when a read must wait: it takes longer than most reads, and each HTTP request has its own caller. */
  #left: AbortController | undefined;
  #isClosed = false;
  readonly user: string | undefined;
  /** The time that its reads have run. */
  readMs = 0;

  constructor(host: RouteHost, shares: ReadShares, user: string | undefined) {
    this.#shares = shares;
    this.#host = host;
    this.user = user;
  }

  /** The client has left. Its reads no longer wait for their turn. */
  close(): void {
    this.#isClosed = true;
    this.#left?.abort(CLOSED);
  }

  /** Resolves after the commit. `status` is as in ETH.SEND. */
  async send(raw: Uint8Array): Promise<{ readonly hash: string; readonly status: string }> {
    const reply = await this.#run([SEND, raw, PARK], false);
    const [hash = "", status = ""] = reply.kind === "array" ? reply.items.map(textIn) : [];
    return { hash, status };
  }

  /** Returns JSON. The result includes all transactions that any replica has acknowledged. */
  async query(method: string, parameters: readonly unknown[]): Promise<string> {
    if (isFinal(method, parameters) && this.#host.replica.ready().ready) {
      const found = await this.#read(method, parameters, true).catch(nullIfRefused);
      if (found !== "null") return found;
    }
    return await this.#read(method, parameters, false);
  }

  /** As `query`, but from the blocks that this replica has. They are final, so the result is old at worst. */
  async queryLocally(method: string, parameters: readonly unknown[]): Promise<string> {
    return await this.#read(method, parameters, true);
  }

  async #read(method: string, parameters: readonly unknown[], stale: boolean): Promise<string> {
    const words = [QUERY, Buffer.from(method), Buffer.from(JSON.stringify(parameters))];
    let usedMs = 0;
    if (this.#isClosed) throw CLOSED;
    if (!this.#shares.beginNow(this.user)) await this.#awaitShare();
    try {
      return textIn(await this.#run(words, stale, (ms) => (usedMs = ms)));
    } finally {
      this.readMs += usedMs;
      this.#shares.end(this.user, usedMs);
    }
  }

  #awaitShare(): Promise<void> {
    this.#left ??= new AbortController();
    // Each send of a batch can wait for a read.
    setMaxListeners(0, this.#left.signal);
    return this.#shares.begin(this.user, this.#left.signal);
  }

  /** Each command has its own connection. In a shared one, a read behind a write would enter the log and run on all replicas. */
  #run(words: readonly Uint8Array[], stale: boolean, count?: (ms: number) => void): Promise<Reply> {
    const { replica, access } = this.#host;
    return new Promise((resolve, reject) => {
      const connection = new Connection({ replica, access, onBroken: () => connection.close(), onDefect: reject });
      connection.user = this.user;
      connection.stale = stale;
      connection.run(words, (reply) => {
        count?.(replica.lastReadMs);
        // The connection is still delivering this reply.
        queueMicrotask(() => connection.close());
        if (reply.kind === "error") reject(rpcErrorOf(reply));
        else resolve(reply);
      });
    });
  }
}

const textIn = (reply: Reply): string => (reply.kind === "bulk" ? reply.value : "");
