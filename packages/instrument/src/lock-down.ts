// Freezes all built-in objects of the realm in which this file runs, with the library `ses`. It must not run in the host's realm.
//
// V8 has fast paths that depend on the built-in prototypes of all realms of a thread. If one realm redefines `constructor` of
// `RegExp.prototype` or the iterator of arrays, the embedding program loses these paths too, and `replace` takes ten times as long.
// The defaults of `ses` do both. So this file hides `RegExp` from `ses`, and selects the overridable properties itself.

interface Ses {
  repairIntrinsics(options: object): void;
  hardenIntrinsics(): void;
  readonly harden: Harden;
  readonly Compartment: new () => { readonly globalThis: typeof globalThis };
}

/** Freezes a value and all objects that are reachable from it. */
export type Harden = <T>(value: T) => T;

const OPTIONS = {
  // The log needs the stack trace of a defect.
  errorTaming: "unsafe-debug",
  overrideTaming: "min",
  evalTaming: "no-eval",
  reporting: "none",
  errorTrapping: "none",
  unhandledRejectionTrapping: "none",
};
const REMOVED_GLOBALS: readonly unknown[] = ["Compartment", "eval", "harden", "lockdown"];

/**
 * Freezes the realm, and leaves it only those globals that `ses` considers free of state and of I/O, and the `added` ones.
 * `loadSes` runs the text of `ses` in the realm.
 */
export function lockDown(loadSes: () => void, added: object): Harden {
  const pattern = hideRegExp();
  loadSes();
  const ses = globalThis as unknown as Ses;
  ses.repairIntrinsics(OPTIONS);
  for (const { prototype } of [Object, Error, RangeError, SyntaxError, TypeError]) allowOverrides(prototype);
  // A value that one command assigns to these settings would stay for the next command.
  for (const name of ["prepareStackTrace", "stackTraceLimit"])
    Object.defineProperty(Error.prototype.constructor, name, { get() {}, set() {} });
  ses.hardenIntrinsics();

  // The code runs in the realm's own global scope. A compartment would refuse each text that contains `import(`, even in a comment.
  const { Compartment, harden } = ses;
  const shared = new Compartment().globalThis;
  // Packages use `Function.prototype`. Its constructor now throws, instead of compiling a text.
  const own = { globalThis, RegExp: pattern, Function: Function.prototype.constructor };
  const names = Object.getOwnPropertyNames(shared).filter((name) => !REMOVED_GLOBALS.includes(name));
  const globals = { ...Object.fromEntries(names.map((name) => [name, Reflect.get(shared, name)])), ...own };
  for (const name of Reflect.ownKeys(globalThis))
    if (Object.hasOwn(globals, name)) Reflect.set(globalThis, name, Reflect.get(globals, name));
    else Reflect.deleteProperty(globalThis, name);
  harden(Object.assign(globalThis, added));
  return harden;
}

/** Replaces the global `RegExp` by a stand-in that `ses` may change. Returns the real class, without its state. */
function hideRegExp(): RegExpConstructor {
  const real = RegExp;
  function standIn(source: string, flags?: string): RegExp {
    return new real(source, flags);
  }
  Object.defineProperties(standIn.prototype, Object.getOwnPropertyDescriptors(real.prototype));
  Object.defineProperty(standIn, Symbol.species, Object.getOwnPropertyDescriptor(real, Symbol.species)!);
  Reflect.set(globalThis, "RegExp", standIn);
  // These accessors, such as `RegExp.$1`, return parts of the last match in the realm.
  for (const [name, { get }] of Object.entries(Object.getOwnPropertyDescriptors(real)))
    if (get !== undefined) Reflect.deleteProperty(real, name);
  Reflect.deleteProperty(real.prototype, "compile");
  return real;
}

/**
 * Lets an assignment create an own property with the name of a property of `prototype`. JavaScript refuses that if the prototype is
 * frozen, so `counts[word] = 1` would throw for the word `constructor`.
 */
function allowOverrides(prototype: object): void {
  for (const [name, { value, writable }] of Object.entries(Object.getOwnPropertyDescriptors(prototype)))
    if (writable === true)
      Object.defineProperty(prototype, name, {
        // `harden` reaches the value only through a property.
        get: Object.assign(() => value, { value }),
        set(assigned) {
          Object.defineProperty(this, name, { value: assigned, writable: true, enumerable: true, configurable: true });
        },
      });
}
