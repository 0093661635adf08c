// A result with items for each transaction of a block. No limit of a query bounds a block, so a long result is read in parts.
import { readTransaction, type StoredBlock } from "./blocks.ts";
import { errors } from "./errors.ts";
import type { Included } from "./json.ts";
import type { Ledger } from "./ledger.ts";

/** With the largest transaction, a part stays within the steps of a query. */
const PART_STEPS = 500_000;

/** Where a part begins. */
export interface Resume {
  readonly block: number;
  readonly index: number;
  /** An earlier part had an item. */
  readonly hasItems: boolean;
}

export function readCursor(cursor: string): Resume {
  const [, block, index, hasItems] = /^(\d{1,14})-(\d{1,9})-([01])$/.exec(cursor) ?? [];
  if (block === undefined) throw errors.invalidArgument("the cursor must be that of the previous part");
  return { block: Number(block), index: Number(index), hasItems: hasItems === "1" };
}

/** Returns a function that tells whether the running query has since used these steps, or half of the bytes that it may read. */
export function watchWork({ context: { meter } }: Ledger, steps: number): () => boolean {
  const [stepsAtStart, bytesAtStart] = [meter.stepsLeft, meter.readBytesLeft];
  return () => stepsAtStart - meter.stepsLeft > steps || meter.readBytesLeft < bytesAtStart / 2;
}

export class BlockList {
  readonly #block: StoredBlock;
  readonly #itemsOf: (included: Included) => readonly string[];
  readonly #start: string;
  readonly #end: string;

  /** The items are JSON whose steps are paid. With `within`, the result is that object, whose last field is an empty array for the items. */
  constructor(block: StoredBlock, itemsOf: (included: Included) => readonly string[], within?: object) {
    this.#block = block;
    this.#itemsOf = itemsOf;
    this.#end = within === undefined ? "]" : "]}";
    this.#start = JSON.stringify(within ?? []).slice(0, -this.#end.length);
  }

  /** The texts of all parts together are JSON. The last part has no cursor. */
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
