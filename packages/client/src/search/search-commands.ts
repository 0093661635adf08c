// The commands of indexes and searches.
import type { JsonReply } from "../base/api.ts";
import { type Command, read, type Word, write } from "../base/command.ts";
import { anything, float, integer, list, nothing, record, text } from "../base/reply.ts";
import { option, when } from "../commands/family.ts";
import type {
  AggregateStep,
  FieldOptions,
  IndexInfo,
  IndexOptions,
  Row,
  SearchOptions,
  SearchResult,
} from "./types.ts";

/** The functions that build commands for search indexes, without sending them. */
export interface SearchCommands {
  createIndex(name: string, options: IndexOptions): Command<void>;
  dropIndex(name: string, options?: { readonly deleteKeys?: boolean }): Command<void>;
  /** Makes `alias` an alternative name for this search index. If the alias already names another index, it is moved. */
  setAlias(alias: string, index: string): Command<void>;
  listIndexes(): Command<string[]>;
  info(index: string): Command<IndexInfo>;
  search(index: string, query: string, options?: SearchOptions): Command<SearchResult>;
  aggregate(
    index: string,
    query: string,
    steps: readonly AggregateStep[],
    options?: Pick<SearchOptions, "parameters">,
  ): Command<Row[]>;
}

/** Turns a user's text into a query for its words, by replacing the characters that have a special meaning with spaces. */
export const escapeQuery = (input: string): string => input.replace(/[!-/:-@[-^`{-~]/g, " ").trim();

/** Encodes a vector as little-endian 32-bit floats, the form that hash fields and query parameters need. */
export function vectorBytes(vector: ArrayLike<number>): Uint8Array {
  const view = new DataView(new ArrayBuffer(4 * vector.length));
  for (let at = 0; at < vector.length; at++) view.setFloat32(4 * at, vector[at]!, true);
  return new Uint8Array(view.buffer);
}

const counted = (name: string, words: readonly Word[] | undefined): Word[] =>
  words === undefined ? [] : [name, words.length, ...words];

function typeWords(field: FieldOptions): Word[] {
  if (field.type === "vector")
    return counted("FLAT", ["TYPE", "FLOAT32", "DIM", field.dimensions, "DISTANCE_METRIC", field.metric]);
  if (field.type === "text")
    return [...option("WEIGHT", field.weight), ...when("NOSTEM", field.noStem), ...when("SORTABLE", field.sortable)];
  if (field.type !== "tag") return [];
  return [
    ...option("SEPARATOR", field.separator),
    ...when("CASESENSITIVE", field.caseSensitive),
    ...when("SORTABLE", field.sortable),
  ];
}

function indexWords({ on, prefixes, language, stopWords, fields }: IndexOptions): Word[] {
  const schema = Object.entries(fields).flatMap(([name, field]) => [
    ...[field.from ?? (on === "json" ? `$[${JSON.stringify(name)}]` : name), "AS", name, field.type],
    ...typeWords(field),
    ...when("INDEXMISSING", field.indexMissing),
  ]);
  return [
    "ON",
    on,
    ...counted("PREFIX", prefixes),
    ...option("LANGUAGE", language),
    ...counted("STOPWORDS", stopWords),
    "SCHEMA",
    ...schema,
  ];
}

const queryWords = ({ parameters }: SearchOptions): Word[] => [
  ...counted("PARAMS", parameters && Object.entries(parameters).flat()),
  "DIALECT",
  2,
];

function searchWords(options: SearchOptions): Word[] {
  const { fields, sortBy, descending, offset = 0, count = 10, highlight, passageWords } = options;
  return [
    ...["WITHSCORES", "LIMIT", offset, count, ...counted("RETURN", fields), ...queryWords(options)],
    ...(sortBy === undefined ? [] : ["SORTBY", sortBy, descending ? "DESC" : "ASC"]),
    ...(highlight === undefined ? [] : ["HIGHLIGHT", "TAGS", ...highlight]),
    ...(passageWords === undefined ? [] : ["SUMMARIZE", "FRAGS", 1, "LEN", passageWords, "SEPARATOR", ""]),
  ];
}

function stepWords(step: AggregateStep): Word[] {
  if ("load" in step) return counted("LOAD", step.load);
  if ("apply" in step) return ["APPLY", step.apply, "AS", step.as];
  if ("filter" in step) return ["FILTER", step.filter];
  if ("sortBy" in step) return counted("SORTBY", [step.sortBy, step.descending ? "DESC" : "ASC"]);
  if ("count" in step) return ["LIMIT", step.offset ?? 0, step.count];
  const reducers = Object.entries(step.reduce ?? {}).flatMap(([as, [name, ...args]]) => [
    "REDUCE",
    ...counted(name, args),
    "AS",
    as,
  ]);
  return [...counted("GROUPBY", step.groupBy), ...reducers];
}

/** Decodes a map reply, and returns a function that looks up its fields. A missing field gives null, which the decoders refuse. */
function fieldsOf(reply: JsonReply): (name: string) => JsonReply {
  const fields = record((value) => value)(reply);
  return (name) => fields[name] ?? null;
}

const rowOf = (result: JsonReply): Row => record(anything)(fieldsOf(result)("extra_attributes") ?? []) as Row;

function searchResult(reply: JsonReply): SearchResult {
  const field = fieldsOf(reply);
  const hitOf = (hit: JsonReply) => ({
    key: text(fieldsOf(hit)("id")),
    score: float(fieldsOf(hit)("score")),
    fields: rowOf(hit),
  });
  return {
    total: integer(field("total_results")),
    hits: list(hitOf)(field("results")),
    isComplete: list(text)(field("warning")).length === 0,
  };
}

function indexInfo(reply: JsonReply): IndexInfo {
  const field = fieldsOf(reply);
  const definition = fieldsOf(field("index_definition"));
  const attributeOf = (each: JsonReply) => ({
    name: text(fieldsOf(each)("attribute")),
    type: text(fieldsOf(each)("type")).toLowerCase(),
  });
  return {
    name: text(field("index_name")),
    on: text(definition("key_type")) === "JSON" ? "json" : "hash",
    prefixes: list(text)(definition("prefixes")),
    language: text(definition("default_language")) as IndexInfo["language"],
    fields: list(attributeOf)(field("attributes")) as IndexInfo["fields"],
    documents: integer(field("num_docs")),
    bytes: float(field("total_index_memory_sz_mb")) * 2 ** 20,
    progress: float(field("percent_indexed")),
    failed: integer(field("hash_indexing_failures")),
    failures: list((each) => ({ key: text(fieldsOf(each)("key")), error: text(fieldsOf(each)("error")) }))(
      field("failures"),
    ),
  };
}

/** Builds commands for search indexes, for `Client.run` and pipelines. `searchOf` returns functions that also send them. */
export const searchCmd: SearchCommands = {
  createIndex: (name, options) => write(nothing, "FT.CREATE", name, ...indexWords(options)),
  dropIndex: (name, { deleteKeys } = {}) => write(nothing, "FT.DROPINDEX", name, ...when("DD", deleteKeys)),
  setAlias: (alias, index) => write(nothing, "FT.ALIASUPDATE", alias, index),
  listIndexes: () => read(list(text), "FT._LIST"),
  info: (index) => read(indexInfo, "FT.INFO", index),
  search: (index, query, options = {}) => read(searchResult, "FT.SEARCH", index, query, ...searchWords(options)),
  aggregate: (index, query, steps, options = {}) =>
    read(
      (reply) => list(rowOf)(fieldsOf(reply)("results")),
      "FT.AGGREGATE",
      index,
      query,
      ...steps.flatMap(stepWords),
      ...queryWords(options),
    ),
};
