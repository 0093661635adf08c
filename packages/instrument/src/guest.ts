// The side of the border that runs inside the frozen realm. `realm.ts` is the side of the host.
//
// A module gets only objects of this realm. Objects of the host stay in the variables of this file and of the prices. Each call of the
// host is inside a `try`, so that no error of the host reaches the module either.
//
// An exceeded limit, a stack overflow or a failure of the host becomes the `failure` of the running command. From then on, each `catch`
// and `finally` of counted code throws, and the command ends with that failure even if an npm package has caught the exception.
import { isStackOverflow, type Tally } from "@quorate/counters";
import type * as allPrices from "@quorate/counters/prices";
import type { ApplicationModule, Json, ModuleContext, ModuleOptions, ModuleState } from "@quorate/machine";
import { copyOf, requireOf } from "./border.ts";
import { lockDown } from "./lock-down.ts";

type Prices = typeof allPrices;

/** A file that esbuild has bundled, as a function that evaluates it. */
export type Evaluate = (
  module: { exports: unknown },
  require: (name: string) => unknown,
  prices?: Omit<Prices, "counters">,
  counters?: Prices["counters"],
) => void;

export interface Host {
  loadSes(): void;
  readonly evaluatePrices: Evaluate;
  readonly counters: Prices["counters"];
  runningTally(): Tally | undefined;
  charge(ops: number, bytes: number): void;
  empty(): void;
  /** Copies plain data into the host's realm. */
  receive<T>(value: T): T;
  /** Calls `request`. Returns an error that a module may catch, and throws any other error. */
  attempt<T>(request: () => T): { readonly value: T } | { readonly error: Error };
  readonly TextEncoder: typeof TextEncoder;
  readonly TextDecoder: typeof TextDecoder;
}

export interface Guest {
  readonly Error: ErrorConstructor;
  readonly Refusal: new (message: string) => Error & { readonly code: string };
  /** Runs the top level of a module's files, and nothing else. */
  tryTopLevel(evaluate: Evaluate): void;
  /** Runs the top level, and then one command of the `index`th module that it defines. Returns the reply in the host's realm. */
  run(
    evaluate: Evaluate,
    index: number,
    word: string,
    state: ModuleState,
    args: readonly string[],
    context: ModuleContext,
  ): Json | undefined;
}

interface Command {
  readonly tally: Tally | undefined;
  failure: { readonly error: unknown } | undefined;
}

let host: Host;
let prices: Omit<Prices, "counters">;
/** The innermost running command. A command can call a command of a module. */
let running: Command | undefined;
/** For each error that stands for an error of the host, that error. If the module does not catch it, it is the reply. */
const originals = new WeakMap<object, Error>();
const STOPPED = new Error("the command was stopped");

/** Makes an error the failure of the running command. Returns the exception that unwinds the module's code. */
function stop(error: unknown): Error {
  if (running !== undefined) running.failure ??= { error };
  return STOPPED;
}

function charge(ops: number, bytes: number): void {
  try {
    host.charge(ops, bytes);
  } catch (error) {
    throw stop(error);
  }
}

function empty(): void {
  try {
    host.empty();
  } catch (error) {
    throw stop(error);
  }
}

/** Runs a function that calls the host. */
function ask<T>(request: () => T): T {
  if (running === undefined) throw new TypeError("the command has ended");
  if (running.failure !== undefined) throw STOPPED;
  let outcome: ReturnType<typeof host.attempt<T>>;
  try {
    outcome = host.attempt(request);
  } catch (error) {
    throw stop(error);
  }
  if ("value" in outcome) return outcome.value;
  const { message, name } = outcome.error;
  const error = new ([TypeError, RangeError].find((each) => each.name === name) ?? Error)(message);
  originals.set(error, outcome.error);
  throw error;
}

const askForData = <T>(request: () => T): T => copyOf(ask(request), charge);

class Refusal extends Error {
  override readonly name: string = "Refusal";
  readonly code: string;

  constructor(message: string, code = "REFUSED") {
    super(message);
    this.code = code;
    prices.traced(this);
  }
}

class Encoder {
  readonly encoding = "utf-8";

  encode(text = ""): Uint8Array {
    return new Uint8Array(ask(() => new host.TextEncoder().encode(text)));
  }

  encodeInto(text: string, bytes: Uint8Array): object {
    return askForData(() => new host.TextEncoder().encodeInto(text, bytes));
  }
}

class Decoder {
  readonly #decoder: InstanceType<typeof TextDecoder>;
  readonly encoding: string;
  readonly fatal: boolean;
  readonly ignoreBOM: boolean;

  constructor(label?: string, options?: object) {
    this.#decoder = ask(() => new host.TextDecoder(label, options));
    this.encoding = this.#decoder.encoding;
    this.fatal = this.#decoder.fatal;
    this.ignoreBOM = this.#decoder.ignoreBOM;
  }

  decode(bytes?: Uint8Array, options?: object): string {
    return ask(() => this.#decoder.decode(bytes, options));
  }
}

/** The copy of an object has no `toString`, so all objects would become the same key. */
function wordOf<T>(word: T): T {
  if (Object(word) === word) throw new TypeError("a key or a word must be a string; convert the object with String()");
  return word;
}

const stateOf = (state: ModuleState): ModuleState => ({
  get: (key) => askForData(() => state.get(wordOf(key))),
  set: (key, value) => ask(() => state.set(wordOf(key), host.receive(value))),
  delete: (key) => ask(() => state.delete(wordOf(key))),
  entries: (options) => askForData(() => state.entries(host.receive(options))),
});

const contextOf = ({ author, call, index, level, random, time, user }: ModuleContext): ModuleContext => ({
  time,
  index,
  level,
  author,
  user,
  random: (bound) => ask(() => random(host.receive(bound))),
  call: (...words) => askForData(() => call(...words.map(wordOf))),
});

function modulesOf(evaluate: Evaluate): readonly ModuleOptions[] {
  const modules: ModuleOptions[] = [];
  const defineModule = (options: ModuleOptions): ApplicationModule => {
    modules.push(options);
    return { name: options.name, families: [] };
  };
  evaluate({ exports: {} }, requireOf({ defineModule, Refusal }), prices, host.counters);
  return modules;
}

/** Runs a function as a command. Throws the command's failure if it has one. */
function asCommand<T>(run: () => T): T {
  const outer = running;
  const command: Command = { tally: host.runningTally(), failure: undefined };
  running = command;
  try {
    const result = run();
    if (command.failure === undefined) return result;
  } catch (error) {
    command.failure ??= { error: originals.get(error as object) ?? error };
  } finally {
    running = outer;
  }
  throw command.failure.error;
}

/** Freezes the realm, and returns the functions that run modules in it. */
export function start(given: Host): Guest {
  host = given;
  const harden = lockDown(host.loadSes, { TextEncoder: Encoder, TextDecoder: Decoder });
  // The prices test the classes of values, and create values, so the realm needs its own copy. It charges the host's counters.
  const module = { exports: {} as Prices };
  host.evaluatePrices(module, () => ({ charge, counters: host.counters, empty, runningTally: () => running?.tally }));
  const { counters: _, ...functions } = module.exports;
  prices = harden({
    ...functions,
    caught(error) {
      if (isStackOverflow(error)) stop(error);
      if (running?.failure !== undefined) throw STOPPED;
      functions.caught(error);
    },
  });
  // `matchAll` returns a generator, whose prototype is not reachable from the function.
  harden([Refusal, STOPPED, prices.matchAll("", /./g)]);
  return {
    Error,
    Refusal,
    tryTopLevel: (evaluate) => void asCommand(() => modulesOf(evaluate)),
    run: (evaluate, index, word, state, args, context) =>
      asCommand(() => {
        const command = modulesOf(evaluate)[index]!.commands[word]!;
        const run = typeof command === "function" ? command : command.run;
        return host.receive(run(stateOf(state), copyOf(args, charge), contextOf(context)));
      }),
  };
}
