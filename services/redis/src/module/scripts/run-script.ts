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
  scriptSize,
  sha1,
  verbatimReply,
  withoutLineBreaks,
} from "@quorate/machine";
import { errors } from "../errors.ts";
import { toReply } from "./convert.ts";
import { createRedisLibrary, LibraryError, loadingLibrary, type RunningScript } from "./redis-library.ts";

/** Script steps that take as long as a step of the machine. */
const STEPS_PER_STEP = 10;
/** Steps of a `redis.call`, besides those of the command that it runs. */
const CALL_STEPS = 2;
/** Size of the strings and tables that a script may create. */
export const SCRIPT_MEMORY_BYTES: number = 128 * 1024 * 1024;
/** Memory of an element of a reply, besides its text. */
const ELEMENT_BYTES = 128;

/** The flags of scripts and functions. */
export const SCRIPT_FLAGS: readonly string[] = [
  "no-writes",
  "allow-oom",
  "allow-stale",
  "no-cluster",
  "allow-cross-slot-keys",
];

/** The interpreter of all scripts. Each script sets the fields when it begins, so nothing of one script reaches the next. */
class Interpreter {
  readonly engine = new LuaEngine();
  running: RunningScript | undefined;
  /** Steps that the running script had when it got its share of the budget. */
  #granted = 0;

  run<Result>(running: RunningScript, run: () => Result): Result {
    this.running = running;
    try {
      return run();
    } finally {
      this.running = undefined;
    }
  }

  /** A script and the commands that it calls share the steps of one command. */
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
  (run) => {
    const { context } = interpreter.running!;
    context.meter.step(CALL_STEPS);
    context.meter.step(interpreter.usedSteps);
    try {
      return run();
    } finally {
      interpreter.grant(context);
    }
  },
);

export interface Call {
  /** In error messages: the script's SHA-1, or the function's name. */
  readonly name: string;
  readonly keys: readonly ByteString[];
  readonly args: readonly ByteString[];
  readonly isReadonly: boolean;
  readonly mayExceedMemory: boolean;
}

const COMPILED_LIMITS = { entries: COMPILED_MAX, keyBytes: COMPILED_BYTES_MAX };

/** The first line can name the engine. Only that of a function library has the option `name`, which may be in quotation marks. */
function compile(source: ByteString): Script {
  const first = source.startsWith("#!") ? source.slice(0, source.indexOf("\n") >>> 0) : "";
  // The line numbers must not change.
  return engine.compile(
    source.slice(first.length),
    first.replaceAll('"', "").includes("name=") ? "user_function" : "user_script",
  );
}

/** Compiles the text of a script or of a function library. Throws a `LuaSyntaxError`. */
export const compileScript: (source: ByteString) => Script = cached(compile, {
  ...COMPILED_LIMITS,
  sizeOf: scriptSize,
});

/** The SHA-1 of a script. Clients send the whole text on each new connection, and some with each call. */
export const shaOfScript: (source: ByteString) => string = cached(sha1, COMPILED_LIMITS);

export function runScript(context: CommandContext, source: ByteString, call: Call): Reply {
  context.scripts.use(source, shaOfScript);
  let script: Script;
  try {
    script = compileScript(source);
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
  context.scripts.use(library, shaOfScript);
  const script = compileScript(library);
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

/** Redis finds functions by their names in any case. */
const nameOf = (name: ByteString): ByteString => name.toLowerCase();

/**
 * The functions that a library registers, by name in lower case. Throws if it fails. A new library may use
 * only `redis` outside of its functions, as in Redis.
 */
export function functionsOf(context: CommandContext, library: ByteString, isNew = false): ByteMap<RegisteredFunction> {
  context.scripts.use(library, shaOfScript);
  const { functions, library: redis } = new Registration();
  let script: Script;
  try {
    script = compileScript(library);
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

/** Collects the functions of a library while its text runs. */
class Registration {
  readonly functions = new ByteMap<RegisteredFunction>();
  /** The global `redis` until the text of the library has run. */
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
  // A new list: the script can change its table afterwards.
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
    // The work counts however the script fails. Otherwise a commit could contain any number of such scripts.
    if (meter.stepsLeft > 0) meter.step(Math.min(meter.stepsLeft, interpreter.usedSteps));
    if (!(error instanceof LimitError)) throw error;
    if (refusal !== undefined) throw new OverBudget(refusal());
    // The meter throws the error that names the step limit.
    if (error.limit === "steps") meter.step(meter.stepsLeft + 1);
    throw new OverBudget(errors.scriptMemory.reply(SCRIPT_MEMORY_BYTES));
  }
}

/** The error of Redis: the message, the script, and the line. */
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
