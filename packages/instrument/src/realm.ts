// Runs the modules of `defineModule` so that they cannot keep state. Each command evaluates the module's files again, in a realm whose
// built-in objects are frozen. This file is the host's side of the border, and `guest.ts` is the other side.
//
// The realm guards against mistakes. It is no sandbox for hostile code.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { isPromise } from "node:util/types";
import { constants, createContext, runInContext } from "node:vm";
import { charge, isStackOverflow, runningTally, Tally } from "@quorate/counters";
import * as prices from "@quorate/counters/prices";
import {
  DeclaredError,
  defineModule,
  type Json,
  type Module,
  type ModuleCommand,
  type ModuleOptions,
  OverBudget,
  Refusal,
} from "@quorate/machine";
import { checkDepth } from "@quorate/machine/internals";
import { copyOf, requireOf } from "./border.ts";
import type { Evaluate, Guest, Host, start } from "./guest.ts";

/** All that a program needs to run a module's file, without a compiler. Each text is the source of an `Evaluate`. */
export interface ModuleBundle {
  /** The name of the bundle in messages and stack traces. */
  readonly url: string;
  readonly text: string;
  /** The number of syntax nodes outside of functions, including those of npm packages. */
  readonly topLevelNodes: number;
  readonly guestText: string;
  readonly pricesText: string;
}

/** The price of evaluating one syntax node of the top level, in ops of about 4 ns and in bytes. */
const NODE_OPS = 4;
const NODE_BYTES = 32;
/** The limits of the top level while the module is loaded: about one second, and 256 MiB. */
const LOAD_OPS = 2 ** 28;
const LOAD_BYTES = 2 ** 28;
/** The cost of a top level from which the loader warns: in ops, and in CPU time, which also covers the loops of npm packages. */
const EXPENSIVE_OPS = 25_000;
const EXPENSIVE_MICROSECONDS = 2_000;

interface Realm {
  readonly guest: Guest;
  compile(text: string, filename: string): Evaluate;
}

/** All modules of a thread share one realm, because nothing in it can change. */
let realm: Realm | undefined;

/**
 * Returns the exports of a module's file. The file also runs once in the host's realm, so its other exports are ordinary values.
 * There, `defineModule` returns a module whose commands run in the frozen realm.
 */
export function loadModules(bundle: ModuleBundle): Record<string, unknown> {
  realm ??= createRealm(bundle);
  const { guest } = realm;
  const evaluate = realm.compile(bundle.text, bundle.url);
  const enter = <T>(run: () => T): T => {
    charge(NODE_OPS * bundle.topLevelNodes, NODE_BYTES * bundle.topLevelNodes);
    try {
      return run();
    } catch (error) {
      throw receiveError(error, guest);
    }
  };
  measureTopLevel(bundle.url, () => enter(() => guest.tryTopLevel(evaluate)));

  let count = 0;
  let isLoaded = false;
  const defineInRealm = (options: ModuleOptions): Module => {
    if (isLoaded)
      throw new TypeError(`${bundle.url}: call defineModule at the top level, which runs again for each command`);
    const index = count++;
    const commands = Object.entries(options.commands).map(([word, command]) => {
      const run: ModuleCommand = (state, args, context) =>
        enter(() => guest.run(evaluate, index, word, state, args, context));
      return [word, typeof command === "function" ? run : { ...command, run }];
    });
    const { families } = defineModule({ name: options.name, commands: Object.fromEntries(commands) });
    // Only the original functions show whether the commands are counted code.
    return { ...defineModule(options), families };
  };
  const module = { exports: {} };
  const require = requireOf({ defineModule: defineInRealm, Refusal });
  // biome-ignore lint/security/noGlobalEval: the text is the caller's own module; Node.js applies source maps to such code
  (globalThis.eval(`${bundle.text}//# sourceURL=${bundle.url}`) as Evaluate)(module, require, prices, prices.counters);
  isLoaded = true;
  return module.exports;
}

function createRealm({ guestText, pricesText }: ModuleBundle): Realm {
  const global = createContext(constants.DONT_CONTEXTIFY, { codeGeneration: { strings: false, wasm: false } });
  const compile = (text: string, filename: string): Evaluate => runInContext(text, global, { filename });
  const ses = createRequire(import.meta.url).resolve("ses");
  const host: Host = {
    loadSes: () => runInContext(readFileSync(ses, "utf8"), global, { filename: ses }),
    evaluatePrices: compile(pricesText, "quorate:prices"),
    counters: prices.counters,
    runningTally,
    charge,
    empty: prices.empty,
    receive,
    attempt,
    TextEncoder,
    TextDecoder,
  };
  const module = { exports: {} as { readonly start: typeof start } };
  compile(guestText, "quorate:guest")(module, requireOf({}));
  return { guest: module.exports.start(host), compile };
}

function receive<T>(value: T): T {
  if (typeof value !== "object" && typeof value !== "function") return value;
  // The kernel has its own error for an asynchronous command.
  if (isPromise(value)) return Promise.resolve() as T;
  // The copy is recursive, so a deep value must fail before it can overflow the stack.
  checkDepth(value as Json);
  return copyOf(value, charge);
}

function attempt<T>(request: () => T): { readonly value: T } | { readonly error: Error } {
  try {
    return { value: request() };
  } catch (error) {
    // Only these errors occur on all replicas alike, and leave the command able to continue.
    const isReply = error instanceof DeclaredError && !(error instanceof OverBudget);
    const isMisuse = (error instanceof TypeError || error instanceof RangeError) && !isStackOverflow(error);
    if (isReply || isMisuse) return { error };
    throw error;
  }
}

/** Returns the host's equivalent of a value that a command has thrown. */
function receiveError(error: unknown, guest: Guest): unknown {
  if (error instanceof Error) return error;
  if (error instanceof guest.Refusal) return new Refusal(String(error.message), String(error.code));
  if (!(error instanceof guest.Error)) return String(error);
  const copy = Object.assign(new Error(String(error.message)), { name: String(error.name) });
  // The first read of a stack runs the program's `Error.prepareStackTrace`, which must not happen inside a command.
  return Object.defineProperty(copy, "stack", { get: () => String(error.stack) });
}

/** Runs the top level, so that its errors show at the start of the program. Warns if it is too expensive for each command. */
function measureTopLevel(url: string, run: () => void): void {
  const exceeded = () => new RangeError(`${url}: the top level exceeds the limit of work or memory`);
  const measure = (): { readonly ops: number; readonly microseconds: number } => {
    const before = process.threadCpuUsage();
    const tally = new Tally({ exceeded, long() {} }, LOAD_OPS, LOAD_BYTES);
    try {
      run();
    } finally {
      tally.end();
    }
    const { system, user } = process.threadCpuUsage(before);
    return { ops: tally.ops, microseconds: user + system };
  };
  // The first runs include the compilation.
  const runs = [measure(), measure(), measure()];
  const microseconds = Math.min(...runs.map((each) => each.microseconds));
  if (runs[0]!.ops > EXPENSIVE_OPS || microseconds > EXPENSIVE_MICROSECONDS)
    process.emitWarning(
      `${url}: the top level is expensive, and runs again for each command; build tables only in the commands that need them, and import fewer packages`,
      { code: "QUORATE_EXPENSIVE_TOP_LEVEL" },
    );
}
