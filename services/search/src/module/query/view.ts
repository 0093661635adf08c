// An index as one command sees it: without expired keys, and without the keys that the user may not read.
import type { ByteString, CommandContext } from "@quorate/machine";
import { existingIndex, readFilter } from "../indexes/catalog.ts";
import { LIST } from "../indexes/entries.ts";
import type { Ids, Lists } from "../indexes/lists.ts";
import { doubleAt } from "../indexes/numbers.ts";
import type { Field, Schema } from "../indexes/schema.ts";
import type { SearchIndex } from "../indexes/search-index.ts";
import { Source } from "../indexes/source.ts";
import { type Steps, stepSort } from "../steps.ts";
import type { Value } from "./expression.ts";
import { type Hits, kept } from "./hits.ts";

/** The steps for finding and opening a key that is not in the cache. */
const KEY_STEPS = 16;

export class IndexView {
  readonly index: SearchIndex;
  readonly schema: Schema;
  readonly lists: Lists;
  readonly steps: Steps;
  readonly size: number;
  /** The average number of words in a document of the index. */
  readonly averageLength: number;
  /** Whether the index is still being built, and so does not cover all keys yet. */
  readonly isPartial: boolean;
  readonly #expired: ReadonlyMap<number, number>;
  readonly #mayRead: ((key: ByteString) => boolean) | undefined;
  readonly #readable = new Map<number, boolean>();

  constructor(context: CommandContext, command: string, name: ByteString) {
    this.index = existingIndex(context, command, name);
    this.schema = this.index.schema;
    this.lists = this.index.lists;
    this.steps = context.meter;
    this.#mayRead = readFilter(context, command, name);
    this.#expired = this.index.expired();
    let { indexed, length, unscanned } = this.index.status;
    for (const words of this.#expired.values()) length -= words;
    this.size = indexed - this.#expired.size;
    this.averageLength = length / this.size;
    this.isPartial = unscanned !== undefined;
  }

  get hidesKeys(): boolean {
    return this.#expired.size > 0 || this.#mayRead !== undefined;
  }

  visible(all: Hits): Hits {
    const hits = this.#expired.size === 0 ? all : kept(all, (id) => !this.#expired.has(id), this.steps);
    const mayRead = this.#mayRead;
    const readable = this.#readable;
    if (mayRead === undefined) return hits;
    const unknown = kept(hits, (id) => !readable.has(id), this.steps).ids;
    this.lists.visit(LIST.keys, unknown, ({ id, payload }) => void readable.set(id, mayRead(payload)));
    return kept(hits, (id) => readable.get(id) === true, this.steps);
  }

  /**
   * Returns the values that the posting list `name` stores for the given documents, by document ID. The IDs may be in any order.
   */
  #payloads(name: ByteString, ids: Ids): Map<number, ByteString> {
    stepSort(this.steps, ids.length);
    const payloads = new Map<number, ByteString>();
    const ascending = ids.toSorted((one, other) => one - other);
    this.lists.visit(name, ascending, ({ id, payload }) => void payloads.set(id, payload));
    return payloads;
  }

  keysOf(ids: Ids): ByteString[] {
    const keys = this.#payloads(LIST.keys, ids);
    return ids.map((id) => keys.get(id)!);
  }

  sourceOf(key: ByteString): Source {
    const { context } = this.index;
    this.steps.step(KEY_STEPS);
    return new Source(context, context.keys.read(key)!, this.steps);
  }

  /**
   * Returns the first value of a field in each document. Numeric and sortable fields come from the index, without reading the
   * keys.
   */
  valuesOf(field: Field, ids: Ids): Value[] {
    if (field.type === "NUMERIC") {
      const payloads = this.#payloads(LIST.numbers(field), ids);
      return ids.map((id) => (payloads.has(id) ? doubleAt(payloads.get(id)!, 0) : null));
    }
    if (field.type !== "GEO" && field.flags.has("SORTABLE")) {
      const payloads = this.#payloads(LIST.sortable(field), ids);
      return ids.map((id) => payloads.get(id) ?? null);
    }
    return this.keysOf(ids).map((key) => {
      const source = this.sourceOf(key);
      const first = source
        .values(field)
        .flat()
        .find((value) => value !== null);
      return typeof first === "string" || typeof first === "boolean" ? String(first) : (source.text(field) ?? null);
    });
  }
}
