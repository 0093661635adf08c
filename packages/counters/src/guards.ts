// Checks for the mistakes of a module that its source text does not show. Only counted code calls this file.
//
// A guard charges nothing, and returns its value unchanged or throws. Whether it throws never depends on earlier commands, so a
// command with such a mistake fails on all replicas, instead of giving them different results.
import { runningTally } from "./tally.ts";

// biome-ignore lint/suspicious/noExplicitAny: counted code passes values of any type
type Any = any;

const isObject = (value: unknown): value is object =>
  typeof value === "function" || (typeof value === "object" && value !== null);

/** Returns the values of an object's own properties, without calling a getter. */
const ownValuesOf = (holder: object, isWanted: (key: string | symbol) => boolean): unknown[] =>
  Reflect.ownKeys(holder).flatMap((key) =>
    isWanted(key) ? [Object.getOwnPropertyDescriptor(holder, key)?.value] : [],
  );

let builtInMethods: ReadonlySet<unknown> | undefined;

/** Returns the built-in methods that the build must see by name, because it charges for them, checks them or refuses them. */
function findBuiltInMethods(): ReadonlySet<unknown> {
  const collections = [Array, Map, Set, WeakMap, WeakSet, ArrayBuffer, Uint8Array];
  const classes = [...collections, Object.getPrototypeOf(Uint8Array), Function, Iterator, RegExp];
  const prototypes = [...classes, String, Number, BigInt, TextEncoder, TextDecoder].map(({ prototype }) => prototype);
  const methods = new Set(prototypes.flatMap((prototype) => ownValuesOf(prototype, () => true)));
  for (const bits of [16, 32, 64] as const) methods.add(DataView.prototype[`setFloat${bits}`]);
  // `value[Symbol.iterator]()` has no other spelling, and takes constant time.
  for (const prototype of prototypes) methods.delete(prototype[Symbol.iterator]);
  return methods;
}

/** Throws if `callee` is a built-in method. The build uses it for `callee.call`, `callee.apply` and `callee.bind`. */
export function calledIndirectly<T>(callee: T): T {
  builtInMethods ??= findBuiltInMethods();
  if (typeof callee === "function" && builtInMethods.has(callee))
    throw new TypeError(`an indirect call of the built-in method ${callee.name} has no price; call it by its name`);
  return callee;
}

/** Replaces `value[key]` in the call `value[key](…)`. Throws if that is a built-in method. */
export function methodAt(value: Any, key: Any): Any {
  const method = calledIndirectly(value[key]);
  return typeof method === "function" ? Function.prototype.bind.call(method, value) : method;
}

/** The regular expressions with the flag `g` or `y` that were created outside of a unit of work, such as at the top level. */
const keptPatterns = new WeakSet<RegExp>();

/** Notes whether a new regular expression outlives the units of work that use it. */
export function newPattern(pattern: RegExp): RegExp {
  if (runningTally() === undefined && (pattern.global || pattern.sticky)) keptPatterns.add(pattern);
  return pattern;
}

/** Throws if a unit of work would continue a search at the position where an earlier unit has left `pattern`. */
export function continued<T>(pattern: T): T {
  if (keptPatterns.has(pattern as RegExp) && runningTally() !== undefined)
    throw new TypeError("a pattern with the flag g or y keeps its position between commands; create it in the command");
  return pattern;
}

/** Like `continued`, for `match` and `replace`. They start at the beginning of the text if the pattern has the flag `g`. */
export function continuedUnlessGlobal<T>(pattern: T): T {
  return pattern instanceof RegExp && !pattern.global ? continued(pattern) : pattern;
}

/**
 * Throws if a top-level variable holds an iterator or a generator, also inside objects and collections, because each use changes
 * it. A file calls this function when its top level has run. Closures and private fields are out of reach.
 */
export function checkKept(file: string, variables: Readonly<Record<string, unknown>>): void {
  const seen = new Set<object>();
  for (const [name, root] of Object.entries(variables)) {
    const waiting = [root];
    while (waiting.length > 0) {
      const value = waiting.pop();
      if (!isObject(value) || ArrayBuffer.isView(value) || seen.has(value)) continue;
      seen.add(value);
      if (value instanceof Iterator) {
        const message = `${file}: '${name}' holds an iterator, which keeps state between commands; create it in the command`;
        throw Object.assign(new TypeError(message), { code: "uncountable" });
      }
      if (value instanceof Map || value instanceof Set) for (const entry of value) waiting.push(entry);
      // The prototype of a generator function inherits from `Iterator`, but has no position.
      for (const part of ownValuesOf(value, (key) => key !== "prototype")) waiting.push(part);
    }
  }
}
