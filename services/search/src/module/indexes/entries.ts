// The entries that one key has in the lists of an index. They depend only on the schema and the content of the key.
import { ByteMap, type ByteString, DeclaredError, OverBudget, sized, varint } from "@quorate/machine";
import { isNumber, type Json } from "../json/value.ts";
import { isTrue } from "../query/expression.ts";
import type { Steps } from "../steps.ts";
import { stemOf } from "../text/stem.ts";
import { LANGUAGES, type Language, tokensOf } from "../text/tokens.ts";
import { folded } from "../text/unicode.ts";
import { numberIn, packNumbers, placeIn, storedWidth, vectorIn } from "./numbers.ts";
import { type Field, locatorOf, type Schema } from "./schema.ts";
import type { Source } from "./source.ts";

const numberOf = ({ number }: Field): ByteString => String.fromCharCode(number);

/**
 * The names of the posting lists of a search index. Each list maps the IDs of documents (indexed keys) to a value, called the
 * payload.
 */
export const LIST = {
  /** The name of the posting list of all documents that queries can find. It stores the key of each document. */
  keys: "k",
  /**
   * The name of the posting list of the keys that could not be indexed. For each of them, it stores the problem, the name of the
   * field and the key.
   */
  failures: "f",
  /**
   * The name of the posting list of the documents that have a score of their own. It stores the value of each document's
   * SCORE_FIELD.
   */
  scores: "s",
  /**
   * Returns the name of the posting list of the documents that contain a word. For each document, the list stores the document's
   * number of words, followed by the field and the position of each occurrence.
   */
  word: (term: ByteString): ByteString => `w${term}`,
  /**
   * Returns the name of the posting list of the documents that contain a word with this stem, other than the stem itself. The
   * list stores the same data as the list of a word.
   */
  stem: (stem: ByteString): ByteString => `+${stem}`,
  /**
   * Returns the name of the posting list of the documents that have this tag in a field. The list stores only their IDs. For a
   * text field, the list of the empty tag has the documents whose text is empty.
   */
  tag: (field: Field, tag: ByteString): ByteString => `t${numberOf(field)}${tag}`,
  /**
   * Returns the name of the posting list of a numeric, geo or vector field. For each document, the list stores the field's
   * numbers, its longitudes and latitudes, or its vectors.
   */
  numbers: (field: Field): ByteString => `n${numberOf(field)}`,
  /**
   * Returns the name of the posting list of a sortable text or tag field. For each document, the list stores the first value of
   * the field.
   */
  sortable: (field: Field): ByteString => `o${numberOf(field)}`,
  missing: (field: Field): ByteString => `m${numberOf(field)}`,
} as const;

/**
 * The maximum number of posting lists in which one document appears. It bounds the work of removing a document from the index,
 * because expiry and eviction must always be able to remove a key.
 */
export const ENTRIES_MAX = 20_000;
export const TAG_BYTES_MAX = 1024;
/** The number of word positions that are skipped between two texts of a document, so that no phrase spans both texts. */
const TEXT_GAP = 100;
const STEM_STEPS = 4;

export type Problem = "text" | "tag" | "number" | "place" | "vector" | "size" | "expression";

export interface Entries {
  /** The outcome of indexing the key. `filtered` means that the FILTER of the index excludes the key. */
  readonly kind: "indexed" | "failed" | "filtered";
  /**
   * The entries that the key adds to the search index. It maps the name of each posting list that contains the key to the value
   * that the list stores for it, such as the positions of a word.
   */
  readonly lists: ByteMap<ByteString>;
  /** The number of indexed words in the document. */
  readonly length: number;
}

export function failure(key: ByteString, problem: Problem, field = ""): Entries {
  const lists = new ByteMap<ByteString>();
  lists.set(LIST.failures, sized(problem) + sized(field) + key);
  return { kind: "failed", lists, length: 0 };
}

export const NO_ENTRIES: Entries = { kind: "filtered", lists: new ByteMap(), length: 0 };

/**
 * Computes the entries that a key has in the posting lists of a search index. A key that does not fit the schema gets an entry in
 * the list of failures instead of an exception. The function throws only if it exceeds a limit on its work.
 */
export function entriesOf(schema: Schema, key: ByteString, source: Source, steps: Steps): Entries {
  try {
    return passesFilter(schema, key, source, steps) ? new Collector(schema, source, steps).collect(key) : NO_ENTRIES;
  } catch (error) {
    if (!(error instanceof DeclaredError) || error instanceof OverBudget) throw error;
    return failure(key, "expression");
  }
}

function passesFilter(schema: Schema, key: ByteString, source: Source, steps: Steps): boolean {
  const read = (name: ByteString) =>
    name === "__key" ? key : (source.text(schema.byName.get(name) ?? locatorOf(schema, name)) ?? null);
  return schema.filter === undefined || isTrue(schema.filter.evaluate(read, steps));
}

export function languageOf({ language, special }: Schema, source: Source): Language {
  const locator = special.get("LANGUAGE_FIELD");
  const stated = locator && source.text(locator)?.slice(0, 20).toLowerCase();
  return LANGUAGES.find((each) => each.toLowerCase() === stated) ?? language;
}

export const tagOf = (field: Field, text: ByteString): ByteString =>
  field.flags.has("CASESENSITIVE") ? text : folded(text);

export function trimmed(text: ByteString): ByteString {
  const isSpace = (at: number): boolean => text.charCodeAt(at) <= 32;
  let start = 0;
  let end = text.length;
  while (start < end && isSpace(start)) start++;
  while (start < end && isSpace(end - 1)) end--;
  return text.slice(start, end);
}

class Collector {
  readonly #schema: Schema;
  readonly #source: Source;
  readonly #steps: Steps;
  readonly #lists = new ByteMap<ByteString>();
  /** The encoded occurrences (field and position) of each word or stem in the document, by the name of its posting list. */
  readonly #words = new Map<ByteString, ByteString>();
  readonly #stems = new ByteMap<ByteString>();
  #length = 0;
  #position = 0;

  constructor(schema: Schema, source: Source, steps: Steps) {
    this.#schema = schema;
    this.#source = source;
    this.#steps = steps;
  }

  collect(key: ByteString): Entries {
    const lists = this.#lists;
    for (const field of this.#schema.fields) {
      const problem = this.#addField(field) ?? (lists.size + this.#words.size > ENTRIES_MAX ? "size" : undefined);
      if (problem !== undefined) return failure(key, problem, field.name);
    }
    for (const [name, occurrences] of this.#words) lists.set(name, varint(this.#length) + occurrences);
    const locator = this.#schema.special.get("SCORE_FIELD");
    const score = locator && numberIn(this.#source.text(locator) ?? "");
    if (score !== undefined && Number.isFinite(score)) lists.set(LIST.scores, packNumbers([score]));
    lists.set(LIST.keys, key);
    return { kind: "indexed", lists, length: this.#length };
  }

  #addField(field: Field): Problem | undefined {
    const matches = this.#source.values(field);
    if (matches.length === 0 && field.flags.has("INDEXMISSING")) this.#lists.set(LIST.missing(field), "");
    if (field.type === "VECTOR") return this.#addVectors(field, matches);
    const values = matches.flat().filter((value) => value !== null);
    if (field.type === "NUMERIC") return this.#addNumbers(field, values);
    const texts = values.map((value) => (field.type === "TAG" && typeof value === "boolean" ? String(value) : value));
    if (!texts.every((text) => typeof text === "string")) return field.type === "GEO" ? "place" : "text";
    if (field.type === "GEO") return this.#addPlaces(field, texts);
    if (field.flags.has("SORTABLE") && texts.length > 0) this.#lists.set(LIST.sortable(field), texts[0]!);
    if (field.flags.has("NOINDEX")) return undefined;
    for (const text of texts) {
      if (text === "" && field.flags.has("INDEXEMPTY")) this.#lists.set(LIST.tag(field, ""), "");
      else if (field.type === "TEXT") this.#addText(field, text);
      else if (!this.#addTags(field, text)) return "tag";
    }
    return undefined;
  }

  #addText(field: Field, text: ByteString): void {
    const stems = !field.flags.has("NOSTEM");
    for (const { term } of tokensOf(text, languageOf(this.#schema, this.#source), this.#steps)) {
      if (this.#schema.stopWords.has(term)) continue;
      const occurrence = numberOf(field) + varint(this.#position++);
      this.#length++;
      this.#addOccurrence(LIST.word(term), occurrence);
      const stem = stems ? this.#stemOf(term) : term;
      if (stem !== term) this.#addOccurrence(LIST.stem(stem), occurrence);
    }
    this.#position += TEXT_GAP;
  }

  #addOccurrence(name: ByteString, occurrence: ByteString): void {
    this.#words.set(name, (this.#words.get(name) ?? "") + occurrence);
  }

  #stemOf(term: ByteString): ByteString {
    let stem = this.#stems.get(term);
    if (stem === undefined) {
      this.#steps.step(STEM_STEPS);
      this.#stems.set(term, (stem = stemOf(term)));
    }
    return stem;
  }

  #addTags(field: Field, text: ByteString): boolean {
    this.#steps.step(text.length >>> 2);
    for (const part of field.separator === "" ? [text] : text.split(field.separator)) {
      const tag = tagOf(field, trimmed(part));
      this.#steps.step();
      if (tag.length > TAG_BYTES_MAX) return false;
      if (tag !== "" || field.flags.has("INDEXEMPTY")) this.#lists.set(LIST.tag(field, tag), "");
    }
    return true;
  }

  #addNumbers(field: Field, values: readonly Json[]): Problem | undefined {
    const numbers = values.map((value) => {
      if (this.#schema.isJson) return isNumber(value) ? Number(value) : undefined;
      return numberIn(value as ByteString);
    });
    return this.#addPacked(field, numbers, 8) ? undefined : "number";
  }

  #addPlaces(field: Field, texts: readonly ByteString[]): Problem | undefined {
    this.#steps.step(4 * texts.length);
    return this.#addPacked(field, texts.flatMap(placeIn), 8) ? undefined : "place";
  }

  #addVectors(field: Field, matches: readonly Json[]): Problem | undefined {
    const shape = field.vector!;
    const width = storedWidth(shape);
    const componentOf = (value: Json): number | undefined => {
      const number = isNumber(value) ? Number(value) : Number.NaN;
      return Number.isFinite(width === 4 ? Math.fround(number) : number) ? number : undefined;
    };
    const components = matches.flatMap((match) => {
      this.#steps.step(shape.dimensions >>> 3);
      if (!this.#schema.isJson) return vectorIn(match as ByteString, shape);
      return Array.isArray(match) && match.length === shape.dimensions ? match.map(componentOf) : undefined;
    });
    return this.#addPacked(field, components, width) ? undefined : "vector";
  }

  /**
   * Encodes the numbers of a field as floats of `width` bytes, and makes them the document's entry in that field's posting list.
   * Returns false, and adds nothing, if one of the numbers is undefined.
   */
  #addPacked(field: Field, numbers: readonly (number | undefined)[], width: number): boolean {
    if (numbers.includes(undefined)) return false;
    if (numbers.length > 0) this.#lists.set(LIST.numbers(field), packNumbers(numbers as number[], width));
    return true;
  }
}
