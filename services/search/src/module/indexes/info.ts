// The reply of FT.INFO. It has all fields of Redis 7.4 in their order, because some clients read them by position. `aliases` and
// `failures` follow them.
import { array, type ByteString, bulk, double, dual, integer, type Reply, readU48, Unpacker } from "@quorate/machine";
import { ENTRIES_MAX, LIST, type Problem, TAG_BYTES_MAX } from "./entries.ts";
import { DEFAULT_STOP_WORDS, type Field } from "./schema.ts";
import type { SearchIndex } from "./search-index.ts";

const FAILURES_SHOWN = 10;
const FAILURES_READ = 1000;
/** The steps for the fields that every reply has. */
const REPLY_STEPS = 200;
const CURSORS = 2 ** 48;

const PROBLEMS: Readonly<Record<Problem, string>> = {
  text: "is not a string",
  tag: `has a tag of more than ${TAG_BYTES_MAX} bytes`,
  number: "is not a number",
  place: "is not a longitude and a latitude",
  vector: "is not a vector of this type and dimension",
  size: `has more than ${ENTRIES_MAX} different words and tags, or needs more steps or memory than a command may use`,
  expression: "has a value that FILTER or a path cannot use",
};

export const mapOf = (fields: Readonly<Record<string, Reply | undefined>>): Reply & { kind: "map" } => ({
  kind: "map",
  entries: Object.entries(fields).flatMap(([name, value]) =>
    value === undefined ? [] : [[bulk(name), value] as const],
  ),
});

const bulks = (texts: Iterable<ByteString>): Reply => array(Array.from(texts, bulk));

/** Returns fields for statistics that only Redis keeps. */
const zeros = (names: string, zero: Reply = double(0)): Record<string, Reply> =>
  Object.fromEntries(names.split(" ").map((name) => [name, zero]));

function describeField({ identifier, name, type, flags, weight, separator, vector }: Field): Reply {
  const fields = {
    ...{ identifier: bulk(identifier), attribute: bulk(name), type: bulk(type) },
    ...(type === "TEXT" && { WEIGHT: double(weight) }),
    ...(type === "TAG" && { SEPARATOR: bulk(separator) }),
    ...(vector && { algorithm: bulk(vector.algorithm), data_type: bulk(vector.type) }),
    ...(vector && { dim: integer(vector.dimensions), distance_metric: bulk(vector.metric) }),
  };
  return dual(
    array([...mapOf(fields).entries.flat(), ...Array.from(flags, bulk)]),
    mapOf({ ...fields, flags: bulks(flags) }),
  );
}

function failureIn(payload: ByteString): { readonly key: ByteString; readonly error: ByteString } {
  const from = new Unpacker(payload);
  const problem = from.sized() as Problem;
  const field = from.sized();
  return { key: from.rest(), error: `${field === "" ? "the key" : `the field '${field}'`} ${PROBLEMS[problem]}` };
}

export function describeIndex(index: SearchIndex, mayRead: (key: ByteString) => boolean = () => true): Reply {
  index.context.meter.step(REPLY_STEPS);
  const expired = index.expired().size;
  const { schema, status, derivedIndex } = index;
  const failures: Reply[] = [];
  let read = 0;
  index.lists.visit(LIST.failures, undefined, ({ payload }) => {
    const { key, error } = failureIn(payload);
    if (mayRead(key)) failures.push(mapOf({ key: bulk(key), error: bulk(error) }));
    return failures.length === FAILURES_SHOWN || ++read === FAILURES_READ;
  });
  const last = status.lastFailure === "" ? undefined : failureIn(status.lastFailure);
  const shown = last !== undefined && mayRead(last.key) ? last : { key: "N/A", error: "N/A" };
  const special = [...schema.special].map(([option, { identifier }]) => [option.toLowerCase(), bulk(identifier)]);
  return mapOf({
    index_name: bulk(derivedIndex.name),
    index_options: bulks(schema.flags),
    index_definition: mapOf({
      key_type: bulk(schema.isJson ? "JSON" : "HASH"),
      prefixes: bulks(schema.prefixes),
      filter: schema.filter && bulk(schema.filter.text),
      default_language: bulk(schema.language.toLowerCase()),
      default_score: double(schema.score),
      ...Object.fromEntries(special),
    }),
    attributes: array(schema.fields.map(describeField)),
    num_docs: integer(status.indexed - expired),
    max_doc_id: integer(status.lastId),
    num_terms: integer(0),
    num_records: integer(status.entries),
    ...zeros("inverted_sz_mb vector_index_sz_mb"),
    total_inverted_index_blocks: integer(0),
    ...zeros("offset_vectors_sz_mb doc_table_size_mb sortable_values_size_mb key_table_size_mb"),
    ...zeros("tag_overhead_sz_mb text_overhead_sz_mb"),
    total_index_memory_sz_mb: double(index.bytes / 2 ** 20),
    ...zeros(
      "geoshapes_sz_mb records_per_doc_avg bytes_per_record_avg offsets_per_term_avg offset_bits_per_record_avg",
    ),
    hash_indexing_failures: integer(status.failed),
    total_indexing_time: double(0),
    indexing: integer(status.unscanned === undefined ? 0 : 1),
    percent_indexed: double(status.unscanned === undefined ? 1 : readU48(status.unscanned, 0) / CURSORS),
    ...zeros("number_of_uses cleaning", integer(0)),
    gc_stats: mapOf({
      ...zeros("bytes_collected total_ms_run total_cycles average_cycle_time_ms last_run_time_ms"),
      ...zeros("gc_numeric_trees_missed gc_blocks_denied"),
    }),
    cursor_stats: mapOf(zeros("global_idle global_total index_capacity index_total", integer(0))),
    stopwords_list: schema.stopWords === DEFAULT_STOP_WORDS ? undefined : bulks(schema.stopWords),
    dialect_stats: mapOf(zeros("dialect_1 dialect_2 dialect_3 dialect_4", integer(0))),
    "Index Errors": mapOf({
      "indexing failures": integer(status.failed),
      "last indexing error": bulk(shown.error),
      "last indexing error key": bulk(shown.key),
    }),
    "field statistics": array([]),
    aliases: bulks(index.aliases),
    failures: array(failures),
  });
}
