import { DeclaredError, type DeclaredErrors, declareErrors, verbatimReply } from "@quorate/machine";

const TABLE = {
  jsonSyntax: "ERR Syntax error in the JSON text at offset {0} near '{1}': expected {2}",
  pathSyntax: "ERR Syntax error in the path at offset {0} near '{1}': expected {2}",
  regexSyntax: "ERR Syntax error in the regular expression at offset {0} near '{1}': expected {2}",
  querySyntax: "ERR Syntax error in the query at offset {0} near '{1}': expected {2}",
  expressionSyntax: "ERR Syntax error in the expression at offset {0} near '{1}': expected {2}",
  argumentSyntax: "ERR Syntax error at argument {0} near '{1}': expected {2}",
  argumentRange: "ERR argument {0} is '{1}', but must be an integer from {2} to {3}",
  unsupported: "ERR argument {0} is {1}, which is not supported; see docs/search.md for the alternatives",
  nesting: "ERR the nesting at offset {0} has more than {1} levels",
  textTooLong: "ERR a path, query or expression has {0} bytes, but may have {1}",

  documentDepth: "ERR the document would have more than {0} levels",
  documentSize: "ERR the JSON text would have more than {0} bytes; split the document",
  noKey: "ERR could not perform this operation on a key that doesn't exist",
  noPath: "ERR Path '{0}' does not exist",
  notAtRoot: "ERR new objects must be created at the root",
  pathType: "WRONGTYPE wrong type of path value - expected {0} but found {1}",
  arrayIndex: "ERR index out of bounds",
  numberRange: "ERR the result is outside the range of its type of number",

  tooManyIndexes: "ERR a database can have {0} indexes; drop one",
  tooManyAliases: "ERR an index can have {0} aliases; remove one",
  nameLength: "ERR the name of an index or alias must have 1 to {0} bytes",
  definitionSize: "ERR an index can have {0} fields, {1} bytes of prefixes, and {2} bytes of arguments",
  duplicateField: "ERR Duplicate field in schema at argument {0}: '{1}'",
  prefixPermission:
    "NOPERM an index needs a user that may read all keys with its prefix '{0}', and write them with {1}",

  unknownField: "ERR Unknown field '{1}' at offset {0} of the query; FT.INFO returns the fields",
  fieldType: "ERR the field '{1}' at offset {0} of the query has the type {2}, but the query needs {3}",
  fieldOption: "ERR Use `{2}` in field creation for the query of the field '{1}' at offset {0}",
  noParameter: "ERR No such parameter '{1}' at offset {0} of the query; add it to PARAMS",
  queryVector: "ERR the vector at offset {0} of the query must have {1} finite numbers of the type {2}",
  noField: "ERR the schema has no field '{0}' of the type {1}; FT.INFO returns the fields",
  noHighlights: "ERR the index was created with {0}, which excludes HIGHLIGHT and SUMMARIZE",
  loadAfterGroups: "ERR LOAD must come before GROUPBY",
  unknownProperty: "ERR Property '{0}' is not in the schema and not in the rows; add it with LOAD or GROUPBY",
  notANumber: "ERR the value '{0}' is not a number",
  valueTooLong: "ERR the arguments of a function have more than {0} bytes",
} as const;

export const errors: DeclaredErrors<typeof TABLE> = declareErrors("search", TABLE);

const exactly = (text: string): DeclaredError => new DeclaredError(verbatimReply(text));

/**
 * The errors whose whole text programs compare with that of Redis 7.4. As in Redis, they have no code, and the text for a missing
 * index depends on the command. Unlike the words of `errors`, these texts enter the digest.
 */
export const exactErrors = {
  indexExists: (): DeclaredError => exactly("Index already exists"),
  noAlias: (): DeclaredError => exactly("Alias does not exist"),
  aliasExists: (): DeclaredError => exactly("Alias already exists"),
  noIndex(command: string, name: string): DeclaredError {
    if (["FT.SEARCH", "FT.AGGREGATE", "FT.EXPLAIN"].includes(command)) return exactly(`No such index ${excerpt(name)}`);
    if (["FT.DROPINDEX", "FT.TAGVALS"].includes(command)) return exactly("Unknown Index name");
    return exactly(`Unknown index name${command.startsWith("FT.ALIAS") ? " (or name is an alias itself)" : ""}`);
  },
};

/** The part of a client's text that an error quotes. */
export const excerpt = (text: string): string => text.slice(0, 40);
