// Guards against the mistakes of a module that its source text does not show. Only counted code calls this file.
//
// A guard is a check that the build inserts, and that charges no work or memory. Whether a guard throws never depends on earlier
// commands, so all replicas get the same result.
import { keepPattern } from "./positions.ts";

// biome-ignore lint/suspicious/noExplicitAny: counted code passes values of any type
type Any = any;

const isObject = (value: unknown): value is object =>
  typeof value === "function" || (typeof value === "object" && value !== null);

/** Returns the values of an object's own properties, without calling a getter. */
const ownValuesOf = (holder: object, isWanted: (key: string | symbol) => boolean): unknown[] =>
  Reflect.ownKeys(holder).flatMap((key) =>
    isWanted(key) ? [Object.getOwnPropertyDescriptor(holder, key)?.value] : [],
  );

const GLOBALS: Any = globalThis;
const CLASSES: readonly Any[] = [
  ...[Array, Map, Set, WeakMap, WeakSet, ArrayBuffer, Uint8Array, Object.getPrototypeOf(Uint8Array)],
  ...[Function, Iterator, RegExp, String, Number, BigInt, GLOBALS.TextEncoder, GLOBALS.TextDecoder],
];

/** The built-in methods that the build must see by name, because it charges for them, checks them or refuses them. */
const BUILT_IN_METHODS = new Set(CLASSES.flatMap(({ prototype }) => ownValuesOf(prototype, () => true)));
for (const bits of [16, 32, 64] as const) BUILT_IN_METHODS.add(DataView.prototype[`setFloat${bits}`]);
// `Buffer` is optional, because this package also runs in browsers.
for (const type of ["FloatBE", "FloatLE", "DoubleBE", "DoubleLE"])
  BUILT_IN_METHODS.add(GLOBALS.Buffer?.prototype[`write${type}`]);
// These methods stay allowed, because code can call them only with a computed key, and they take constant time.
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

/** Returns the values inside an object. */
function partsOf(value: object): readonly unknown[] {
  if (ArrayBuffer.isView(value)) return [];
  if (Array.isArray(value)) return Object.values(value);
  // The prototype of a generator function inherits from `Iterator`, but has no position.
  const fields = ownValuesOf(value, (key) => key !== "prototype");
  return value instanceof Map || value instanceof Set ? [...fields, ...value] : fields;
}

/**
 * Calls `visit` with each object that is reachable from `root` and not in `seen`. JavaScript offers no access to the variables of
 * a closure or to private fields, so the search misses their values.
 */
function visitObjects(root: unknown, seen: Set<object>, visit: (value: object) => void): void {
  const waiting = [root];
  while (waiting.length > 0) {
    const value = waiting.pop();
    if (!isObject(value) || seen.has(value)) continue;
    seen.add(value);
    try {
      visit(value);
      for (const part of partsOf(value)) if (isObject(part)) waiting.push(part);
    } catch {
      // A `Proxy` of a package can throw when it is examined. The module must still load, so the search skips that object.
    }
  }
}

/** The top-level values of all files that were loaded so far. */
const roots: unknown[] = [];
let isListingDue = false;

function listPatterns(): void {
  isListingDue = false;
  visitObjects(roots, new Set(), (value) => value instanceof RegExp && keepPattern(value));
}

/**
 * Examines the top-level variables of a file, when its top level has run. Throws if one holds an iterator or a generator, because
 * each use changes it. Passes each regular expression to `keepPattern`, also those in the named imports from packages.
 */
export function checkKept(file: string, variables: Readonly<Record<string, unknown>>, imported: unknown[]): void {
  const seen = new Set<object>();
  for (const [name, root] of Object.entries(variables)) {
    let hasIterator = false;
    visitObjects(root, seen, (value) => (hasIterator ||= value instanceof Iterator));
    if (!hasIterator) continue;
    const message = `${file}: '${name}' holds an iterator, which keeps state between commands; create it in the command`;
    throw Object.assign(new TypeError(message), { code: "uncountable" });
  }
  // A file can add a pattern to a value of an earlier file. So the search for patterns waits until the files that load
  // synchronously have run, and then covers the values of all files.
  roots.push(variables, imported);
  if (!isListingDue) void Promise.resolve().then(listPatterns);
  isListingDue = true;
}
