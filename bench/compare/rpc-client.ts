// JSON-RPC clients for load generators. They write directly to sockets, because `fetch` would take a third of the machine's CPU
// time.
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import type { Address } from "@quorate/server";
import { request } from "../../services/ledger/test/rpc.ts";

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
    for (let text = ""; ;) {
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
