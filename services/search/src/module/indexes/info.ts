// The reply of FT.INFO. It has the fields of Redis that have a meaning here, and `failures`.
import { array, type ByteString, bulk, double, dual, integer, type Reply, readU48, Unpacker } from "@quorate/machine";
import { ENTRIES_MAX, LIST, type Problem, TAG_BYTES_MAX } from "./entries.ts";
import { DEFAULT_STOP_WORDS, type Field } from "./schema.ts";
import type { SearchIndex } from "./search-index.ts";

const FAILURES_SHOWN = 10;
const FAILURES_READ = 1000;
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
  const [problem, field] = [from.sized() as Problem, from.sized()];
  return { key: from.rest(), error: `${field === "" ? "the key" : `the field '${field}'`} ${PROBLEMS[problem]}` };
}

export function describeIndex(index: SearchIndex, mayRead: (key: ByteString) => boolean = () => true): Reply {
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
    aliases: bulks(index.aliases),
    stopwords_list: schema.stopWords === DEFAULT_STOP_WORDS ? undefined : bulks(schema.stopWords),
    num_docs: integer(status.indexed - expired),
    max_doc_id: integer(status.lastId),
    num_records: integer(status.entries),
    total_index_memory_sz_mb: double(index.bytes / 2 ** 20),
    indexing: integer(status.unscanned === undefined ? 0 : 1),
    percent_indexed: double(status.unscanned === undefined ? 1 : readU48(status.unscanned, 0) / CURSORS),
    hash_indexing_failures: integer(status.failed),
    "Index Errors": mapOf({
      "indexing failures": integer(status.failed),
      "last indexing error": bulk(shown.error),
      "last indexing error key": bulk(shown.key),
    }),
    failures: array(failures),
  });
}
