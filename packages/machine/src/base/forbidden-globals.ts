// Removes global functions that depend on time, randomness or locale while a command runs under the determinism check. They are
// available while the store reads, because a store adapter may need them.
import { InvariantError } from "@quorate/core";

/**
 * Returns the globals and methods that a module must not use, because their results differ between replicas. Each item has the
 * object that holds the property, the property's name, and a label for error messages.
 */
function forbidden(): [object: object, name: string, label: string][] {
  const globals = [
    "Date",
    "Intl",
    "setTimeout",
    "setInterval",
    "setImmediate",
    "queueMicrotask",
    "performance",
    "crypto",
    "fetch",
    "process",
  ];
  const localised: [object, string][] = [
    [String.prototype, "String.prototype"],
    [Number.prototype, "Number.prototype"],
    [Array.prototype, "Array.prototype"],
    [BigInt.prototype, "BigInt.prototype"],
  ];
  return [
    ...globals.map((name): [object, string, string] => [globalThis, name, name]),
    [Math, "random", "Math.random"],
    [String.prototype, "localeCompare", "localeCompare"],
    [String.prototype, "toLocaleUpperCase", "toLocaleUpperCase"],
    [String.prototype, "toLocaleLowerCase", "toLocaleLowerCase"],
    ...localised.map(([object, label]): [object, string, string] => [
      object,
      "toLocaleString",
      `${label}.toLocaleString`,
    ]),
  ];
}

/**
 * The functions that make the forbidden globals, such as `Date`, throw on access (`set`), and that restore them (`lift`).
 * Undefined unless a command runs under the determinism check.
 */
let traps: { set(): void; lift(): void } | undefined;

export function isGuarded(): boolean {
  return traps !== undefined;
}

/**
 * Runs a function, such as a method of the store, with all globals available. It is for use inside `forbidGlobals`, which makes
 * globals that differ between replicas, such as `Date`, throw on access.
 */
export function allowGlobals<T>(run: () => T): T {
  const set = traps;
  set?.lift();
  try {
    return run();
  } finally {
    set?.set();
  }
}

/**
 * Calls `run` while globals that differ between replicas, such as `Date` and `Math.random`, throw on access. If `run` has used
 * one, this function throws even if `run` has caught that error.
 */
export function forbidGlobals<T>(command: string, run: () => T): T {
  // The traps of the outer command are still installed.
  if (traps !== undefined) return run();
  let used: string | undefined;
  const trapped = forbidden().flatMap(([object, name, label]) => {
    const descriptor = Object.getOwnPropertyDescriptor(object, name);
    if (descriptor?.configurable !== true) return [];
    const get = (): never => {
      used ??= label;
      throw new InvariantError(`${command} used ${label}: time, randomness and locale differ between replicas`);
    };
    return [{ object, name, descriptor, trap: { configurable: true, get } }];
  });
  traps = {
    set: () => {
      for (const { object, name, trap } of trapped) Object.defineProperty(object, name, trap);
    },
    lift: () => {
      for (const { object, name, descriptor } of trapped) Object.defineProperty(object, name, descriptor);
    },
  };
  traps.set();
  try {
    return run();
  } finally {
    traps.lift();
    traps = undefined;
    if (used !== undefined)
      // biome-ignore lint/correctness/noUnsafeFinally: a forbidden use must not be hidden by the command's own error.
      throw new InvariantError(`${command} used ${used}: take the time and random numbers from its context`);
  }
}
