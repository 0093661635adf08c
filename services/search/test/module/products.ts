// Commands in which two large inputs multiply. The last command of each case needs more than the default limits allow.
type Words = readonly string[];

const times = <Item>(count: number, of: (at: number) => Item): Item[] =>
  Array.from({ length: count }, (_, at) => of(at));
const list = (count: number, item: string): string => `[${times(count, () => item)}]`;
/** A path that selects the first element of the document many times. */
const repeated = (count: number): string => `$${list(count, "0")}`;
const set = (document: string, key = "d"): Words => ["JSON.SET", key, "$", document];
const index = (...schema: Words): Words => ["FT.CREATE", "i", "ON", "JSON", "SCHEMA", ...schema];

const NUMBERS = `[${list(10_000, "0.5")}]`;
const REGEX_PATH = `$[?${times(15, () => `@=~'${"a".repeat(1000)}'`).join("||")}]`;

export const PRODUCTS: Readonly<Record<string, () => readonly Words[]>> = {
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
