// The content of a hash or a document, for indexes and for results.
import {
  type ByteString,
  type Collection,
  type CommandContext,
  type KeyEntry,
  memberKey,
  memberOf,
} from "@quorate/machine";
import { select } from "../json/select.ts";
import { isContainer, type Json, parseJson, printJson } from "../json/value.ts";
import type { Steps } from "../steps.ts";
import type { Locator } from "./schema.ts";

const ITEM_STEPS = 2;

export class Source {
  readonly #context: CommandContext;
  readonly #entry: KeyEntry;
  readonly #steps: Steps;
  readonly #hash: Collection | undefined;
  #root: Json[] | undefined;

  constructor(context: CommandContext, entry: KeyEntry, steps: Steps) {
    this.#context = context;
    this.#entry = entry;
    this.#steps = steps;
    this.#hash = entry.type === "hash" ? context.keys.open(entry) : undefined;
  }

  /** Returns the value of a hash field, or the values that a path selects in a document. */
  matches({ identifier, path }: Locator): readonly Json[] {
    if (this.#hash === undefined) {
      this.#root ??= [parseJson(this.#context.keys.bodyOf(this.#entry), this.#steps)];
      return select(this.#root[0]!, path!.segments, this.#steps).map(({ value }) => value);
    }
    const field = memberKey(identifier);
    this.#steps.step(2 + (identifier.length >>> 6));
    const value = this.#hasExpired(field) ? undefined : this.#hash.index.get(field);
    return value === undefined ? [] : [value];
  }

  /**
   * Returns the non-null values of a hash field, or those that a JSON path selects in a document. It charges steps for each
   * value, and for each item of a value that is an array, because one path can select the same array many times.
   */
  values(locator: Locator): readonly Json[] {
    const values = this.matches(locator).filter((value) => value !== null);
    for (const value of values) this.#steps.step(Array.isArray(value) ? 1 + ITEM_STEPS * value.length : 1);
    return values;
  }

  /**
   * Returns the first value of a hash field or a JSON path as text, in the form in which search results show it. With `asList`,
   * it returns all values of a path as a JSON array.
   */
  text(locator: Locator, asList = false): ByteString | undefined {
    const values = this.matches(locator);
    const value = asList && this.#hash === undefined && values.length > 0 ? [...values] : values[0];
    if (value === undefined || typeof value === "string") return value;
    if (!isContainer(value) && typeof value !== "number")
      return value === null ? undefined : String(value === true ? 1 : value || 0);
    return printJson(value, { steps: this.#steps, bytesMax: this.#context.config.replyBytesMax });
  }

  /**
   * Returns the whole content of the key as pairs of name and value. For a hash, these are its fields that have not expired. For
   * a JSON document, there is one pair with the name `$` and the document's text, which is wrapped in a JSON array if `asList` is
   * true.
   */
  all(asList = false): (readonly [ByteString, ByteString])[] {
    if (this.#hash === undefined) {
      const text = this.#context.keys.bodyOf(this.#entry);
      return [["$", asList ? `[${text}]` : text]];
    }
    return [...this.#hash.index.walk()].flatMap(([field, value]) =>
      this.#hasExpired(field) ? [] : [[memberOf(field), value] as const],
    );
  }

  /** The log time at which the next field of the hash expires, or 0 if no field will expire. */
  get nextFieldExpiry(): number {
    const expiries = this.#hash?.expiries;
    return expiries?.at(expiries.countDue(this.#context.keys.expiredUntil)) ?? 0;
  }

  #hasExpired(field: ByteString): boolean {
    const at = this.#hash!.expiries?.get(field) ?? 0;
    return at !== 0 && at <= this.#context.keys.expiredUntil;
  }
}
