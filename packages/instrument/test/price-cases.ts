// The worst known input of each price. A case has the text of an input, and of an expression that is counted. The expression gets the
// input as `x`, and the number of its run as `i`. An input with `\u` has characters that take two bytes.
import { ELEMENT_BYTES, METHODS } from "../src/table.ts";

export type PriceCase = readonly [input: string, expression: string];

const N = 20_000;
const TEXT = `"a".repeat(${N})`;
const WIDE = `"\\u0101".repeat(${N})`;
const LIST = `Array.from({ length: ${N} }, (_, at) => ({ at }))`;
const NUMBERS = `Array.from({ length: ${N} }, (_, at) => (at * 7919) % 10007 + 0.1)`;
const BYTES = `new Uint8Array(${N}).map((_, at) => at * 31)`;
const MAP = `new Map(Array.from({ length: ${N} }, (_, at) => ["k" + at, at]))`;
const OBJECT = 'Object.fromEntries(Array.from({ length: 10000 }, (_, at) => ["k" + at, at]))';
const LARGE = "(1n << 32000n) - 1n";
/** A number that is slow to format, because V8 needs big-integer arithmetic to print it. */
const FRACTION = "2.2250738585072014e-308";
/**
 * The source text of an array with two long strings that are equal but separate in memory, so that V8 must compare them character
 * by character.
 */
const TWINS = `[${TEXT}, ${TEXT}]`;
const NEEDLE = `[${TEXT}, "a".repeat(4000) + "b" + "a".repeat(4000)]`;

const on = (inputs: string | readonly string[], ...expressions: string[]): PriceCase[] =>
  [inputs].flat().flatMap((input) => expressions.map((expression) => [input, expression] as const));
const block = (statements: string): string => `{ ${statements} }`;
const words = (text: string): string[] => text.split(" ");

/**
 * Returns an input with the JSON text of objects that have `count` keys twice: first with an integer, and then with a fraction,
 * which changes the type of each field. The first key of each object is unique, and has the placeholder `#`.
 */
const repeatedKeys = (count: number): string => `{
  const keysOf = (object) => Array.from({ length: ${count} }, (_, at) => at === 0 ? "\\u0100#-" + object : String.fromCharCode(256 + at));
  const fieldsOf = (object) => [0, 0.5].flatMap((value) => keysOf(object).map((key) => '"' + key + '":' + value));
  return { runs: 0, text: "[" + Array.from({ length: ${Math.ceil(1000 / count)} }, (_, object) => "{" + fieldsOf(object) + "}") + "]" };
}`;

/** The methods that throw on a built-in object, and so run only on an object of the module. */
const GUARDED = [...METHODS].flatMap(([name, { receiver }]) => (receiver === "notBuiltIn" ? name : []));

const OPERATORS = [
  ...on([TEXT, WIDE], "x + i", `\`\${x}\${i}\``, `String.raw\`\${x}\${i}\``, "x.concat(i)", "[...x]"),
  ...on(
    [TEXT, WIDE],
    block("let text = x; text += 'b'; return text;"),
    block("let text = x; for (let n = 0; n < 99; n++) { text += 'b'; text.charCodeAt(n); } return text;"),
    block("const box = { text: x }; for (let n = 0; n < 99; n++) { box.text += 'b'; box.text[n]; } return box;"),
    block("let text = ''; for (let n = 0; n < 9; n++) text += x; return text;"),
  ),
  ...on("0", block("let text = ''; for (let n = 0; n < 9999; n++) text += n; return [text];")),
  ...on(
    TWINS,
    "x[0] === x[1]",
    block("const [a, b] = x; return a < b;"),
    "x[0].startsWith(x[1])",
    "x[0].endsWith(x[1])",
  ),
  ...on(
    `"1".repeat(${N})`,
    "+x",
    "Number(x)",
    "parseInt(x)",
    "Number.parseInt(x)",
    "parseFloat(x)",
    "Number.parseFloat(x)",
  ),
  ...on(
    "0",
    "[]",
    "[i, i]",
    "({ a: i, b: i })",
    "() => i",
    "(function* () {})()",
    "(function () {}).bind(x)",
    block("const list = []; list.push(i); return list;"),
    block("const list = [i]; list.push(i); return list;"),
    block("const list = []; list[999] = i; return list;"),
    block("const box = { list: [] }; box.list[i % 2 + 999] = i; return box;"),
    block("const box = { list: [] }; box.list.length = 9999; return box;"),
    block("const list = []; list.length += 9999; return list;"),
    block("const box = {}; box[999] = i; return box;"),
    block("try { throw new Error('x'); } catch {}"),
    block("const all = (function* () { try { yield; } finally {} })(); all.next(); all.return(); return all;"),
    block("try { (function* () {})().throw(x); } catch {}"),
  ),
  ...on("[]", "x.push(i)", "x[i * 2000] = i", "x[-i] = i", "x.unshift(i)"),
  ...on("({})", "x['k' + i] = i", "[x][0]['k' + i] = i"),
  ...on(
    OBJECT,
    "({ ...x })",
    block("for (const name in x) return name;"),
    block("const { k1, ...rest } = x; return rest;"),
  ),
  ...on(LIST, "[...x]", block("const [first, ...rest] = x; return rest;")),
];

const BIG_INTEGERS = [
  ...on(
    LARGE,
    "x * x + 0n",
    "x / 12345678901234567890123n",
    "x + 1n",
    "x - 1n",
    "x & (x - 1n)",
    "x << 9n",
    "x.toString()",
    "String(x)",
  ),
  ...on("3n", "x ** 20000n", "x + 1n", "x * 3n", "BigInt.asUintN(60000 + i % 2, -x)", "BigInt.asIntN(64, x)"),
  ...on('"9".repeat(16000)', "BigInt(x)"),
];

const TEXTS = [
  ...on(
    [TEXT, WIDE],
    ...words(
      "x.at(i) x.charAt(i) x.charCodeAt(i) x.codePointAt(i) x.valueOf() x.slice(1) x.substring(1) x.toUpperCase()",
    ),
    ...words(
      "x.repeat(3) x.padEnd(1e5) x.padStart(1e5) [x,x].join(x) x.split('') x.match(/./g) [...x.matchAll(/(.)/g)]",
    ),
    ...words(
      "x.replace(/./g,'$&$&') x.replace(/./g,(found)=>found) x.replaceAll('','b') x.search(/b/) /[b-z]/.test(x)",
    ),
    ...words("/(.)$/.exec(x) JSON.stringify([x,x]) encodeURIComponent(x)"),
    "new TextEncoder().encode(x)",
  ),
  ...on(
    TEXT,
    "x.split('a')",
    "x.split(/a/)",
    "x.indexOf('b')",
    "x.indexOf('aaaaab')",
    "x.includes('a'.repeat(99) + 'b' + 'a'.repeat(99))",
  ),
  ...on(
    TEXT,
    "x.lastIndexOf('a'.repeat(60) + 'b')",
    "x.lastIndexOf('b')",
    "/a*/y.test(x)",
    "x.slice(0, 64).split(/a/)",
  ),
  ...on(WIDE, "x.indexOf('\\x01')"),
  ...on(
    NEEDLE,
    "x[0].indexOf(x[1])",
    "x[0].includes(x[1])",
    "x[0].split(x[1])",
    "x[0].replace(x[1], '')",
    "x[0].slice(0, 9000).lastIndexOf(x[1])",
  ),
  ...on(
    [`"\\u0390".repeat(${N})`, `"\\u0130".repeat(${N})`, `"\\xc4".repeat(${N})`],
    "x.toUpperCase()",
    "x.toLowerCase()",
  ),
  ...on(`" ".repeat(${N})`, "x.trim()", "x.trimStart()", "x.trimEnd()"),
  ...on(`"\\x01".repeat(${N})`, "JSON.stringify(x)"),
  ...on(`"%C4%81".repeat(${N})`, "decodeURIComponent(x)"),
  ...on(
    [`"[" + "[],".repeat(${N}) + "0]"`, `"[" + "{},".repeat(${N}) + "0]"`, `JSON.stringify(${OBJECT})`],
    "JSON.parse(x)",
  ),
  ...on(
    [
      `"[".repeat(${N}) + "]".repeat(${N})`,
      ...[1, 34, 1000].map((key) => `'{"${key}":'.repeat(${N}) + 0 + "}".repeat(${N})`),
    ],
    "JSON.parse(x)",
  ),
  // Each run needs new keys, because V8 keeps the shapes of earlier runs.
  ...on([4, 63, 1000].map(repeatedKeys), "JSON.parse(x.text.replaceAll('#', x.runs++))"),
  ...on(
    `Array.from({ length: ${N} }, (_, at) => '{"1' + String.fromCharCode(256 + at) + '":').join("") + 0 + "}".repeat(${N})`,
    "JSON.parse(x)",
  ),
  ...on(
    "Array(9999).fill(97)",
    "String.fromCharCode(...x)",
    "String.fromCodePoint(...x)",
    "String.fromCharCode.apply(null, x)",
  ),
  ...on(
    "Array(9999).fill(97)",
    "Math.max(...x)",
    "Math.min(...x)",
    "Uint8Array.of(...x)",
    "((...all) => all).call(null, ...x)",
  ),
  ...on(
    [FRACTION, "1e20"],
    "x.toFixed(100)",
    "x.toPrecision(100)",
    "x.toExponential(100)",
    "x.toString(3)",
    "String(x)",
  ),
  ...on('"let a = 0;" + "a = () => [a, { a }];".repeat(2000)', "new Function(x + '//' + i)"),
];

const ON_ANY_LIST = words(
  "x.slice() x.concat(x) x.fill(0,0,1) x.copyWithin(1,0) x.reverse() x.toReversed() x.with(0,1) x.toSpliced(0,1) x.indexOf(-1) " +
    "x.lastIndexOf(-1) x.includes(undefined) x.map(Boolean) x.filter(Boolean) x.flat() x.flatMap(()=>[]) x.join() x.forEach(Boolean) " +
    "x.unshift(x.shift()) x.splice(0,1,0,0) [...x]",
);

const LISTS = [
  ...on(
    LIST,
    ...ON_ANY_LIST,
    "x.fill(x[0])",
    "x.push(x.pop())",
    "x.entries()",
    "x.keys()",
    "x.values()",
    "[...x.entries()]",
  ),
  ...ON_ANY_LIST.flatMap((expression) =>
    on("0", block(`x = [0]; x[${N}] = 0; for (let n = 0; n < 3; n++) ${expression};`)),
  ),
  ...on(LIST, "x.every(Boolean)", "x.some(Array.isArray)", "x.reduce(Object.is)", "x.reduceRight(Object.is)"),
  ...on(LIST, ...words("find findIndex findLast findLastIndex").map((name) => `x.${name}(Array.isArray)`)),
  ...on("[1]", "x.filter(Boolean)", "x.map(Boolean)", "x.slice()", "x.flat()", "[...x]"),
  ...on(
    NUMBERS,
    "x.join()",
    "x.toString()",
    "String(x)",
    "JSON.stringify(x)",
    "x.toSorted((a, b) => a - b)",
    "x.slice(0, 3000).sort()",
  ),
  ...on(`Array(99).fill(${TEXT})`, "x.toString()"),
  ...on(`[Array(99).fill(${TEXT}), "a".repeat(${N - 1}) + "b"]`, "x[0].indexOf(x[1])", "x[0].lastIndexOf(x[1])"),
  ...on(
    BYTES,
    ...words(
      "x.slice() x.subarray(1) x.set(x) x.fill(i) x.copyWithin(1,0) x.indexOf(0.5) x.toSorted() x.join() [...x]",
    ),
  ),
  ...on(BYTES, "Array.from(x)", "new TextDecoder().decode(x)", "x.buffer.slice(0)", "Object.keys(x)"),
  ...on(`[${BYTES}, ${NUMBERS}]`, "x[0].set(x[1])", "Uint8Array.from(x[1])"),
];

const COLLECTIONS = [
  ...[...ELEMENT_BYTES.keys()].flatMap((name) =>
    /Map|Set/.test(name)
      ? on(`${LIST}.map((each) => [each, 1])`, `new ${name}()`, `new ${name}(x)`)
      : on(["100", String(N)], `new ${name}(x)`),
  ),
  ...on("new Map()", "x.set('k' + i, i + 0.5)", "x.set(i + 0.5, i)"),
  ...on("new Set()", "x.add(i + 0.5)", "x.clear()"),
  ...on(MAP, "x.get('k' + i)", "x.has('k' + i)", "x.delete('k' + i)", "[...x]", "new Map(x)", "Object.fromEntries(x)"),
  ...on(`[new Map([[${TEXT}, 1]]), ${TEXT}]`, "x[0].get(x[1])"),
  ...on(OBJECT, ...words("keys values entries freeze").map((name) => `Object.${name}(x)`), "Object.assign({}, x)"),
  ...on("new ArrayBuffer(8)", "new DataView(x)", "new TextDecoder()", "new TextEncoder()"),
  ...on("'text'", ...words("Error RangeError SyntaxError TypeError").map((name) => `new ${name}(x)`)),
];

const CONSTANT = [
  ...on("1.5", ...words("abs ceil clz32 floor fround imul round sign sqrt trunc").map((name) => `Math.${name}(x)`)),
  ...on("1.5", ...words("isFinite isInteger isNaN isSafeInteger").map((name) => `Number.${name}(x)`)),
  ...on(OBJECT, ...words("Boolean(x) ArrayBuffer.isView(x) Object.hasOwn(x,'k1') Object.getPrototypeOf(x) Symbol()")),
];

const BUFFERS_AND_GUARDS = [
  ...on(BYTES, "x.toHex()", "x.toBase64()"),
  ...on(
    `[${BYTES}, ${TEXT}]`,
    "x[0].setFromHex(x[1])",
    "x[0].setFromBase64(x[1])",
    "new TextEncoder().encodeInto(x[1], x[0])",
  ),
  ...on("new DataView(new ArrayBuffer(8))", ...[16, 32, 64].map((bits) => `x.setFloat${bits}(0, NaN)`)),
  ...on("new Map()", "x.getOrInsert(i, i)", "x.getOrInsertComputed(i, (key) => key)"),
  ...on(LIST, "x.some((each) => each === i)"),
  ...on("[() => 0]", "x[0]()", "x[0].call()"),
  ...on(TEXT, "x.split?.('')"),
  ...on("Buffer.alloc(8)", ...words("FloatBE FloatLE DoubleBE DoubleLE").map((type) => `x.write${type}(NaN)`)),
  ...GUARDED.flatMap((name) => on(`({ ${name}() {} })`, `x.${name}()`)),
];

export const PRICE_CASES: readonly PriceCase[] = [
  BUFFERS_AND_GUARDS,
  OPERATORS,
  BIG_INTEGERS,
  TEXTS,
  LISTS,
  COLLECTIONS,
  CONSTANT,
].flat();

export const sourceOf = ([, expression]: PriceCase): string => `(x, i) => ${expression}`;
