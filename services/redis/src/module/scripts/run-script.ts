// Runs Lua scripts and functions for EVAL and FCALL.
//
// Nothing of a run remains except what it wrote with `redis.call`: variables outside of functions would otherwise differ
// between replicas. A script that fails keeps its earlier writes, as in Redis. One that exceeds a limit is undone.

import {
  LimitError,
  type Limits,
  LuaEngine,
  LuaError,
  type LuaFunction,
  LuaSyntaxError,
  LuaTable,
  type LuaValue,
  listOf,
  protect,
  type Script,
} from "@quorate/lua";
import {
  ByteMap,
  type ByteString,
  COMPILED_BYTES_MAX,
  COMPILED_MAX,
  type CommandContext,
  cached,
  type ErrorReply,
  OverBudget,
  type Reply,
  type ScriptHandle,
  sha1,
  verbatimReply,
  withoutLineBreaks,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { toReply } from "./convert.ts";
import { createRedisLibrary, LibraryError, loadingLibrary, type RunningScript } from "./redis-library.ts";

/**
 * The number of steps of the Lua runtime that take as long as one step of the state machine. The Lua runtime counts work in its
 * own, smaller steps.
 */
const STEPS_PER_STEP = 10;
/** The steps that a `redis.call` costs, in addition to those of the command that it runs. */
const CALL_STEPS = 2;
/** The limit on the total size of the strings and tables that a script may create. */
export const SCRIPT_MEMORY_BYTES: number = 128 * 1024 * 1024;
/** The bytes that are charged to a script's memory limit for each element of its reply, in addition to the element's text. */
const ELEMENT_BYTES = 128;

/** The flags of scripts and functions. */
export const SCRIPT_FLAGS: readonly string[] = [
  "no-writes",
  "allow-oom",
  "allow-stale",
  "no-cluster",
  "allow-cross-slot-keys",
];

/**
 * The single Lua interpreter that runs all scripts. Its fields are set anew whenever a script begins, so no state of one script
 * reaches the next.
 */
class Interpreter {
  readonly engine = new LuaEngine();
  running: RunningScript | undefined;
  /**
   * The number of Lua steps that the running script had available after the latest call of `grant`. The steps that it has used
   * since then are derived from this.
   */
  #granted = 0;

  run<Result>(running: RunningScript, run: () => Result): Result {
    this.running = running;
    try {
      return run();
    } finally {
      this.running = undefined;
    }
  }

  /**
   * Gives the script all steps that the current command has left. A script and the commands that it calls share the step limit of
   * one command.
   */
  grant({ meter }: CommandContext): void {
    this.#granted = meter.stepsLeft * STEPS_PER_STEP;
    this.engine.runtime.grant(this.#granted);
  }

  get usedSteps(): number {
    return Math.ceil((this.#granted - this.engine.runtime.steps) / STEPS_PER_STEP);
  }
}

const interpreter = new Interpreter();
const { engine } = interpreter;
const redis = createRedisLibrary(
  engine.runtime,
  () => interpreter.running!,
  (work, words = []) => {
    const running = interpreter.running!;
    const { context } = running;
    context.meter.step(CALL_STEPS);
    context.meter.step(interpreter.usedSteps);
    try {
      return work(running, words);
    } finally {
      interpreter.grant(context);
    }
  },
);

export interface Call {
  /** The name that error messages show: the script's SHA-1, or the function's name. */
  readonly name: string;
  readonly keys: readonly ByteString[];
  readonly args: readonly ByteString[];
  readonly isReadonly: boolean;
  readonly mayExceedMemory: boolean;
}

const COMPILED_LIMITS = { entries: COMPILED_MAX, keyBytes: COMPILED_BYTES_MAX };

/**
 * Compiles a Lua script or a function library. A first line that begins with `#!` is not compiled. If that line has the option
 * `name=`, with or without quotation marks, the source is compiled as a library.
 */
function compile({ source }: ScriptHandle): Script {
  const first = source.startsWith("#!") ? source.slice(0, source.indexOf("\n") >>> 0) : "";
  // The line numbers must not change.
  return engine.compile(
    source.slice(first.length),
    first.replaceAll('"', "").includes("name=") ? "user_function" : "user_script",
  );
}

/**
 * Compiles the text of a script or of a function library, and caches the result. Throws a `LuaSyntaxError` if the text is not
 * valid Lua.
 */
export const compileScript: (handle: ScriptHandle) => Script = cached(compile);

/**
 * Returns the SHA-1 of a script. The result is cached, because clients send the whole text on each new connection, and some with
 * each call.
 */
export const shaOfScript: (source: ByteString) => string = cached(sha1, COMPILED_LIMITS);

export function runScript(context: CommandContext, source: ByteString, call: Call): Reply {
  const handle = context.scripts.use(source, shaOfScript);
  let script: Script;
  try {
    script = compileScript(handle);
  } catch (error) {
    if (!(error instanceof LuaSyntaxError)) throw error;
    throw errors.scriptSyntax(error.message);
  }
  return run(context, script, call, { KEYS: listOf(call.keys), ARGV: listOf(call.args), redis, server: redis });
}

export interface RegisteredFunction {
  readonly name: ByteString;
  readonly callback: LuaFunction;
  readonly description: ByteString | undefined;
  readonly flags: readonly ByteString[];
}

/** Runs a function of a library. */
export function runFunction(context: CommandContext, library: ByteString, call: Call): Reply {
  const script = compileScript(context.scripts.use(library, shaOfScript));
  const registration = new Registration();
  const begin = (): LuaValue => {
    script.main();
    registration.isOver = true;
    engine.setGlobal("redis", redis);
    engine.setGlobal("server", redis);
    const { callback } = registration.functions.get(nameOf(call.name))!;
    return callback(listOf(call.keys), listOf(call.args)) as LuaValue;
  };
  return run(context, { ...script, main: begin }, call, { redis: registration.library, server: registration.library });
}

/** Returns the lookup key for a function name. Function names are case-insensitive, as in Redis. */
const nameOf = (name: ByteString): ByteString => name.toLowerCase();

/**
 * Runs the code of a function library (FUNCTION LOAD), and returns the functions that it registers, by name in lower case. Throws
 * if the code fails. If the library is being loaded for the first time (`isNew`), its top-level code may use no global except
 * `redis`, as in Redis.
 */
export function functionsOf(context: CommandContext, library: ByteString, isNew = false): ByteMap<RegisteredFunction> {
  const handle = context.scripts.use(library, shaOfScript);
  const { functions, library: redis } = new Registration();
  let script: Script;
  try {
    script = compileScript(handle);
  } catch (error) {
    if (!(error instanceof LuaSyntaxError)) throw error;
    throw errors.functionSyntax(error.message);
  }
  const run = (): void => {
    try {
      engine.run(script, {
        limits: limitsOf(context),
        seed: () => 0,
        globals: { redis, server: redis },
        isBare: isNew,
      });
    } catch (error) {
      if (!(error instanceof LuaError)) throw error;
      const text = textOf(error.value);
      throw errors.registrationFailed(error instanceof LibraryError ? text : `ERR ${text}`);
    }
  };
  limited(context, run, errors.functionLoadTimeout.reply);
  if (functions.size === 0) throw errors.noFunctions();
  return functions;
}

/** Collects the functions that a Lua library registers with `redis.register_function` while its top-level code runs. */
class Registration {
  readonly functions = new ByteMap<RegisteredFunction>();
  /** The Lua table that the function library's top-level code sees as the global variable `redis`. */
  readonly library: LuaTable;
  isOver = false;

  constructor() {
    this.library = loadingLibrary((...args) => {
      if (this.isOver) throw new LibraryError(errors.registerTooLate.reply());
      const found = registeredFunction(args);
      const name = nameOf(engine.runtime.scanned(found.name));
      if (this.functions.has(name)) throw new LibraryError(errors.registerTwice.reply());
      this.functions.set(name, found);
      return [];
    });
    protect(this.library);
  }
}

const ARGUMENTS = ["function_name", "callback", "description", "flags"];

function registeredFunction(args: readonly LuaValue[]): RegisteredFunction {
  if (args.length < 1 || args.length > 2) throw new LibraryError(errors.registerArity.reply());
  const [first, callback] = args;
  if (args.length === 1) return namedFunction(first);
  if (typeof first !== "string") throw new LibraryError(errors.registerName.reply());
  if (typeof callback !== "function") throw new LibraryError(errors.registerCallback.reply());
  return { name: checkedName(first), callback, description: undefined, flags: [] };
}

function namedFunction(table: LuaValue): RegisteredFunction {
  if (!(table instanceof LuaTable)) throw new LibraryError(errors.registerNotATable.reply());
  const { runtime } = engine;
  for (let entry = runtime.next(table, undefined); entry !== undefined; entry = runtime.next(table, entry[0]))
    if (!ARGUMENTS.includes(entry[0] as string)) throw new LibraryError(errors.registerUnknownArgument.reply());
  const [name, callback, description, flags] = ARGUMENTS.map((field) => table.get(field));
  const wrongType = (field: string, type: string): LibraryError =>
    new LibraryError(errors.registerArgumentType.reply(field, type));
  if (name !== undefined && typeof name !== "string") throw wrongType("function_name", "string");
  if (description !== undefined && typeof description !== "string") throw wrongType("description", "string");
  if (callback !== undefined && typeof callback !== "function") throw wrongType("callback", "function");
  if (flags !== undefined && !(flags instanceof LuaTable)) throw new LibraryError(errors.registerFlagsType.reply());
  if (name === undefined) throw new LibraryError(errors.registerNameMissing.reply());
  if (callback === undefined) throw new LibraryError(errors.registerCallbackMissing.reply());
  const words = runtime.copied(flags?.array ?? []);
  if (!words.every((flag) => SCRIPT_FLAGS.includes(flag as string)))
    throw new LibraryError(errors.registerUnknownFlag.reply());
  // Copy the flags, because the script can change its table afterwards.
  return { name: checkedName(name), callback, description, flags: SCRIPT_FLAGS.filter((flag) => words.includes(flag)) };
}

function checkedName(name: ByteString): ByteString {
  if (/^[A-Za-z0-9_]+$/.test(name)) return name;
  throw new LibraryError(errors.libraryName.reply());
}

function run(context: CommandContext, script: Script, call: Call, globals: Record<string, LuaValue>): Reply {
  const running: RunningScript = { context, isReadonly: call.isReadonly, protocol: 2 };
  const execute = (): Reply => {
    try {
      const result = engine.run(script, {
        limits: limitsOf(context),
        seed: () => context.random.below(2 ** 32),
        globals,
      });
      return toReply(result, running.protocol, (bytes = 0) => engine.runtime.allocate(ELEMENT_BYTES + bytes));
    } catch (error) {
      if (!(error instanceof LuaError)) throw error;
      return verbatimReply(failureText(error, script.chunk, call.name));
    }
  };
  return limited(context, () => context.scripts.run(call, () => interpreter.run(running, execute)));
}

const limitsOf = ({ meter }: CommandContext): Limits => ({
  steps: meter.stepsLeft * STEPS_PER_STEP,
  memoryBytes: SCRIPT_MEMORY_BYTES,
  onLong: () => meter.reportLong(),
});

function limited<Result>(context: CommandContext, run: () => Result, refusal?: () => ErrorReply): Result {
  const { meter } = context;
  interpreter.grant(context);
  try {
    const result = run();
    meter.step(interpreter.usedSteps);
    return result;
  } catch (error) {
    // The work counts no matter how the script fails. Otherwise a commit could contain any number of such scripts.
    if (meter.stepsLeft > 0) meter.step(Math.min(meter.stepsLeft, interpreter.usedSteps));
    if (!(error instanceof LimitError)) throw error;
    if (refusal !== undefined) throw new OverBudget(refusal());
    // The meter throws the error that names the step limit.
    if (error.limit === "steps") meter.step(meter.stepsLeft + 1);
    throw new OverBudget(errors.scriptMemory.reply(SCRIPT_MEMORY_BYTES));
  }
}

/** Formats a script's error as Redis does: the message, the script's name, and the line. */
function failureText(error: LuaError, chunk: string, name: string): ByteString {
  const text = textOf(error.value);
  const line =
    (text.startsWith(`${chunk}:`) ? /^\w+:([0-9]+): /.exec(text)?.[1] : undefined) ?? engine.runtime.site.line;
  const isCoded = error instanceof LibraryError || error.value instanceof LuaTable;
  return withoutLineBreaks(`${isCoded ? text : `ERR ${text}`} script: ${name}, on @${chunk}:${line}.`);
}

function textOf(value: LuaValue): ByteString {
  const text = value instanceof LuaTable ? value.get("err") : value;
  return typeof text === "string" ? text : typeof text === "number" ? String(text) : "unknown error";
}
