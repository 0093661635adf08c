// The position of a filter or a subscription in the chain. Blocks are final, so a cursor only moves forward.
import type { Caller } from "./caller.ts";
import { LIMIT_EXCEEDED, RpcError, SERVER_ERROR } from "./rpc-error.ts";

/** The maximum number of blocks whose headers or transaction hashes one call of `advance` returns. */
const BLOCKS_MAX = 1024;
const HASHES_MAX = 10_000;

export type Interest =
  | { readonly kind: "headers" | "transactions" }
  | { readonly kind: "logs"; readonly filter: Readonly<Record<string, unknown>> };

const quantity = (number: number): string => `0x${number.toString(16)}`;

export class Cursor {
  readonly interest: Interest;
  /** The last block that the client has seen. */
  position: number;

  constructor(interest: Interest, position: number) {
    this.interest = interest;
    this.position = position;
  }

  /** Creates a cursor that starts after the newest block. Throws if the filter is invalid. */
  static async open(caller: Caller, interest: Interest): Promise<Cursor> {
    const head = Number(JSON.parse(await caller.query("eth_blockNumber", [])));
    const cursor = new Cursor(interest, head);
    if (interest.kind === "logs") await cursor.#logs(caller, interest.filter, head + 1, head + 1);
    return cursor;
  }

  /**
   * Moves the cursor forward, at most to the block `head`, and returns the headers, transaction hashes or logs of the blocks that
   * it passes. It stops earlier if there are too many results.
   */
  async advance(caller: Caller, head: number): Promise<readonly unknown[]> {
    const { interest, position } = this;
    if (position >= head) return [];
    if (interest.kind !== "logs") return await this.#blocks(caller, Math.min(head, position + BLOCKS_MAX));
    const { fromBlock, toBlock } = interest.filter;
    const from = Math.max(position + 1, Number(fromBlock) || 0);
    for (let to = head; ; to = Math.floor((from + to) / 2)) {
      const last = Math.min(to, Number(toBlock) || to);
      try {
        const logs = from > last ? [] : await this.#logs(caller, interest.filter, from, last);
        this.position = to;
        return logs;
      } catch (error) {
        if (!(error instanceof RpcError) || error.code !== LIMIT_EXCEEDED || to <= from) throw error;
      }
    }
  }

  async #blocks(caller: Caller, to: number): Promise<readonly unknown[]> {
    const isOfHeaders = this.interest.kind === "headers";
    const method = isOfHeaders ? "eth_getHeaderByNumber" : "eth_getBlockByNumber";
    let items: unknown[] = [];
    let number: number = this.position;
    while (number < to && items.length < HASHES_MAX) {
      const block = JSON.parse(await caller.queryLocally(method, [quantity(++number)]));
      // A snapshot or a slow client can leave the cursor behind the oldest block.
      if (block === null)
        throw new RpcError(SERVER_ERROR, `pruned history unavailable; block ${number} is no longer kept`);
      items = items.concat(isOfHeaders ? block : block.transactions);
    }
    this.position = number;
    return items;
  }

  async #logs(caller: Caller, given: Readonly<Record<string, unknown>>, from: number, to: number): Promise<unknown[]> {
    const filter = { ...given, fromBlock: quantity(from), toBlock: quantity(to) };
    return JSON.parse(await caller.queryLocally("eth_getLogs", [filter]));
  }
}
