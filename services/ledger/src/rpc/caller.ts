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

export class Caller {
  readonly #host: RouteHost;
  readonly #shares: ReadShares;
  readonly #left = new AbortController();
  readonly user: string | undefined;
  /** The time that its reads have run. */
  readMs = 0;

  constructor(host: RouteHost, shares: ReadShares, user: string | undefined) {
    this.#shares = shares;
    // Each send of a batch can wait for a read.
    setMaxListeners(0, this.#left.signal);
    this.#host = host;
    this.user = user;
  }

  /** The client has left. Its reads no longer wait for their turn. */
  close(): void {
    this.#left.abort(CLOSED);
  }

  /** Resolves after the commit. `status` is as in ETH.SEND. */
  async send(raw: Uint8Array): Promise<{ readonly hash: string; readonly status: string }> {
    const reply = await this.#run([SEND, raw, PARK], false);
    const [hash = "", status = ""] = reply.kind === "array" ? reply.items.map(textIn) : [];
    return { hash, status };
  }

  /** Returns JSON. The result includes all transactions that any replica has acknowledged. */
  async query(method: string, parameters: readonly unknown[]): Promise<string> {
    return await this.#read(method, parameters, false);
  }

  /** As `query`, but from the blocks that this replica has. They are final, so the result is old at worst. */
  async queryLocally(method: string, parameters: readonly unknown[]): Promise<string> {
    return await this.#read(method, parameters, true);
  }

  async #read(method: string, parameters: readonly unknown[], stale: boolean): Promise<string> {
    const words = [QUERY, Buffer.from(method), Buffer.from(JSON.stringify(parameters))];
    let usedMs = 0;
    await this.#shares.begin(this.user, this.#left.signal);
    try {
      return textIn(await this.#run(words, stale, (ms) => (usedMs = ms)));
    } finally {
      this.readMs += usedMs;
      this.#shares.end(this.user, usedMs);
    }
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
