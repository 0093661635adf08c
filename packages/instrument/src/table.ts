// The prices of all built-in functions. Each name on the right is a function of `@quorate/counters/prices`. Counted code cannot use a
// global that is missing here, nor a method of `REFUSED_METHODS`.

/**
 * Describes the charges that the build inserts for a call of a built-in method. The build knows no types, so it selects the
 * description by the name of the method alone.
 */
export interface MethodPrice {
  /**
   * The name of the function of `@quorate/counters/prices` that is called instead of the method, and that charges for the work.
   * For `value.method(…)`, it gets `value` as its first argument.
   */
  readonly replacement?: string;
  /**
   * The name of the function of `@quorate/counters/prices` that charges for `value` in a call `value.method(…)`. Likewise,
   * `first`, `each` and `result` name the functions that charge for the first argument, for each argument, and for the result.
   */
  readonly receiver?: string;
  readonly first?: readonly string[];
  readonly each?: string;
  readonly result?: string;
  /** The memory to charge for the call, in bytes. `bytesForEach` is added for each argument. */
  readonly bytes?: number;
  readonly bytesForEach?: number;
  /**
   * Whether the built-in method calls a callback for each element, and may stop before the last element. If the callback is
   * written inline, it is counted code, so each of its calls charges for itself. Otherwise the build inserts a charge for all
   * elements.
   */
  readonly hasCallback?: boolean;
}

const words = (text: string): string[] => text.split(/\s+/);

function byName<Price>(rows: readonly (readonly [names: string, price: Price])[]): ReadonlyMap<string, Price> {
  return new Map(rows.flatMap(([names, price]) => words(names).map((name) => [name, price] as const)));
}

const REPLACED =
  "concat copyWithin exec fill flat flatMap includes indexOf join lastIndexOf match matchAll replace replaceAll search setFloat16 setFloat32 setFloat64 slice sort splice split test toSorted writeDoubleBE writeDoubleLE writeFloatBE writeFloatLE";

export const METHODS: ReadonlyMap<string, MethodPrice> = byName<MethodPrice>([
  ["at charAt charCodeAt clear codePointAt next pop return throw valueOf", {}],
  ["bind entries keys subarray substring values", { bytes: 96 }],
  ["every find findIndex findLast findLastIndex forEach reduce reduceRight some", { hasCallback: true }],
  ["delete get has", { first: ["key"] }],
  ["endsWith startsWith", { first: ["read"] }],
  ["add getOrInsert getOrInsertComputed", { receiver: "grown", first: ["key"] }],
  ["set", { receiver: "grown", first: ["key", "moved"] }],
  [
    "difference intersection isDisjointFrom isSubsetOf isSupersetOf symmetricDifference union",
    { receiver: "notBuiltIn" },
  ],
  ["drop resize take toArray transfer transferToFixedLength", { receiver: "notBuiltIn" }],
  ["toBase64 toHex", { receiver: "read", result: "made" }],
  ["encodeInto setFromBase64 setFromHex", { first: ["passed"] }],
  ["push", { bytesForEach: 20 }],
  ["shift", { receiver: "moved" }],
  ["unshift", { receiver: "moved", bytesForEach: 20 }],
  ["reverse trim trimEnd trimStart", { receiver: "read", bytes: 32 }],
  ["map", { receiver: "mapped" }],
  ["toReversed toSpliced with", { receiver: "copied" }],
  ["filter", { receiver: "filtered" }],
  ["toLowerCase toUpperCase", { receiver: "recased" }],
  ["padEnd padStart repeat", { result: "made" }],
  ["toExponential toFixed toPrecision", { receiver: "rounded", result: "made" }],
  ["toString", { receiver: "printed", result: "made" }],
  ["decode encode", { each: "passed", result: "made" }],
  ["apply call", { each: "moved", result: "made" }],
  ...words(REPLACED).map((name) => [name, { replacement: name }] as const),
]);

/**
 * The methods that counted code must not call. They depend on the locale or on the version of Unicode, or their result can be far
 * larger than their input.
 */
export const REFUSED_METHODS: ReadonlySet<string> = new Set(
  words(`isWellFormed localeCompare normalize substr toLocaleLowerCase toLocaleString toLocaleUpperCase toWellFormed trimLeft
    trimRight`),
);

/**
 * The arrays of floats, which code with guards must not use. Their buffer shows the bits of a NaN, and V8's bits depend on the
 * processor and on whether the code is optimized.
 */
export const FLOAT_ARRAYS: ReadonlySet<string> = new Set(["Float32Array", "Float64Array"]);

/**
 * The global functions and constants that counted code may use. Each maps to the name of the function of
 * `@quorate/counters/prices` that replaces it and charges for its work. The name is empty if the global takes constant time, and
 * needs no replacement.
 */
export const FUNCTIONS: ReadonlyMap<string, string> = byName([
  ["Infinity NaN undefined Boolean Symbol Symbol.iterator Array.isArray ArrayBuffer.isView", ""],
  ["Object.is Object.hasOwn Object.getPrototypeOf BigInt.asIntN BigInt.asUintN", ""],
  ["Number.isFinite Number.isInteger Number.isNaN Number.isSafeInteger Number.EPSILON Number.NaN", ""],
  ["Number.MAX_SAFE_INTEGER Number.MIN_SAFE_INTEGER Number.MAX_VALUE Number.MIN_VALUE", ""],
  ["Number.NEGATIVE_INFINITY Number.POSITIVE_INFINITY String.raw Uint8Array.of", ""],
  [
    "Math.abs Math.ceil Math.clz32 Math.floor Math.fround Math.imul Math.max Math.min Math.round Math.sign Math.sqrt",
    "",
  ],
  ["Math.trunc Math.E Math.LN2 Math.LN10 Math.LOG2E Math.LOG10E Math.PI Math.SQRT1_2 Math.SQRT2", ""],
  ["Number", "toNumber"],
  ["String", "toText"],
  ["BigInt", "toBigInt"],
  ["Number.parseInt parseInt", "parseInteger"],
  ["Number.parseFloat parseFloat", "parseDecimal"],
  ["String.fromCharCode", "fromCharCode"],
  ["String.fromCodePoint", "fromCodePoint"],
  ["decodeURIComponent", "decodeComponent"],
  ["encodeURIComponent", "encodeComponent"],
  ["Object.keys", "keysOf"],
  ["Object.values", "valuesOf"],
  ["Object.entries", "entriesOf"],
  ["Object.assign", "assign"],
  ["Object.freeze", "freeze"],
  ["Object.fromEntries", "fromEntries"],
  ["JSON.parse", "parseJson"],
  ["JSON.stringify", "printJson"],
]);

/** For each collection class, the memory to charge per element when `new` or `from` creates a collection, in bytes. */
export const ELEMENT_BYTES: ReadonlyMap<string, number> = byName([
  ["ArrayBuffer Int8Array Uint8Array", 1],
  ["Int16Array Uint16Array", 2],
  ["Float32Array Int32Array Uint32Array", 4],
  ["Array BigInt64Array BigUint64Array Float64Array", 8],
  ["Map Set WeakMap WeakSet", 88],
]);

/**
 * The built-in classes, other than collections, that counted code may instantiate. `new Function` is also charged for compiling
 * its source text.
 */
export const CLASSES: ReadonlySet<string> = new Set(
  words("DataView Error Function RangeError SyntaxError TextDecoder TextEncoder TypeError"),
);

/** The additional globals that code at the top level of a file may use, because such code has no input. */
export const TOP_LEVEL_GLOBALS: ReadonlySet<string> = new Set(["globalThis", "RegExp"]);

/** The estimated bytes of each kind of object that an expression creates. */
export const BYTES = {
  array: 48,
  /** The bytes of an array that may grow later. They include room for 17 elements, which V8 reserves at the first `push`. */
  growingArray: 176,
  element: 8,
  string: 32,
  object: 24,
  property: 8,
  instance: 96,
  collection: 192,
  closure: 96,
  generator: 192,
} as const;

/** The built-in methods that change the object on which they are called. */
export const CHANGING_METHODS: ReadonlySet<string> = new Set(
  words(`add clear copyWithin delete fill getOrInsert getOrInsertComputed pop push reverse set setFromBase64 setFromHex shift
    sort splice unshift`),
);
