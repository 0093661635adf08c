// Runs commands of the ledger with the permissions of one client.
import type { Reply } from "@quorate/machine";
import { Connection, type RouteHost } from "@quorate/server";
import { rpcErrorOf } from "./rpc-error.ts";

const [SEND, PARK, QUERY] = ["ETH.SEND", "PARK", "ETH.QUERY"].map((word) => Buffer.from(word)) as [
  Buffer,
  Buffer,
  Buffer,
];

export class Caller {
  readonly #host: RouteHost;
  readonly user: string | undefined;

  constructor(host: RouteHost, user: string | undefined) {
    this.#host = host;
    this.user = user;
  }

  /** Resolves after the commit. `status` is as in ETH.SEND. */
  async send(raw: Uint8Array): Promise<{ readonly hash: string; readonly status: string }> {
    const reply = await this.#run([SEND, raw, PARK], false);
    const [hash = "", status = ""] = reply.kind === "array" ? reply.items.map(textIn) : [];
    return { hash, status };
  }

  /** Returns JSON. The result includes all transactions that any replica has acknowledged. */
  async query(method: string, parameters: readonly unknown[]): Promise<string> {
    return textIn(await this.#run([QUERY, Buffer.from(method), Buffer.from(JSON.stringify(parameters))], false));
  }

  /** As `query`, but from the blocks that this replica has. They are final, so the result is old at worst. */
  async queryLocally(method: string, parameters: readonly unknown[]): Promise<string> {
    return textIn(await this.#run([QUERY, Buffer.from(method), Buffer.from(JSON.stringify(parameters))], true));
  }

  /** Each command has its own connection. In a shared one, a read behind a write would enter the log and run on all replicas. */
  #run(words: readonly Uint8Array[], stale: boolean): Promise<Reply> {
    const { replica, access } = this.#host;
    return new Promise((resolve, reject) => {
      const connection = new Connection({ replica, access, onBroken: () => connection.close(), onDefect: reject });
      connection.user = this.user;
      connection.stale = stale;
      connection.run(words, (reply) => {
        // The connection is still delivering this reply.
        queueMicrotask(() => connection.close());
        if (reply.kind === "error") reject(rpcErrorOf(reply));
        else resolve(reply);
      });
    });
  }
}

const textIn = (reply: Reply): string => (reply.kind === "bulk" ? reply.value : "");
