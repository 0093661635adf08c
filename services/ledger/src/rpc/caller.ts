// Runs commands of the ledger with the permissions of one client.
import { setMaxListeners } from "node:events";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Reply } from "@quorate/machine";
import { Connection, type RouteHost, type SignIn } from "@quorate/server";
import type { ReadShares } from "./read-shares.ts";
import { LIMIT_EXCEEDED, RESPONSE_TOO_LARGE, RpcError, rpcErrorOf, SERVER_ERROR } from "./rpc-error.ts";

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

/** Of the results of all clients that are being read in parts. The HTTP server sends no larger answer. */
const PARTS_BYTES_MAX = 120 * 1024 * 1024;

/** What the callers of a replica share. */
export interface Readers {
  readonly shares: ReadShares;
  partsBytes: number;
}

export class Caller {
  readonly #host: RouteHost;
  readonly #readers: Readers;
  readonly #signIn: SignIn;
  /** Made when a read must wait: it takes longer than most reads, and each HTTP request has its own caller. */
  #left: AbortController | undefined;
  #isClosed = false;
  readonly user: string | undefined;
  /** The time that its reads have run. */
  readMs = 0;

  constructor(host: RouteHost, readers: Readers, signIn: SignIn) {
    this.#readers = readers;
    this.#host = host;
    this.#signIn = signIn;
    this.user = signIn.user;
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
    const reply = await this.#readOnce(words, stale);
    return reply.kind === "array" ? await this.#readParts(words, reply) : textIn(reply);
  }

  /** The replica applies commits between two parts. */
  async #readParts(words: readonly Uint8Array[], first: Reply): Promise<string> {
    const readers = this.#readers;
    let text = "";
    try {
      for (let reply = first; ; ) {
        const [part = "", cursor] = (reply.kind === "array" ? reply.items : [reply]).map(textIn);
        text += part;
        readers.partsBytes += part.length;
        if (text.length > PARTS_BYTES_MAX)
          throw new RpcError(RESPONSE_TOO_LARGE, "response too large; ask for each transaction of the block");
        if (readers.partsBytes > PARTS_BYTES_MAX)
          throw new RpcError(LIMIT_EXCEEDED, "too many large results at once; try again in a moment");
        if (cursor === undefined) return text;
        await nextTurn();
        reply = await this.#readOnce([...words, Buffer.from(cursor)], true);
      }
    } finally {
      readers.partsBytes -= text.length;
    }
  }

  async #readOnce(words: readonly Uint8Array[], stale: boolean): Promise<Reply> {
    const { shares } = this.#readers;
    let usedMs = 0;
    if (this.#isClosed) throw CLOSED;
    if (!shares.beginNow(this.user)) await this.#awaitShare();
    try {
      return await this.#run(words, stale, (ms) => (usedMs = ms));
    } finally {
      this.readMs += usedMs;
      shares.end(this.user, usedMs);
    }
  }

  #awaitShare(): Promise<void> {
    this.#left ??= new AbortController();
    // Each send of a batch can wait for a read.
    setMaxListeners(0, this.#left.signal);
    return this.#readers.shares.begin(this.user, this.#left.signal);
  }

  /** Each command has its own connection. In a shared one, a read behind a write would enter the log and run on all replicas. */
  #run(words: readonly Uint8Array[], stale: boolean, count?: (ms: number) => void): Promise<Reply> {
    const { replica, access } = this.#host;
    return new Promise((resolve, reject) => {
      const connection = new Connection({ replica, access, onBroken: () => connection.close(), onDefect: reject });
      connection.signedIn = this.#signIn;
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
