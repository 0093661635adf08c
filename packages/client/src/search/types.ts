import type { Word } from "../base/command.ts";

interface CommonOptions {
  /** The field of a hash, or the path in a document. Default: the name, or `$.name`. */
  readonly from?: string;
  /** Allows `ismissing(@name)`. */
  readonly indexMissing?: boolean;
}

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
    /** Of 32-bit floats. */
    | { readonly type: "vector"; readonly dimensions: number; readonly metric: "cosine" | "l2" | "ip" }
  );

export interface IndexOptions {
  readonly on: "hash" | "json";
  /** Default: all keys. */
  readonly prefixes?: readonly string[];
  /** `chinese` also finds English words. Default: `english`. */
  readonly language?: "english" | "chinese";
  readonly stopWords?: readonly string[];
  readonly fields: Readonly<Record<string, FieldOptions>>;
}

export interface IndexInfo {
  readonly name: string;
  readonly on: "hash" | "json";
  readonly prefixes: readonly string[];
  readonly language: NonNullable<IndexOptions["language"]>;
  readonly fields: readonly { readonly name: string; readonly type: FieldOptions["type"] }[];
  readonly documents: number;
  readonly bytes: number;
  /** From 0 to 1. At 1, the index covers all keys. */
  readonly progress: number;
  /** The number of keys that do not fit the schema, and up to ten of them. */
  readonly failed: number;
  readonly failures: readonly { readonly key: string; readonly error: string }[];
}

export interface SearchOptions {
  /** The values of `$name` in the query. Convert a vector with `vectorBytes`. */
  readonly parameters?: Readonly<Record<string, Word>>;
  /** The fields of each hit. Default: all of a hash, or `$` with the text of a document. */
  readonly fields?: readonly string[];
  readonly sortBy?: string;
  readonly descending?: boolean;
  readonly offset?: number;
  /** Default: 10. */
  readonly count?: number;
  /** Puts these texts around the words of the query in text fields. The rest of a field is not escaped. */
  readonly highlight?: readonly [open: string, close: string];
  /** Shortens text fields to one passage of so many words. */
  readonly passageWords?: number;
}

/** Values that are not UTF-8, such as vectors, are bytes. */
export type Row = Readonly<Record<string, string | Uint8Array | readonly string[] | null>>;

export interface Hit {
  readonly key: string;
  readonly score: number;
  readonly fields: Row;
}

export interface SearchResult {
  /** All matches, not only this page. */
  readonly total: number;
  readonly hits: readonly Hit[];
  /** False while a new index still adds the keys that existed before it. */
  readonly isComplete: boolean;
}

export type AggregateStep =
  | { readonly load: readonly string[] }
  /** A reducer is a function and its arguments: `{ sales: ["SUM", "price"] }`. */
  | { readonly groupBy: readonly string[]; readonly reduce?: Readonly<Record<string, readonly [string, ...Word[]]>> }
  | { readonly apply: string; readonly as: string }
  | { readonly filter: string }
  | { readonly sortBy: string; readonly descending?: boolean }
  | { readonly offset?: number; readonly count: number };
