// COMMAND: describes all commands, of the machine and of the server, in the formats that redis-cli and libraries read.
import {
  arityFits,
  type ByteString,
  globOf,
  type KeySpec,
  keysOf,
  type Reply,
  type TableEntry,
  utf8,
} from "@quorate/machine";
import {
  array,
  bulk,
  error,
  help,
  integer,
  map,
  NULL,
  SYNTAX_ERROR,
  set,
  simple,
  unknownSubcommand,
  wrongArity,
} from "../replies.ts";
import { type CommandCall, isAdministration, type ServerCommand, type ServerView } from "../server-command.ts";

const NONE: Reply = set([]);
const NO_KEYS = { first: 0, last: 0, step: 0 };

interface CommandInfo {
  readonly name: string;
  readonly arity: number;
  readonly flags: readonly string[];
  readonly categories: readonly string[];
  readonly group: string;
  readonly summary: string;
  readonly syntax: string;
  readonly keys: KeySpec;
  /** The names of the subcommands, in lower case. */
  readonly subcommands: readonly string[];
}

function machineCommandInfo(definition: TableEntry): CommandInfo {
  const { name, arity, flags, summary, syntax, keys } = definition;
  const redisFlags = [
    ...(flags.includes("write") ? ["write"] : []),
    ...(flags.includes("readonly") ? ["readonly"] : []),
    ...(flags.includes("grows") ? ["denyoom"] : []),
    ...(flags.includes("admin") ? ["admin"] : []),
    ...(flags.includes("fast") ? ["fast"] : []),
    ...(flags.includes("no-multi") ? ["no_multi"] : []),
    ...(typeof keys === "function" ? ["movablekeys"] : []),
  ];
  const categories = definition.categories;
  return {
    name,
    arity,
    flags: redisFlags,
    categories,
    group: definition.family,
    summary,
    syntax,
    keys,
    subcommands: definition.subcommands ?? [],
  };
}

function serverCommandInfo({
  name,
  arity,
  group,
  summary,
  syntax,
  need,
  inTransaction,
  keys = NO_KEYS,
  subcommands = [],
}: ServerCommand): CommandInfo {
  const flags = [
    "loading",
    "stale",
    "fast",
    ...(need === "none" ? ["no_auth"] : []),
    ...(inTransaction === "refuse" ? ["no_multi"] : []),
    ...(typeof need === "function" || isAdministration(need) ? ["admin"] : []),
  ];
  return { name, arity, flags, categories: ["connection"], group, summary, syntax, keys, subcommands };
}

/** Looks up a command by name. The name can also be that of a subcommand, such as `config|get`. */
function find(server: ServerView, typed: ByteString): CommandInfo | undefined {
  const [name = "", subcommand, ...rest] = typed.split("|");
  const found = findCommand(server, name);
  if (subcommand === undefined || found === undefined) return found;
  return rest.length === 0
    ? subcommandsOf(found).find((each) => each.name.toLowerCase() === typed.toLowerCase())
    : undefined;
}

const subcommandsOf = (command: CommandInfo): readonly CommandInfo[] =>
  command.subcommands.map((each) => ({ ...command, name: `${command.name}|${each}`, subcommands: [] }));

function findCommand(server: ServerView, name: ByteString): CommandInfo | undefined {
  const serverCommand = server.serverCommands.get(name.toUpperCase());
  if (serverCommand !== undefined) return serverCommandInfo(serverCommand);
  const definition = server.replica.commands.get(name.toLowerCase());
  return definition && machineCommandInfo(definition);
}

function all(server: ServerView): readonly CommandInfo[] {
  const machineCommands = [...server.replica.commands.values()].filter(({ name }) => !server.serverCommands.has(name));
  return [...machineCommands.map(machineCommandInfo), ...[...server.serverCommands.values()].map(serverCommandInfo)];
}

function describe(command: CommandInfo): Reply {
  const { name, arity, flags, categories, keys } = command;
  const { first, last, step } = typeof keys === "function" ? NO_KEYS : keys;
  return array([
    bulk(name.toLowerCase()),
    integer(arity),
    set(flags.map(simple)),
    integer(first),
    integer(last),
    integer(step),
    set([...categories, flags.includes("fast") ? "fast" : "slow"].map((category) => simple(`@${category}`))),
    NONE,
    keySpecs(keys, flags),
    NONE,
  ]);
}

/** The positions of the keys, in the format of Redis 7. */
function keySpecs(keys: KeySpec, flags: readonly string[]): Reply {
  const access = set((flags.includes("write") ? ["RW", "update"] : ["RO", "access"]).map(simple));
  const unknown = map({ type: bulk("unknown"), spec: map({}) });
  if (typeof keys === "function") return set([map({ flags: access, begin_search: unknown, find_keys: unknown })]);
  const { first, last, step } = keys;
  if (first === 0) return NONE;
  const lastKey = last < 0 ? last : last - first;
  return set([
    map({
      flags: access,
      begin_search: map({ type: bulk("index"), spec: map({ index: integer(first) }) }),
      find_keys: map({
        type: bulk("range"),
        spec: map({ lastkey: integer(lastKey), keystep: integer(step), limit: integer(0) }),
      }),
    }),
  ]);
}

function document(version: string, { summary, group, syntax }: CommandInfo): Reply {
  return map({
    summary: bulk(utf8(summary)),
    since: bulk(version),
    group: bulk(group),
    arguments: argumentsOf(syntax),
  });
}

function docs(server: ServerView, names: readonly ByteString[]): Reply {
  const { version } = server.replica.status();
  // A repeated name is described once, so that no reply is much larger than the reply for all commands.
  const distinct = [...new Set(names.map((name) => name.toLowerCase()))];
  const chosen = names.length === 0 ? all(server) : distinct.flatMap((name) => find(server, name) ?? []);
  return {
    kind: "map",
    entries: chosen.map((command) => [bulk(command.name.toLowerCase()), document(version, command)] as const),
  };
}

function list(server: ServerView, [word, by, value, ...rest]: readonly ByteString[]): Reply {
  const names = all(server).flatMap((command) => [command, ...subcommandsOf(command)]);
  const answer = (chosen: readonly CommandInfo[]): Reply => array(chosen.map(({ name }) => bulk(name.toLowerCase())));
  if (word === undefined) return answer(names);
  if (word.toLowerCase() !== "filterby" || value === undefined || rest.length > 0) return SYNTAX_ERROR;
  switch (by!.toLowerCase()) {
    case "module":
      return answer(names.filter(({ name, group }) => group === "module" && name.startsWith(`${value}.`)));
    case "aclcat":
      return answer(names.filter(({ categories }) => categories.includes(value.toLowerCase())));
    case "pattern": {
      const matches = nameGlob(value);
      return answer(names.filter(({ name }) => matches(name.toLowerCase())));
    }
    default:
      return SYNTAX_ERROR;
  }
}

/**
 * The maximum length of a pattern for command or parameter names. It exceeds the length of every name, and bounds the time of
 * matching.
 */
const PATTERN_LENGTH_MAX = 128;

/** Returns a function that tests whether a name matches the pattern. */
export function nameGlob(pattern: ByteString): (name: string) => boolean {
  return pattern.length <= PATTERN_LENGTH_MAX ? globOf(pattern.toLowerCase()) : () => false;
}

function getKeys({ server }: CommandCall, words: readonly ByteString[], withFlags: boolean): Reply {
  const command = find(server, words[0]!);
  if (command === undefined) return error("ERR Invalid command specified");
  if (!arityFits(command, words.length)) return error("ERR Invalid number of arguments specified for command");
  const keys = keysOf(command.keys, words);
  if (keys.length === 0 && typeof command.keys !== "function") return error("ERR The command has no key arguments");
  const access = set((command.flags.includes("write") ? ["RW", "update"] : ["RO", "access"]).map(simple));
  return array(keys.map((key) => (withFlags ? array([bulk(key), access]) : bulk(key))));
}

export const command: ServerCommand = {
  name: "COMMAND",
  arity: -1,
  group: "server",
  need: "rules",
  summary: "Describes all commands, their arguments and the positions of their keys.",
  // The replies are large, so they must not pile up behind an unanswered command.
  when: "answered",
  syntax: "COMMAND [subcommand [argument ...]]",
  run(call) {
    const { server } = call;
    const [word, ...args] = call.args;
    const misfit = (): Reply => wrongArity(`command|${word}`);
    switch (word?.toLowerCase()) {
      case undefined:
        return array(all(server).map(describe));
      case "count":
        return args.length > 0 ? misfit() : integer(all(server).length);
      case "info": {
        if (args.length === 0) return array(all(server).map(describe));
        const found = args.map((name) => find(server, name));
        return array(found.map((info) => (info === undefined ? NULL : describe(info))));
      }
      case "docs":
        return docs(server, args);
      case "list":
        return list(server, args);
      case "getkeys":
      case "getkeysandflags":
        return args.length < 1 ? misfit() : getKeys(call, args, word!.toLowerCase() === "getkeysandflags");
      case "help":
        return help("COMMAND", {
          "(no subcommand)": "Return INFO of all commands.",
          COUNT: "Return the number of commands.",
          "LIST [FILTERBY (MODULE <name>|ACLCAT <category>|PATTERN <pattern>)]": "Return the names of commands.",
          "INFO [<name> ...]": "Return the arity, flags and key positions of commands.",
          "DOCS [<name> ...]": "Return the documentation of commands.",
          "GETKEYS <command>": "Return the keys of a complete command.",
          "GETKEYSANDFLAGS <command>": "Return the keys of a complete command, and how it accesses them.",
        });
      default:
        return unknownSubcommand("COMMAND", word!);
    }
  },
};

/**
 * An argument of a command as COMMAND DOCS describes it, parsed from the command's syntax line. redis-cli shows these arguments
 * as hints. In a syntax line, words in capitals and signs are literal, and other words are arguments. The notation is
 * `[optional]`, `{one | of}`, and `...` after a part that may be repeated.
 */
interface Argument {
  readonly name: string;
  readonly type: "string" | "integer" | "key" | "pattern" | "pure-token" | "oneof" | "block";
  readonly token?: string;
  readonly arguments?: readonly Argument[];
  readonly isOptional?: boolean;
  readonly isMultiple?: boolean;
}

function argumentsOf(syntax: string): Reply {
  const tokens = (syntax.match(/\.\.\.|[[\]{}|]|[^\s[\]{}|]+/g) ?? []).slice(1);
  const { found } = parseSequence(tokens, 0);
  return array(found.map(argumentReply));
}

interface Parsed {
  readonly found: Argument[];
  readonly next: number;
}

/**
 * Parses the tokens of a command's syntax line, from the index `from` up to the next unmatched closing bracket or the end, into
 * argument descriptions for COMMAND DOCS. Alternatives that are separated by `|` become a single argument of type `oneof`.
 */
function parseSequence(tokens: readonly string[], from: number): Parsed {
  const alternatives: Argument[][] = [[]];
  let at = from;
  for (; at < tokens.length && tokens[at] !== "]" && tokens[at] !== "}"; at++) {
    const token = tokens[at]!;
    const current = alternatives.at(-1)!;
    if (token === "|") alternatives.push([]);
    else if (token === "...") {
      const last = current.pop();
      if (last !== undefined) current.push({ ...last, isMultiple: true });
    } else if (token === "[" || token === "{") {
      const { found, next } = parseSequence(tokens, at + 1);
      const group = groupOf(found);
      if (group !== undefined) current.push(token === "[" ? { ...group, isOptional: true } : group);
      at = next;
    } else {
      const last = current.at(-1);
      // A word in capitals is the token of the argument after it.
      if (last?.type === "pure-token" && last.isOptional === undefined && !isLiteral(token)) {
        current[current.length - 1] = { ...parseArgument(token), token: last.token! };
      } else current.push(parseArgument(token));
    }
  }
  if (alternatives.length === 1) return { found: alternatives[0]!, next: at };
  const choices = alternatives.flatMap((found) => groupOf(found) ?? []);
  return { found: [{ name: nameOf(choices), type: "oneof", arguments: choices }], next: at };
}

const isLiteral = (word: string): boolean => /^[A-Z0-9.!=<>*~-]+$/.test(word);

function parseArgument(word: string): Argument {
  if (isLiteral(word)) return { name: word.toLowerCase(), type: "pure-token", token: word };
  if (word === "key" || word.endsWith("key")) return { name: word, type: "key" };
  if (word === "pattern") return { name: word, type: "pattern" };
  return { name: word, type: /count|index|number|seconds|milliseconds|cursor/.test(word) ? "integer" : "string" };
}

function groupOf(found: readonly Argument[]): Argument | undefined {
  if (found.length <= 1) return found[0];
  return { name: nameOf(found), type: "block", arguments: found };
}

const nameOf = (found: readonly Argument[]): string =>
  found
    .map(({ name }) => name)
    .join("-")
    .slice(0, 64);

function argumentReply({ name, type, token, arguments: inner, isOptional, isMultiple }: Argument): Reply {
  const flags = [...(isOptional ? ["optional"] : []), ...(isMultiple ? ["multiple"] : [])];
  return map({
    name: bulk(name),
    type: bulk(type),
    ...(token === undefined ? undefined : { token: bulk(token) }),
    ...(type === "oneof" || type === "block" ? undefined : { display_text: bulk(name) }),
    ...(flags.length === 0 ? undefined : { flags: set(flags.map((text) => ({ kind: "simple", text }) as const)) }),
    ...(inner === undefined ? undefined : { arguments: array(inner.map(argumentReply)) }),
  });
}
