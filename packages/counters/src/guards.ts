// Guards against the mistakes of a module that its source text does not show. Only counted code calls this file.
//
// A guard either makes the mistake harmless, or throws. What it does never depends on earlier commands, so all replicas get the
// same result.
import { ENTRY_BYTES } from "./sizes.ts";
import { charge, runningTally } from "./tally.ts";

// biome-ignore lint/suspicious/noExplicitAny: counted code passes values of any type
type Any = any;

const isObject = (value: unknown): value is object =>
  typeof value === "function" || (typeof value === "object" && value !== null);

/** Returns the values of an object's own properties, without calling a getter. */
const ownValuesOf = (holder: object, isWanted: (key: string | symbol) => boolean): unknown[] =>
  Reflect.ownKeys(holder).flatMap((key) =>
    isWanted(key) ? [Object.getOwnPropertyDescriptor(holder, key)?.value] : [],
  );

const CLASSES: readonly Any[] = [
  ...[Array, Map, Set, WeakMap, WeakSet, ArrayBuffer, Uint8Array, Object.getPrototypeOf(Uint8Array)],
  ...[Function, Iterator, RegExp, String, Number, BigInt, TextEncoder, TextDecoder],
];

/** The built-in methods that the build must see by name, because it charges for them, checks them or refuses them. */
const BUILT_IN_METHODS = new Set(CLASSES.flatMap(({ prototype }) => ownValuesOf(prototype, () => true)));
for (const bits of [16, 32, 64] as const) BUILT_IN_METHODS.add(DataView.prototype[`setFloat${bits}`]);
// `value[Symbol.iterator]()` has no other spelling, and takes constant time.
for (const { prototype } of CLASSES) BUILT_IN_METHODS.delete(prototype[Symbol.iterator]);

/** The objects that a client can reach in `table[kind][name](…)`, with the kind `constructor` or `__proto__`. */
const BUILT_IN_HOLDERS = new Set([...CLASSES, Object].flatMap((each) => [each, each.prototype]));

function refuseCall({ name }: Any): never {
  throw new TypeError(`an indirect call of the built-in method ${name} has no price; call it by its name`);
}

/** Throws if `callee` is a built-in method. The build uses it for `callee.call`, `callee.apply` and `callee.bind`. */
export function calledIndirectly<T>(callee: T): T {
  return typeof callee === "function" && BUILT_IN_METHODS.has(callee) ? refuseCall(callee) : callee;
}

/** Replaces `value[key]` in the call `value[key](…)`. Throws if that is a built-in method. */
export function methodAt(value: Any, key: Any): Any {
  const method = calledIndirectly(value[key]);
  if (typeof method !== "function") return method;
  return BUILT_IN_HOLDERS.has(value) ? refuseCall(method) : Function.prototype.bind.call(method, value);
}

/** For each regular expression, the `Tally.positions` of the unit of work that has used it last. */
const lastUsers = new WeakMap<RegExp, WeakMap<RegExp, number>>();

/**
 * Gives a regular expression the `lastIndex` that the running unit of work has left in it, which is 0 at first. Returns `value`
 * unchanged. A pattern with the flag `g` or `y` can outlive a command, and would otherwise carry its position to the next one.
 */
export function positioned<T>(value: T): T {
  if (!(value instanceof RegExp)) return value;
  const tally = runningTally();
  if (tally === undefined) return value;
  const positions = (tally.positions ??= new WeakMap());
  const lastUser = lastUsers.get(value);
  if (lastUser === positions) return value;
  // If this unit fills a cache, the last user is only paused. It then finds its position again, and pays nothing for that.
  lastUser?.set(value, value.lastIndex);
  if (!positions.has(value)) charge(128, 3 * ENTRY_BYTES);
  const position = positions.get(value) ?? 0;
  // A frozen pattern refuses even the assignment of its own value.
  if (value.lastIndex !== position) value.lastIndex = position;
  lastUsers.set(value, positions);
  return value;
}

/** Like `positioned`, for the arguments in a spread. */
export const allPositioned = (values: Iterable<unknown>): unknown[] => Array.from(values, positioned);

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
      const parts = Array.isArray(value) ? Object.values(value) : ownValuesOf(value, (key) => key !== "prototype");
      for (const part of parts) if (isObject(part)) waiting.push(part);
    }
  }
}
