// The subscriptions of one WebSocket. Each one gets every block once and in order, or the WebSocket is closed.
import type { RouteMemory, RouteSocket } from "@quorate/server";
import type { Caller } from "./caller.ts";
import type { Cursor } from "./cursor.ts";
import { newId } from "./filters.ts";
import { countValues, VALUE_BYTES } from "./json-memory.ts";
import type { NewBlocks } from "./new-blocks.ts";
import { LIMIT_EXCEEDED, RpcError } from "./rpc-error.ts";

const SUBSCRIPTIONS_MAX = 64;

function memoryOf({ interest }: Cursor): number {
  const text = JSON.stringify(interest);
  return text.length + VALUE_BYTES * countValues(text);
}

export class Subscriptions {
  readonly #socket: RouteSocket;
  readonly #caller: Caller;
  readonly #blocks: NewBlocks;
  readonly #cursors = new Map<unknown, Cursor>();
  readonly #memory: RouteMemory;
  #bytes = 0;
  #stopListening: (() => void) | undefined;
  #isSending = false;
  #isClosed = false;

  constructor(socket: RouteSocket, caller: Caller, blocks: NewBlocks, memory: RouteMemory) {
    this.#socket = socket;
    this.#caller = caller;
    this.#blocks = blocks;
    this.#memory = memory;
  }

  add(cursor: Cursor): string {
    if (this.#cursors.size >= SUBSCRIPTIONS_MAX)
      throw new RpcError(
        LIMIT_EXCEEDED,
        `this WebSocket has ${SUBSCRIPTIONS_MAX} subscriptions; end one, or open another WebSocket`,
      );
    const id = newId();
    // Send in a later step of the event loop, so that the client gets the id before the first notification.
    const send = (): void => void setImmediate(() => void this.#send());
    if (this.#isClosed) return id;
    this.#cursors.set(id, cursor);
    this.#stopListening ??= this.#blocks.listen(send);
    this.#hold(memoryOf(cursor));
    send();
    return id;
  }

  remove(id: unknown): boolean {
    const cursor = this.#cursors.get(id);
    if (cursor !== undefined) this.#hold(-memoryOf(cursor));
    return this.#cursors.delete(id);
  }

  close(): void {
    this.#isClosed = true;
    this.#cursors.clear();
    this.#hold(-this.#bytes);
    this.#stopListening?.();
  }

  #hold(bytes: number): void {
    this.#bytes += bytes;
    this.#memory.hold(bytes);
  }

  async #send(): Promise<void> {
    if (this.#isSending) return;
    this.#isSending = true;
    try {
      while (await this.#sendNext());
    } catch (error) {
      this.#socket.close(error instanceof RpcError ? error.message : "a subscription failed");
    }
    this.#isSending = false;
  }

  /**
   * Sends the next notifications of each subscription that is behind the newest block. Returns false if no subscription was
   * behind.
   */
  async #sendNext(): Promise<boolean> {
    const head = this.#blocks.number ?? 0;
    const behind = [...this.#cursors].filter(([, { position }]) => position < head);
    for (const [subscription, cursor] of behind)
      for (const result of await cursor.advance(this.#caller, head))
        if (this.#cursors.has(subscription))
          this.#socket.send(
            JSON.stringify({ jsonrpc: "2.0", method: "eth_subscription", params: { subscription, result } }),
          );
    return behind.length > 0;
  }
}
