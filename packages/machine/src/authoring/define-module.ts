// User-defined modules: typed commands with their own state, executed like built-in commands. A module consists of
// plain functions over JSON values. This file converts them to command definitions.

import { InvariantError } from "@quorate/core";
import { isCounted } from "@quorate/counters";
import { userNameOf } from "../access/principals.ts";
import { type ByteString, textOf, utf8 } from "../base/byte-string.ts";
import { type CommandExample, NO_KEYS } from "../base/command.ts";
import { DeclaredError } from "../base/command-error.ts";
import { verbatimReply } from "../base/error-words.ts";
import { errors } from "../base/errors.ts";
import { array, bulk, double, integer, NULL, type Reply } from "../base/reply.ts";
import type { CommandContext } from "../run/host.ts";
import { type CommandDefinition, MODULE_NAME, type Module } from "../run/module.ts";
import { checkDepth, type Json, type ModuleState, Refusal, StateInRecords } from "./module-state.ts";

/**
 * The context that a command of a module receives, with the log time, the user and random numbers. A command's result may depend
 * only on this context, its arguments and the module's state.
 */
export interface ModuleContext {
  /** Log time in milliseconds. */
  readonly time: number;
  /** The index of the commit that contains the command. In a read, it is that of the last applied commit. */
  readonly index: number;
  /** The feature level of the cluster. */
  readonly level: number;
  /** The member whose block contains the command; -1 in a read. */
  readonly author: number;
  /** The authenticated user; empty if there is none. */
  readonly user: string;
  /** Returns a random integer from 0 to `bound` - 1, which is the same on all replicas. */
  random(bound: number): number;
  /**
   * Runs another command: `call("INCR", "visits")`. If it returns an error, the error is thrown and undoes this command
   * too.
   */
  call(...words: readonly (string | number)[]): Json;
}

/**
 * The function of a command. It gets the words after the name of the command, and returns the reply. It must be synchronous and
 * deterministic. To refuse the command, it throws a `Refusal`.
 */
export type ModuleCommand = (state: ModuleState, args: readonly string[], context: ModuleContext) => Json | undefined;

/** The long form of a command in `defineModule`: its function `run`, with flags and documentation. */
export interface ModuleCommandOptions {
  /** Whether the command changes nothing, so that a replica may answer it without the log. */
  readonly readonly?: boolean;
  /**
   * Whether the command can add data; default true. Set it to false if the command only removes data, so that it also runs when
   * the disk is nearly full.
   */
  readonly grows?: boolean;
  /** The exact number of arguments that the command takes. If undefined, it takes any number. */
  readonly arguments?: number;
  /** One sentence for COMMAND DOCS and the command reference. */
  readonly summary?: string;
  /** The syntax in the documentation. The default follows from `name` and `arguments`. */
  readonly syntax?: string;
  readonly examples?: readonly CommandExample[];
  readonly run: ModuleCommand;
}

/** The name and the commands of a module, for `defineModule`. */
export interface ModuleOptions {
  /** The name of the module, in lower-case letters, digits and `-`. The commands are named `name.command`. */
  readonly name: string;
  readonly commands: Readonly<Record<string, ModuleCommand | ModuleCommandOptions>>;
}

/** Makes a module from plain functions. The package `quorate` exports this function with a narrower result type. */
export function defineModule({ name, commands }: ModuleOptions): Module {
  if (!MODULE_NAME.test(name)) throw new TypeError(`a module's name is lower case letters, digits and -: ${name}`);
  const definitions = Object.entries(commands).map(([word, command]) =>
    define(name, word, typeof command === "function" ? { run: command } : command),
  );
  const functions = Object.values(commands).map((command) => (typeof command === "function" ? command : command.run));
  return { name, isCounted: functions.every(isCounted), families: [{ name, title: name, commands: definitions }] };
}

function define(module: string, word: string, options: ModuleCommandOptions): CommandDefinition {
  if (!/^[a-z][a-z0-9-]*$/i.test(word)) throw new TypeError(`a command's name is letters, digits and -: ${word}`);
  const { run, summary = "", readonly = false, grows = true } = options;
  const name = `${module}.${word}`;
  return {
    name,
    arity: options.arguments === undefined ? -1 : options.arguments + 1,
    flags: readonly ? ["readonly"] : grows ? ["write", "grows"] : ["write"],
    keys: NO_KEYS,
    summary,
    syntax: options.syntax ?? syntaxOf(name, options.arguments),
    examples: options.examples ?? [],
    run(context, args) {
      const state = new StateInRecords(context.records({ name: module }), !readonly);
      try {
        const answer = run(state, args.map(argumentText), contextOf(context)) ?? null;
        if (answer instanceof Promise) throw new InvariantError(`${name} is asynchronous; a command answers at once`);
        checkDepth(answer);
        return replyOf(answer);
      } catch (error) {
        if (error instanceof Refusal) throw new DeclaredError(verbatimReply(utf8(`${error.code} ${error.message}`)));
        throw error;
      }
    },
  };
}

function syntaxOf(name: string, count: number | undefined): string {
  if (count === undefined) return `${name} [argument ...]`;
  return [name, ...Array.from({ length: count }, (_, at) => (count === 1 ? "argument" : `argument-${at + 1}`))].join(
    " ",
  );
}

function argumentText(arg: ByteString): string {
  const text = textOf(arg);
  if (text === undefined) throw errors.argumentNotText();
  return text;
}

/**
 * Decodes a byte string from another command's reply as text. If the bytes are not valid UTF-8, the text has one character per
 * byte.
 */
const anyText = (bytes: ByteString): string => textOf(bytes) ?? bytes;

function contextOf(context: CommandContext): ModuleContext {
  return {
    time: context.time,
    index: context.index,
    level: context.level,
    author: context.author,
    user: userNameOf(context.user),
    random: (bound) => context.random.below(bound),
    call(...words) {
      const reply = context.call(words.map((word) => utf8(String(word))));
      if (reply.kind === "error") throw new DeclaredError(reply);
      return jsonOf(reply);
    },
  };
}

function replyOf(value: Json): Reply {
  if (value === null) return NULL;
  if (typeof value === "string") return bulk(utf8(value));
  if (typeof value === "number") return Number.isSafeInteger(value) ? integer(value) : double(value);
  if (typeof value === "boolean") return { kind: "boolean", value };
  if (Array.isArray(value)) return array(value.map(replyOf));
  // Object fields are sorted by name, so that equal objects are equal replies.
  const entries = Object.entries(value).sort(([left], [right]) => (left < right ? -1 : 1));
  return { kind: "map", entries: entries.map(([key, each]) => [bulk(utf8(key)), replyOf(each)] as const) };
}

function jsonOf(reply: Reply): Json {
  switch (reply.kind) {
    case "simple":
    case "verbatim":
    case "error":
      return anyText(reply.text);
    case "bulk":
      return anyText(reply.value);
    case "integer":
      return typeof reply.value === "number" ? reply.value : String(reply.value);
    case "dual":
      return jsonOf(reply.resp3);
    case "decimal":
      return Number(reply.text);
    case "double":
    case "boolean":
      return reply.value;
    case "array":
    case "set":
      return reply.items.map(jsonOf);
    case "map":
    case "pairs":
    case "named":
      return reply.entries.map(([key, value]) => [jsonOf(key), jsonOf(value)]);
    default:
      return null;
  }
}
