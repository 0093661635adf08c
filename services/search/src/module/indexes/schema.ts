// The definition of an index. The state keeps the arguments of FT.CREATE and FT.ALTER, and each replica parses them again.
// So arguments that were accepted once must keep their meaning at all feature levels.
import { type Arguments, ByteMap, ByteSet, type ByteString } from "@quorate/machine";
import { errors, excerpt } from "../errors.ts";
import { type Path, parsePath } from "../json/path.ts";
import { Options } from "../options.ts";
import { type Expression, parseExpression } from "../query/expression.ts";
import { LANGUAGES, type Language, STOP_WORDS, termOf } from "../text/tokens.ts";
import { DIMENSIONS_MAX, METRICS, VECTOR_TYPES, type VectorShape } from "./numbers.ts";

const FIELDS_MAX = 128;
const PREFIX_BYTES_MAX = 1024;
const DEFINITION_BYTES_MAX = 32 * 1024;

/**
 * The flags that each field type accepts in FT.CREATE. Flags that in Redis only affect performance are accepted, but have no
 * effect in Quorate.
 */
const FLAGS = {
  TEXT: ["SORTABLE", "UNF", "NOSTEM", "NOINDEX", "WITHSUFFIXTRIE", "INDEXEMPTY", "INDEXMISSING"],
  TAG: ["CASESENSITIVE", "SORTABLE", "UNF", "NOINDEX", "WITHSUFFIXTRIE", "INDEXEMPTY", "INDEXMISSING"],
  NUMERIC: ["SORTABLE", "UNF", "NOINDEX", "INDEXMISSING"],
  GEO: ["SORTABLE", "UNF", "NOINDEX", "INDEXMISSING"],
  VECTOR: ["INDEXMISSING"],
} as const;
export type FieldType = keyof typeof FLAGS;
export type Flag = (typeof FLAGS)[FieldType][number];

/** The location of a value in a key: a field of a hash, or a path in a JSON document. */
export interface Locator {
  readonly identifier: ByteString;
  readonly path: Path | undefined;
}

export interface Field extends Locator {
  /** The position of the field in the schema, from 0. */
  readonly number: number;
  readonly name: ByteString;
  readonly type: FieldType;
  readonly flags: Set<Flag>;
  weight: number;
  /** The character that separates the tags in a value. If it is empty, each value is one tag. */
  separator: ByteString;
  vector?: VectorShape & { readonly algorithm: string };
}

export interface Schema {
  isJson: boolean;
  prefixes: Arguments;
  language: Language;
  score: number;
  filter?: Expression;
  /**
   * The hash fields or JSON paths from which each document's language, score and payload are read. The keys are the options of
   * FT.CREATE that name them: LANGUAGE_FIELD, SCORE_FIELD and PAYLOAD_FIELD.
   */
  readonly special: Map<string, Locator>;
  stopWords: ByteSet;
  /** The given options of FT.CREATE that take no value, such as SKIPINITIALSCAN. */
  readonly flags: string[];
  readonly fields: Field[];
  readonly byName: ByteMap<Field>;
}

export const DEFAULT_STOP_WORDS: ByteSet = new ByteSet(STOP_WORDS);

export const locatorOf = ({ isJson }: Pick<Schema, "isJson">, identifier: ByteString): Locator => ({
  identifier,
  path: isJson ? parsePath(identifier) : undefined,
});

/** Parses the arguments of FT.CREATE into a schema. */
export function parseSchema(args: Arguments): Schema {
  checkSize(args.reduce((bytes, { length }) => bytes + length + 1, 0) <= DEFINITION_BYTES_MAX);
  const options = new Options(args, 1);
  const schema: Schema = {
    ...{ isJson: false, prefixes: [""], language: "ENGLISH", score: 1, stopWords: DEFAULT_STOP_WORDS },
    ...{ special: new Map(), flags: [], fields: [], byName: new ByteMap() },
  };
  while (!options.take("SCHEMA")) readOption(options, schema);
  for (const [option, { identifier }] of schema.special) schema.special.set(option, locatorOf(schema, identifier));
  checkSize(schema.prefixes.reduce((bytes, { length }) => bytes + length + 1, 0) <= PREFIX_BYTES_MAX);
  readFields(options, schema);
  return schema;
}

function checkSize(fits: boolean): void {
  if (!fits) throw errors.definitionSize(FIELDS_MAX, PREFIX_BYTES_MAX, DEFINITION_BYTES_MAX);
}

function readOption(options: Options, schema: Schema): void {
  options.refuse(["TEMPORARY"]);
  const flag = options.takeOne(["SKIPINITIALSCAN", "MAXTEXTFIELDS", "NOOFFSETS", "NOHL", "NOFIELDS", "NOFREQS"]);
  const special = flag ?? options.takeOne(["LANGUAGE_FIELD", "SCORE_FIELD", "PAYLOAD_FIELD"]);
  if (flag !== undefined) schema.flags.push(flag);
  else if (special !== undefined) schema.special.set(special, { identifier: options.text("<field>"), path: undefined });
  else if (options.take("ON")) schema.isJson = options.oneOf(["HASH", "JSON"]) === "JSON";
  else if (options.take("LANGUAGE")) schema.language = options.oneOf(LANGUAGES);
  else if (options.take("SCORE")) schema.score = options.number(0, 1);
  else if (options.take("FILTER")) schema.filter = parseExpression(options.text("<expression>"));
  else if (options.take("STOPWORDS")) schema.stopWords = new ByteSet(options.list().map(termOf));
  else if (options.take("PREFIX")) {
    const prefixes = options.list();
    if (prefixes.length > 0) schema.prefixes = prefixes;
  } else options.fail("ON | PREFIX | FILTER | LANGUAGE | SCORE | STOPWORDS | SKIPINITIALSCAN | SCHEMA");
}

/** Reads the remaining arguments, and adds their fields to the schema. */
export function readFields(options: Options, schema: Schema): void {
  do {
    const position = options.at + 1;
    const field = readField(options, schema);
    if (schema.byName.has(field.name)) throw errors.duplicateField(position, excerpt(field.name));
    schema.byName.set(field.name, field);
    checkSize(schema.fields.push(field) <= FIELDS_MAX);
  } while (!options.isDone);
}

function readField(options: Options, schema: Schema): Field {
  const locator = locatorOf(schema, options.text("<field>"));
  const name = options.take("AS") ? options.text("<name>") : locator.identifier;
  options.refuse(["GEOSHAPE"]);
  const type = options.oneOf(Object.keys(FLAGS) as FieldType[]);
  const separator = schema.isJson ? "" : ",";
  const field: Field = { ...locator, number: schema.fields.length, name, type, flags: new Set(), weight: 1, separator };
  if (type === "VECTOR") field.vector = readVector(options);
  while (!beginsField(options)) {
    options.refuse(["PHONETIC"]);
    const flag = options.takeOne(FLAGS[type]);
    if (flag !== undefined) field.flags.add(flag);
    else if (type === "TEXT" && options.take("WEIGHT")) field.weight = options.number(0, 1e6);
    else if (type === "TAG" && options.take("SEPARATOR")) {
      if (options.peek().length !== 1) options.fail("<character>");
      field.separator = options.text("<character>");
    } else break;
  }
  // As in Redis, such a field is sorted by its unchanged value, and FT.INFO shows that.
  if (field.flags.has("SORTABLE") && (schema.isJson || type === "NUMERIC" || field.flags.has("CASESENSITIVE")))
    field.flags.add("UNF");
  return field;
}

const AFTER_IDENTIFIER = ["AS", ...Object.keys(FLAGS)];

/**
 * Whether the next arguments begin a new field, and are not an option of the previous field. It looks ahead because a field can
 * have the name of an option, as in `weight NUMERIC`, or of a type, as in `SORTABLE text TEXT`.
 */
const beginsField = (options: Options): boolean =>
  AFTER_IDENTIFIER.includes(options.peek(1)) && !AFTER_IDENTIFIER.includes(options.peek(2));

/** The attributes that tune an approximate vector search. They are accepted and ignored, because each search here is exact. */
const TUNING = ["INITIAL_CAP", "BLOCK_SIZE", "M", "EF_CONSTRUCTION", "EF_RUNTIME", "EPSILON"];

function readVector(options: Options): NonNullable<Field["vector"]> {
  const algorithm = options.oneOf(["FLAT", "HNSW"]);
  const attributes = options.group();
  const shape: { -readonly [Name in keyof VectorShape]?: VectorShape[Name] } = {};
  while (!attributes.isDone) {
    const name = attributes.oneOf(["TYPE", "DIM", "DISTANCE_METRIC", ...TUNING]);
    if (name === "TYPE") shape.type = attributes.oneOf(VECTOR_TYPES);
    else if (name === "DIM") shape.dimensions = attributes.integer(1, DIMENSIONS_MAX);
    else if (name === "DISTANCE_METRIC") shape.metric = attributes.oneOf(METRICS);
    else attributes.number(0, Number.POSITIVE_INFINITY);
  }
  return {
    algorithm,
    type: shape.type ?? options.fail("TYPE"),
    dimensions: shape.dimensions ?? options.fail("DIM"),
    metric: shape.metric ?? options.fail("DISTANCE_METRIC"),
  };
}
