// Commands in which two large inputs multiply. The last command of each case needs more than the default limits allow.
type Words = readonly string[];
type Products = Readonly<Record<string, () => readonly Words[]>>;

const times = <Item>(count: number, of: (at: number) => Item): Item[] =>
  Array.from({ length: count }, (_, at) => of(at));
const list = (count: number, item: string): string => `[${times(count, () => item)}]`;
/** Returns a JSON path that selects the first element of the document `count` times. */
const repeated = (count: number): string => `$${list(count, "0")}`;
const set = (document: string, key = "d"): Words => ["JSON.SET", key, "$", document];
const index = (...schema: Words): Words => ["FT.CREATE", "i", "ON", "JSON", "SCHEMA", ...schema];

const NUMBERS = `[${list(10_000, "0.5")}]`;
const REGEX_PATH = `$[?${times(15, () => `@=~'${"a".repeat(1000)}'`).join("||")}]`;

/**
 * Test cases, by name, whose memory use is the product of the sizes of two large inputs, such as a document and a JSON path. Each
 * would fill the heap if no limit stopped it.
 */
export const PRODUCTS: Products = {
  "a numeric field that selects one array many times": () => [index(repeated(1800), "NUMERIC"), set(NUMBERS)],
  "a text field that selects one array many times": () => [
    index(repeated(1800), "TEXT"),
    set(`[${list(10_000, '""')}]`),
  ],
  "SORTBY a field that selects one array many times": () => [
    index("$.t", "TEXT"),
    set(NUMBERS),
    ["FT.ALTER", "i", "SKIPINITIALSCAN", "SCHEMA", "ADD", repeated(8000), "AS", "late", "TAG"],
    ["FT.SEARCH", "i", "*", "SORTBY", "late"],
  ],
  "JSON.GET of many short lines": () => [
    set(`${"[".repeat(13)}${times(10_500, () => 0)}${"]".repeat(13)}`),
    ["JSON.GET", "d", "INDENT", " ", "NEWLINE", "\n", repeated(900)],
  ],
  "JSON.GET of many long paths": () => [set("0"), ["JSON.GET", "d", ...times(600, () => `$${"[0]".repeat(5400)}`)]],
  "JSON.GET of many regular expressions": () => [set("0"), ["JSON.GET", "d", ...times(600, () => REGEX_PATH)]],
  "a regular expression on a long text": () => [set(`["${"a".repeat(6_000_000)}"]`), ["JSON.GET", "d", "$[?@=~'']"]],
  "JSON.RESP of many small arrays": () => [set(`[${list(1000, "[[[[0]]]]")}]`), ["JSON.RESP", "d", repeated(1000)]],
  "JSON.OBJKEYS of many objects": () => [set(`[${list(1000, "{}")}]`), ["JSON.OBJKEYS", "d", `${repeated(2400)}[:]`]],
  "a long parameter in many patterns": () => [
    index("$", "AS", "t", "TAG"),
    ["FT.SEARCH", "i", `@t:{${times(4400, () => "$p*").join("|")}}`, "PARAMS", "2", "p", "x".repeat(1000)],
  ],
};

/** Returns a quoted JSON name of 2 MB. Two such names differ only at their end, so they are slow to compare. */
const longName = (end: string): string => `"${"n".repeat(2_000_000)}${end}"`;

/**
 * Test cases, by name, whose work is the product of the sizes of two large inputs, such as a document and a JSON path. Each would
 * take far more time than the steps of the two inputs alone account for.
 */
export const SLOW_PRODUCTS: Products = {
  "JSON.MERGE of a long name into many objects": () => [
    set(`[{${longName("a")}:0}]`),
    ["JSON.MERGE", "d", repeated(8000), `{${longName("b")}:0}`],
  ],
  "JSON.SET of many members with long names": () => [
    set(`[{${longName("a")}:0,${longName("b")}:0}]`),
    ["JSON.SET", "d", `${repeated(8000)}.*`, "1"],
  ],
  "many comparisons of objects with long names": () => [
    set(`[[{${longName("a")}:0}],{${longName("a")}:0}]`),
    ["JSON.TYPE", "d", `${repeated(8000)}[?@==$[1]]`],
  ],
  "a write into many indexes with long definitions": () => [
    ...times(128, (at) => ["FT.CREATE", `i${at}`, "SKIPINITIALSCAN", "SCHEMA", "f".repeat(30_000), "TAG"]),
    ["HSET", "h", "f", "v"],
  ],
};
