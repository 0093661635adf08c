// Removes global functions that depend on time, chance or locale while a guarded command runs. They are available while
// the store reads, because an adapter may need them.
import { InvariantError } from "@quorate/core";

/** The forbidden properties, each with its object and its name for error messages. */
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

/** Installs and removes the traps; undefined if no guarded command runs. */
let traps: { set(): void; lift(): void } | undefined;

export function isGuarded(): boolean {
  return traps !== undefined;
}

/** Runs a function of the store during a guarded command, with all globals available. */
export function allowGlobals<T>(run: () => T): T {
  const set = traps;
  set?.lift();
  try {
    return run();
  } finally {
    set?.set();
  }
}

/** Runs a command without the forbidden globals. Also throws if the command catches the error of a forbidden use. */
export function forbidGlobals<T>(command: string, run: () => T): T {
  // The traps of the outer command are still installed.
  if (traps !== undefined) return run();
  let used: string | undefined;
  const trapped = forbidden().flatMap(([object, name, label]) => {
    const descriptor = Object.getOwnPropertyDescriptor(object, name);
    if (descriptor?.configurable !== true) return [];
    const get = (): never => {
      used ??= label;
      throw new InvariantError(`${command} used ${label}: time, chance and locale are not the same on every replica`);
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
    // biome-ignore lint/correctness/noUnsafeFinally: a forbidden use must not be hidden by the command's own error.
    if (used !== undefined) throw new InvariantError(`${command} used ${used}: take time and chance from its context`);
  }
}
