import type { Word } from "../base/command.ts";

/** The options that a field of a search index has with any type. */
interface CommonOptions {
  /**
   * The source of the indexed value: a field of a hash, or a path in a document. Default: the name of the index field, or
   * `$.name` in a document.
   */
  readonly from?: string;
  /** Whether the index records the keys that lack this field, so that queries can use `ismissing(@name)`. */
  readonly indexMissing?: boolean;
}

/** The type of one field of a search index, with the options for this type. */
export type FieldOptions = CommonOptions &
  (
    | { readonly type: "text"; readonly weight?: number; readonly noStem?: boolean; readonly sortable?: boolean }
    | {
        readonly type: "tag";
        readonly separator?: string;
        readonly caseSensitive?: boolean;
        readonly sortable?: boolean;
      }
    | { readonly type: "numeric" | "geo" }
    /** A field with a vector of 32-bit floats. */
    | { readonly type: "vector"; readonly dimensions: number; readonly metric: "cosine" | "l2" | "ip" }
  );

/** The keys that a new search index covers, and the fields that it indexes. */
export interface IndexOptions {
  readonly on: "hash" | "json";
  /** The prefixes of the keys that the index covers. Default: all keys. */
  readonly prefixes?: readonly string[];
  /** The language of the indexed texts. `chinese` also finds English words. Default: `english`. */
  readonly language?: "english" | "chinese";
  readonly stopWords?: readonly string[];
  readonly fields: Readonly<Record<string, FieldOptions>>;
}

/** The definition, the size and the progress of a search index. */
export interface IndexInfo {
  readonly name: string;
  readonly on: "hash" | "json";
  readonly prefixes: readonly string[];
  readonly language: NonNullable<IndexOptions["language"]>;
  readonly fields: readonly { readonly name: string; readonly type: FieldOptions["type"] }[];
  readonly documents: number;
  readonly bytes: number;
  /** The progress of building the index, from 0 to 1. At 1, the index covers all keys. */
  readonly progress: number;
  /** The number of keys that do not fit the schema. `failures` lists up to ten of them. */
  readonly failed: number;
  readonly failures: readonly { readonly key: string; readonly error: string }[];
}

/** The parameters of a query, and the order, the page and the fields of its hits. */
export interface SearchOptions {
  /** The values of `$name` in the query. Convert a vector with `vectorBytes`. */
  readonly parameters?: Readonly<Record<string, Word>>;
  /** The fields to return for each hit. Default: all fields of a hash, or the field `$` with the text of a document. */
  readonly fields?: readonly string[];
  readonly sortBy?: string;
  readonly descending?: boolean;
  readonly offset?: number;
  /** The maximum number of hits to return. Default: 10. */
  readonly count?: number;
  /**
   * The two texts, such as `<b>` and `</b>`, that are inserted before and after each matching word in the returned text fields.
   * The text of the fields is not HTML-escaped.
   */
  readonly highlight?: readonly [open: string, close: string];
  /** If set, each text field is shortened to one passage of this many words. */
  readonly passageWords?: number;
}

/** The fields of a search hit or of an aggregation row, by name. Values that are not UTF-8, such as vectors, are bytes. */
export type Row = Readonly<Record<string, string | Uint8Array | readonly string[] | null>>;

/** One key that matches a query, with its score and the requested fields. */
export interface Hit {
  readonly key: string;
  readonly score: number;
  readonly fields: Row;
}

/** One page of the keys that match a query. */
export interface SearchResult {
  /** The number of all matches, not only of those on this page. */
  readonly total: number;
  readonly hits: readonly Hit[];
  /** Whether the index covers all keys. It is false while a new index still adds the keys that existed before it. */
  readonly isComplete: boolean;
}

/** One stage of an aggregation. Each stage gets the rows that the previous stage has produced. */
export type AggregateStep =
  | { readonly load: readonly string[] }
  /**
   * A stage of an aggregation that groups the rows. Each entry of `reduce` names a result, and gives its function and that
   * function's arguments: `{ sales: ["SUM", "price"] }`.
   */
  | { readonly groupBy: readonly string[]; readonly reduce?: Readonly<Record<string, readonly [string, ...Word[]]>> }
  | { readonly apply: string; readonly as: string }
  | { readonly filter: string }
  | { readonly sortBy: string; readonly descending?: boolean }
  | { readonly offset?: number; readonly count: number };
