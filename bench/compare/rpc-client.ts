// JSON-RPC clients for load generators. They write directly to sockets, because `fetch` would take a third of the machine's CPU
// time.
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import type { Address } from "@quorate/server";
import { request } from "../../services/ledger/test/rpc.ts";

/** The delay before a block of the ledger that does not exist yet is requested again. */
const POLL_MS = 2;

export class RpcClient {
  readonly #socket: Socket;
  readonly #head: string;

  constructor({ host, port }: Address, path: string) {
    this.#socket = connect({ host, port, noDelay: true }).setEncoding("latin1");
    this.#head = `POST ${path} HTTP/1.1\r\nHost: ${host}\r\nContent-Type: application/json\r\nContent-Length: `;
  }

  /** Sends an HTTP POST request, and returns the body of the response. */
  async post(body: string): Promise<string> {
    this.#socket.write(`${this.#head}${body.length}\r\n\r\n${body}`);
    for (let text = ""; ; ) {
      text += (await once(this.#socket, "data"))[0];
      const answer = bodyOf(text);
      if (answer !== undefined) return answer;
    }
  }

  // biome-ignore lint/suspicious/noExplicitAny: JSON
  async call(method: string, ...parameters: readonly unknown[]): Promise<any> {
    const { error, result } = JSON.parse(await this.post(JSON.stringify(request(method, parameters))));
    if (error !== undefined) throw new Error(`${method} failed: ${error.message}`);
    return result;
  }

  close(): void {
    this.#socket.destroy();
  }
}

/** Returns the body of an HTTP response, or undefined if `text` does not contain the complete response yet. */
function bodyOf(text: string): string | undefined {
  const start = text.indexOf("\r\n\r\n") + 4;
  if (start < 4) return undefined;
  const length = /^content-length: (\d+)/im.exec(text.slice(0, start))?.[1];
  if (length !== undefined) return text.length >= start + Number(length) ? text.slice(start) : undefined;
  return text.endsWith("\r\n0\r\n\r\n") ? text.slice(start - 2).replace(/\r\n[\da-f]+\r\n/g, "") : undefined;
}

/**
 * A poller that reads one block after the other with `eth_getBlockByNumber`, and notifies the clients that wait for the block's
 * transactions.
 */
export class BlockFollower {
  readonly #seen = new Set<string>();
  readonly #waiting = new Map<string, () => void>();
  readonly #ended: Promise<void>;
  #isClosed = false;

  /**
   * Starts polling for the blocks of the ledger that come after the block number `last`. When the polling stops, `client` is
   * closed.
   */
  constructor(client: RpcClient, last: number) {
    this.#ended = this.#follow(client, last + 1).finally(() => client.close());
  }

  /** Waits until a block contains the transaction with this hash. */
  async see(hash: string): Promise<void> {
    if (!this.#seen.delete(hash)) await new Promise<void>((resolve) => this.#waiting.set(hash, resolve));
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.#ended;
  }

  async #follow(client: RpcClient, first: number): Promise<void> {
    for (let number = first; !this.#isClosed; ) {
      const block = await client.call("eth_getBlockByNumber", `0x${number.toString(16)}`, false);
      if (block === null) await pause(POLL_MS);
      else number++;
      for (const hash of block?.transactions ?? []) {
        this.#waiting.get(hash)?.();
        if (!this.#waiting.delete(hash)) this.#seen.add(hash);
      }
    }
  }
}
