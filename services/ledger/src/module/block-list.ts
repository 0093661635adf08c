// A query result with items for each transaction of a block. A block can exceed the limits of a query, so a long result is read
// in parts.
import { readTransaction, type StoredBlock } from "./blocks.ts";
import { errors } from "./errors.ts";
import type { Included } from "./json.ts";
import type { Ledger } from "./ledger.ts";

/**
 * The number of steps after which a query stops adding transactions to one part of a long result. It is low enough that the query
 * stays within its step limit even if the last transaction is as large as possible.
 */
const PART_STEPS = 500_000;

/** The block and the transaction at which the next part of a long JSON-RPC result begins. */
export interface Resume {
  readonly block: number;
  readonly index: number;
  /** Whether an earlier part of the result has written an item of the JSON array, so that the next item needs a comma before it. */
  readonly hasItems: boolean;
}

export function readCursor(cursor: string): Resume {
  const [, block, index, hasItems] = /^(\d{1,14})-(\d{1,9})-([01])$/.exec(cursor) ?? [];
  if (block === undefined) throw errors.invalidArgument("the cursor must be that of the previous part");
  return { block: Number(block), index: Number(index), hasItems: hasItems === "1" };
}

/**
 * Returns a function that tells a long query when to stop. That function returns true once the query has, since this call, used
 * more than `steps` steps, or read more than half of the bytes that it was still allowed to read.
 */
export function watchWork({ context: { meter } }: Ledger, steps: number): () => boolean {
  const stepsAtStart = meter.stepsLeft;
  const bytesAtStart = meter.readBytesLeft;
  return () => stepsAtStart - meter.stepsLeft > steps || meter.readBytesLeft < bytesAtStart / 2;
}

export class BlockList {
  readonly #block: StoredBlock;
  readonly #itemsOf: (included: Included) => readonly string[];
  readonly #start: string;
  readonly #end: string;

  /**
   * Creates a JSON result that lists items for the transactions of a block. `itemsOf` returns the items of one transaction as
   * JSON, and must charge the steps for them. By default, the result is an array of the items. If `within` is given, the result
   * is that object, and the items go into its last field, which must be an empty array.
   */
  constructor(block: StoredBlock, itemsOf: (included: Included) => readonly string[], within?: object) {
    this.#block = block;
    this.#itemsOf = itemsOf;
    this.#end = within === undefined ? "]" : "]}";
    this.#start = JSON.stringify(within ?? []).slice(0, -this.#end.length);
  }

  /**
   * Returns the next part of the JSON text of this list, and the cursor at which the following part begins. `resume` is the
   * position from the previous part's cursor, or undefined for the first part. The last part has no cursor. Only the texts of all
   * parts together are valid JSON.
   */
  part(ledger: Ledger, resume: Resume | undefined): { readonly text: string; readonly cursor?: string } {
    const block = this.#block;
    const isEnough = watchWork(ledger, PART_STEPS);
    let { index = 0, hasItems = false } = resume ?? {};
    let text = resume === undefined ? this.#start : "";
    for (; index < block.count; index++) {
      if (isEnough()) return { text, cursor: `${block.number}-${index}-${Number(hasItems)}` };
      for (const item of this.#itemsOf({ block, index, stored: readTransaction(ledger, block.number, index) })) {
        text += hasItems ? `,${item}` : item;
        hasItems = true;
      }
    }
    return { text: text + this.#end };
  }
}
