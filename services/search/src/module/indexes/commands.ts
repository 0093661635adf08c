// The commands that create, change and describe indexes.
import {
  type Arguments,
  array,
  type ByteString,
  bulk,
  type CommandContext,
  type CommandDefinition,
  DOCUMENT,
  NO_KEYS,
  OK,
  type Reply,
} from "@quorate/machine";
import { define, QUERY } from "../definition.ts";
import { errors, exactErrors, excerpt } from "../errors.ts";
import { Options } from "../options.ts";
import { beginBuild } from "./build.ts";
import {
  checkPrefixes,
  derivedIndexesOf,
  existingIndex,
  indexNamed,
  indexWithAlias,
  MODULE,
  readFilter,
} from "./catalog.ts";
import { describeIndex } from "./info.ts";
import { parseSchema, readFields } from "./schema.ts";
import { SearchIndex } from "./search-index.ts";

const INDEXES_MAX = 128;
const ALIASES_MAX = 16;
const NAME_BYTES_MAX = 200;

export const CREATE_BOOKS = ["FT.CREATE books PREFIX 1 book: SCHEMA title TEXT genre TAG year NUMERIC", "OK"] as const;

function checkName({ length }: ByteString): void {
  if (length === 0 || length > NAME_BYTES_MAX) throw errors.nameLength(NAME_BYTES_MAX);
}

function countParsing({ meter }: CommandContext, args: Arguments): void {
  meter.step(args.reduce((steps, { length }) => steps + 8 + (length >>> 1), 0));
}

function create(context: CommandContext, args: Arguments): Reply {
  const name = args[0]!;
  checkName(name);
  countParsing(context, args);
  const { flags, isJson, prefixes } = parseSchema(args);
  const type = isJson ? DOCUMENT : "hash";
  checkPrefixes(context, "FT.CREATE", { name, prefixes, type });
  if ((indexNamed(context, name) ?? indexWithAlias(context, name)) !== undefined) throw exactErrors.indexExists();
  if (derivedIndexesOf(context).length >= INDEXES_MAX) throw errors.tooManyIndexes(INDEXES_MAX);
  const index = new SearchIndex(context, context.derivedIndexes.create({ module: MODULE.name, name, type, prefixes }));
  index.definition = args;
  if (!flags.includes("SKIPINITIALSCAN")) beginBuild(context, index);
  return OK;
}

function indexToChange(context: CommandContext, command: string, name: ByteString): SearchIndex {
  const index = existingIndex(context, command, name);
  checkPrefixes(context, command, index.derivedIndex);
  return index;
}

function alter(context: CommandContext, args: Arguments): Reply {
  const index = indexToChange(context, "FT.ALTER", args[0]!);
  const options = new Options(args, 1);
  const skipsScan = options.take("SKIPINITIALSCAN");
  options.oneOf(["SCHEMA"]);
  options.oneOf(["ADD"]);
  const before = index.definition;
  const added = args.slice(options.at);
  const definition = before.concat(added);
  countParsing(context, definition.concat(definition));
  // Parse the new fields from this command's arguments first, so that errors report positions in this command.
  const expected = parseSchema(before);
  readFields(options, expected);
  const names = ({ fields }: typeof expected): string => fields.map(({ name, type }) => name + type).join();
  if (names(parseSchema(definition)) !== names(expected))
    throw errors.argumentSyntax(args.length - added.length + 1, excerpt(added[0]!), "<field>");
  index.definition = definition;
  if (!skipsScan) beginBuild(context, index);
  return OK;
}

function drop(context: CommandContext, args: Arguments): Reply {
  const index = indexToChange(context, "FT.DROPINDEX", args[0]!);
  const options = new Options(args, 1);
  const deletesKeys = !options.isDone && options.oneOf(["DD"]) === "DD";
  options.expectEnd();
  context.derivedIndexes.drop(index.derivedIndex);
  if (!deletesKeys) return OK;
  for (const key of index.keys()) {
    context.check(["DEL", key]);
    if (context.keys.read(key) !== undefined) context.keys.remove(key, "del");
  }
  return OK;
}

function removeAlias(context: CommandContext, command: string, alias: ByteString): boolean {
  const index = indexWithAlias(context, alias);
  if (index === undefined) return false;
  checkPrefixes(context, command, index.derivedIndex);
  index.aliases = index.aliases.filter((each) => each !== alias);
  return true;
}

function addAlias(context: CommandContext, command: string, [alias, name]: Arguments): Reply {
  checkName(alias!);
  const index = indexToChange(context, command, name!);
  if (command === "FT.ALIASUPDATE") removeAlias(context, command, alias!);
  if ((indexNamed(context, alias!) ?? indexWithAlias(context, alias!)) !== undefined) throw exactErrors.aliasExists();
  if (index.aliases.length >= ALIASES_MAX) throw errors.tooManyAliases(ALIASES_MAX);
  index.aliases = [...index.aliases, alias!];
  return OK;
}

const GROWS = { flags: ["write", "grows"], keys: NO_KEYS } as const;
const REMOVES = { flags: ["write"], keys: NO_KEYS } as const;

export const indexCommands: readonly CommandDefinition[] = [
  define({
    ...GROWS,
    syntax:
      "FT.CREATE index [ON HASH | JSON] [PREFIX count prefix ...] [FILTER expression] [LANGUAGE english | chinese] [LANGUAGE_FIELD field] [SCORE score] [SCORE_FIELD field] [PAYLOAD_FIELD field] [STOPWORDS count word ...] [SKIPINITIALSCAN] SCHEMA field [AS name] <TEXT | TAG | NUMERIC | GEO | VECTOR> [option ...] ...",
    arity: -5,
    summary:
      "Creates an index of the hashes or documents with these prefixes. It follows each later write at once. Later commits add the keys that exist already; FT.INFO shows the progress.",
    examples: [CREATE_BOOKS, [CREATE_BOOKS[0], "(error) Index already exists"]],
    run: create,
  }),
  define({
    ...GROWS,
    syntax: "FT.ALTER index [SKIPINITIALSCAN] SCHEMA ADD field [AS name] type [option ...] ...",
    arity: -6,
    summary: "Adds fields to an index. Later commits add their values in the keys that exist already.",
    examples: [CREATE_BOOKS, ["FT.ALTER books SCHEMA ADD author TEXT", "OK"]],
    run: alter,
  }),
  define({
    ...REMOVES,
    syntax: "FT.DROPINDEX index [DD]",
    arity: -2,
    summary: "Removes an index and its aliases. DD also removes the keys that the index contains.",
    examples: [CREATE_BOOKS, ["FT.DROPINDEX books", "OK"]],
    run: drop,
  }),
  define({
    syntax: "FT._LIST",
    arity: 1,
    keys: NO_KEYS,
    summary: "Returns the names of the indexes of the database, the oldest first.",
    examples: [CREATE_BOOKS, ["FT._LIST", '1) "books"']],
    run: (context) => array(derivedIndexesOf(context).map(({ name }) => bulk(name))),
  }),
  define({
    ...QUERY,
    syntax: "FT.INFO index",
    arity: 2,
    summary:
      "Returns the definition of an index, its size, its progress, the number of keys that do not fit its schema, and up to ten of them.",
    examples: [["FT.INFO films", "(error) Unknown index name"]],
    run: (context, [name]) =>
      describeIndex(existingIndex(context, "FT.INFO", name!), readFilter(context, "FT.INFO", name!)),
  }),
  define({
    ...GROWS,
    syntax: "FT.ALIASADD alias index",
    arity: 3,
    summary: "Adds an alias to an index.",
    examples: [CREATE_BOOKS, ["FT.ALIASADD library books", "OK"]],
    run: (context, args) => addAlias(context, "FT.ALIASADD", args),
  }),
  define({
    ...GROWS,
    syntax: "FT.ALIASUPDATE alias index",
    arity: 3,
    summary: "Like FT.ALIASADD, but takes the alias from another index that has it.",
    examples: [CREATE_BOOKS, ["FT.ALIASUPDATE library books", "OK"]],
    run: (context, args) => addAlias(context, "FT.ALIASUPDATE", args),
  }),
  define({
    ...REMOVES,
    syntax: "FT.ALIASDEL alias",
    arity: 2,
    summary: "Removes an alias.",
    examples: [CREATE_BOOKS, ["FT.ALIASADD library books", "OK"], ["FT.ALIASDEL library", "OK"]],
    run(context, [alias]) {
      if (!removeAlias(context, "FT.ALIASDEL", alias!)) throw exactErrors.noAlias();
      return OK;
    },
  }),
];
