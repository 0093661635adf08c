// The definition of a command. Commands are defined in one file per family.
//
// To add a command:
//
// 1. Add a `CommandDefinition` to the family's file, for example `strings.ts`. A new family must also be listed in its
//    module. Arity checks, COMMAND DOCS and the command reference follow from the definition.
// 2. `run` receives the words after the name. A word is a `ByteString`: one character per byte. Compare options with
//    `word(arg) === "nx"`. Parse numbers with `commands/arguments.ts`, which returns the error texts of Redis.
// 3. Read and change keys only through `context.keys`. Open a collection with `readCollection` (undefined if the key is
//    missing) or `editCollection` (new if the key is missing). Then change its index and call `saveCollection`, which
//    removes the key if the collection is empty.
// 4. To reject a command, throw an error from the `errors.ts` of its module. All changes of the command are undone.
//    Check arguments in the order of Redis, because the first failed check determines the error.
// 5. Be deterministic. `context.time` is log time, `context.start` is the start of deadlines, `context.now` is only for
//    estimates such as TTL, and `context.random` is seeded by the commit. Do not depend on a clock or a locale.
//    Keep strings of clients in a `ByteMap` or `ByteSet`. Limit the length of a text before a regular expression repeats a
//    group over it, and never spread a list of any length into a call: both use the stack.
// 6. Write examples. The tests run them in order on an empty machine and compare the output exactly.
// 7. Extend the generator in `test/redis/<family>.ts`, so that the comparison with a real Redis covers the command.
// 8. After the first release, each change of a result or a record needs a feature level: see CONTRIBUTING.md.
import type { CommitIndex, Level, MemberNumber, Millis } from "@quorate/core";
import type { RuleFacts } from "../access/rule-facts.ts";
import type { ByteString } from "../bytes/byte-string.ts";
import type { LoggedCommand } from "../bytes/logged-command.ts";
import type { Module, Records } from "../modules/module.ts";
import type { Reply } from "../reply/reply.ts";
import type { Outcome, Task, Via } from "../run/work.ts";
import type { MachineConfig } from "../state/config.ts";
import type { KeyType } from "../state/headers.ts";
import type { ReadCounts } from "../state/key-uses.ts";
import type { Keyspace } from "../state/keyspace.ts";
import type { State } from "../state/state.ts";
import type { Random } from "./random.ts";
import type { CommandTable, TableEntry } from "./table.ts";

/** Gets the commands of scripts, and the member that took the script; -1: this one, for a read. */
export type ScriptObserver = (words: readonly ByteString[], author: MemberNumber) => void;

/** The words after the command's name. Their number matches the arity. */
export type Arguments = readonly ByteString[];

export type CommandFlag =
  /** Changes the state, so it goes through the log. */
  | "write"
  /** Can increase the size of the state. Servers reject it when the disk is nearly full. Redis: `denyoom`. */
  | "grows"
  /** Only reads the state. `query` can run it. */
  | "readonly"
  /** O(log n) or faster. */
  | "fast"
  /** Not allowed in transactions and scripts. */
  | "no-multi"
  /** Not allowed in scripts. */
  | "no-script"
  /** Administrative: only in the category `admin`. Scripts can neither run it, nor store it in a timer or a vote. */
  | "admin"
  /** Reads or removes all keys at once. Users can be denied such commands. */
  | "dangerous"
  /** A write that never changes a key. It does not count in `Machine.commandCount`. */
  | "changes-no-keys"
  /** Describes its keys. That is no use of them for eviction. */
  | "no-touch"
  /** A replica whose state has diverged still answers this read, so that operators can sign in. */
  | "when-diverged"
  /** Replicas write it for themselves, so it does not wait behind the postponed commands of their clients. */
  | "overtakes"
  /** A signature in its words makes it valid. So it needs no user, and a member may write it for an observer. */
  | "self-signed"
  /** Executed by the server for the connection. The machine never runs it. */
  | "connection";

/** The positions of the keys among the words (the name is word 0), as in COMMAND GETKEYS. */
export type KeySpec =
  | { readonly first: number; readonly last: number; readonly step: number }
  /** Returns the positions of the keys. Must not throw, even if the arguments are invalid. */
  | ((words: Arguments) => readonly number[]);

/** Limit for nested commands. Without it, a stack overflow could occur at a different depth on each replica. */
export const NESTING_MAX = 8;

export const NO_KEYS: KeySpec = { first: 0, last: 0, step: 0 };
export const FIRST_KEY: KeySpec = { first: 1, last: 1, step: 1 };
export const TWO_KEYS: KeySpec = { first: 1, last: 2, step: 1 };
export const ALL_KEYS: KeySpec = { first: 1, last: -1, step: 1 };

/**
 * The keys after a number of keys at position `at`, and the keys at `fixed` positions. No keys if the number is
 * invalid.
 */
export function countedKeys(at: number, ...fixed: readonly number[]): KeySpec {
  return (words: Arguments): readonly number[] => {
    const count = /^[0-9]{1,7}$/.test(words[at] ?? "") ? Number(words[at]) : 0;
    const positions = [...fixed];
    for (let position = at + 1; position <= at + count && position < words.length; position++) positions.push(position);
    return positions;
  };
}

/** The keys among the words of a command. */
export function keysOf(spec: KeySpec, words: Arguments): readonly string[] {
  if (typeof spec === "function") return spec(words).flatMap((position) => words[position] ?? []);
  const keys: string[] = [];
  if (spec.first === 0) return keys;
  const last = spec.last < 0 ? words.length + spec.last : Math.min(spec.last, words.length - 1);
  for (let position = spec.first; position <= last; position += spec.step) keys.push(words[position]!);
  return keys;
}

export interface CommandExample {
  /** The command line in redis-cli. */
  readonly run: string;
  /** The output of redis-cli. */
  readonly reply: string;
}

export interface CommandDefinition {
  readonly name: string;
  /**
   * Below this feature level, the command is unknown. If several definitions have one name, the highest one up to the level of the
   * cluster counts. Default: 1.
   */
  readonly since?: Level;
  /** Number of words, including the name. Negative: a minimum. */
  readonly arity: number;
  readonly flags: readonly CommandFlag[];
  readonly keys: KeySpec;
  readonly summary: string;
  readonly syntax: string;
  readonly examples: readonly CommandExample[];
  /** For commands with the flag `grows`: whether they only remove something with these arguments. */
  onlyRemoves?(args: Arguments): boolean;
  /** For commands with the flag `grows`: whether they run at `maxmemory` with these arguments. */
  ignoresMemoryLimit?(args: Arguments): boolean;
  /** For commands without the flag `grows`: a journal can take notes of whole values for it. */
  readonly growsJournals?: boolean;
  /** Runs after a limit has ended and undone the outermost command, and returns the reply. It does little work, and calls no command. */
  afterLimit?(context: CommandContext, args: Arguments, failure: Reply): Reply;
  /** The commands of its script are checked when they run, so the command itself may run although the state is full. */
  readonly runsScript?: boolean;
  /** For a write that bounds its own work: its limit of steps instead of the cluster's, unless it runs inside another command. */
  readonly stepsMax?: number;
  /** In lower case. */
  readonly subcommands?: readonly string[];
  /** Overrides the categories that follow from flags and family. */
  readonly categories?: readonly string[];
  /** For the rules of users: what does not follow from the other fields. */
  readonly rules?: RuleFacts;
  /**
   * Throws if the arguments are invalid in every state, for example for an unknown subcommand. Transactions call it
   * before queueing.
   */
  validate?(args: Arguments): void;
  /** The commands that this command would run. Servers refuse them early if the user may not run one. Must not throw. */
  within?(args: Arguments): readonly Arguments[];
  /** Like `within`, for commands that may run with more permissions than the user has. Only the machine checks those. */
  delegates?(args: Arguments): readonly Arguments[];
  /**
   * For commands that wait: how many milliseconds the server repeats the command while its reply is null; 0: without limit;
   * undefined: not with these arguments. Throws if they are invalid.
   */
  blocks?(args: Arguments): Millis | undefined;
  /** For commands that wait: the keys whose changes they wait for. Default: all keys. */
  readonly waitsFor?: KeySpec;
  /** For reads that wait for no key: the name in the change log at which they run again. */
  waitsForEvent?(args: Arguments): ByteString;
  /** For commands that wait for streams: fail as soon as one of them is removed. */
  readonly needsStreams?: boolean;
  /** The arguments with which the server repeats the command. `query` reads the state of the first reply. */
  repeatedArguments?(args: Arguments, query: (words: Arguments) => Reply): Arguments;
  /** The command reads a whole value of this type, if `args` follow the key. CHANGES.VALUES uses it. */
  readonly readsWhole?: { readonly type: KeyType; readonly args: Arguments };
  /**
   * For a command that carries another command of the log: runs instead of `run`, outside of sessions, budgets and permissions.
   * Returns the reply, or the command to run in its place.
   */
  unwrap?(context: CommandContext, args: Arguments): Reply | LoggedCommand;
  run(context: CommandContext, args: Arguments): Reply;
}

/** Whether the number of words, including the name, matches the arity. */
export function arityFits({ arity }: Pick<CommandDefinition, "arity">, words: number): boolean {
  return arity >= 0 ? words === arity : words >= -arity;
}

export interface CommandFamily {
  /** The group in COMMAND DOCS: `string`, `hash`, ... */
  readonly name: string;
  /** The category by which rules name these commands. Default: the name. */
  readonly category?: string;
  readonly title: string;
  /**
   * The users of tenants may run its commands, except those with the flag `admin`. Set it only if the commands use no state but
   * keys, their projections and `state.scoped`: all tenants would share the records of a module.
   */
  readonly isForTenants?: boolean;
  readonly commands: readonly CommandDefinition[];
}

/** A message of PUBLISH, or of SPUBLISH if it is sharded. The channel of a tenant reaches the servers with its prefix. */
export interface Message {
  readonly channel: ByteString;
  readonly message: ByteString;
  readonly isSharded: boolean;
}

/** Whose permissions a command has. */
export type Authority =
  | { readonly kind: "user" }
  /** A panel has approved the command. It has the permissions of the panel, besides those of its user. */
  | { readonly kind: "panel"; readonly panel: ByteString; readonly rules: readonly ByteString[] };

export const USER_AUTHORITY: Authority = { kind: "user" };

/** What a command can read and change. */
export interface CommandContext {
  readonly keys: Keyspace;
  /** For commands whose state is not a key: sessions, timers, the change log. */
  readonly state: State;
  readonly config: MachineConfig;
  /** The current commit; in a query, the last one. */
  readonly index: CommitIndex;
  /** The feature level. A raise counts from the next commit on. */
  readonly level: Level;
  /** Log time. Deadlines up to this time have passed. */
  readonly time: Millis;
  /** The start of new deadlines: the later of log time and the timestamp of the command's block. */
  readonly start: Millis;
  /** The best estimate of the current time. Only for information such as TTL. */
  readonly now: Millis;
  /** Log time minus Unix time: 0, except after a jump of log time. Add it to Unix times of arguments, and subtract it in replies. */
  readonly aheadMs: Millis;
  /** The member whose block contains the command; -1 in a query. */
  readonly author: MemberNumber;
  /** Empty for commands of a replica or of the application that embeds it. They have all permissions. */
  readonly user: string;
  readonly via: Via;
  /** The commands that a script calls never have the authority of a panel: its voters have not seen them. */
  readonly authority: Authority;
  /** The hash of the cluster's first genesis, in hexadecimal. */
  readonly cluster: string;
  /** Whether the command has the category `admin`, from its user or its panel. Never in a script. */
  readonly isAdministrator: boolean;
  /** Tests whether the user may learn that a key exists. Undefined if the user may read all keys. */
  readonly keyFilter: ((key: ByteString) => boolean) | undefined;
  readonly random: Random;
  /** All commands by lower-case name. */
  readonly commands: CommandTable;
  /** For eviction: the reads of this commit; in a query, those that the replica has not reported. */
  readonly reads: ReadCounts;
  /** The running script may add data although the state is full. */
  mayExceedMemory: boolean;
  /** Size of the replies of nested commands so far. */
  innerReplyBytes: number;
  /**
   * Runs a nested command. If it fails, its changes are undone and the error is returned. If the replies together are
   * too large, the outermost command fails. `found` is the result of `find`, if the caller has it. Only a
   * command that cannot be nested itself may set `takesTransaction`.
   */
  call(words: readonly ByteString[], found?: TableEntry, takesTransaction?: boolean): Reply;
  /** Runs a unit of work with its own savepoint and meter. Inside a command, call `budget.checkRoom` first. */
  runTask(task: Task): Outcome;
  /** For deadlines: runs a stored command with the permissions and limits of a user. `words` may begin with a database. */
  runAs(user: string, via: Via, words: Arguments): Reply;
  /** For deadlines and projections: this member pays for the running unit of work. First ask `allowances` whether it can. */
  bill(member: MemberNumber): void;
  /** Runs a function, and then undoes its changes, its messages, its random numbers and its use of the budget. */
  rehearse<T>(run: () => T): T;
  /** The command with this name, in any case. */
  find(name: ByteString): TableEntry | undefined;
  /** Whether the user may run a command; with `words`, on their keys and channels. `call` and `check` enforce it. */
  permits(command: TableEntry, words?: Arguments): boolean;
  /** The records of a module. */
  records(module: Pick<Module, "name">): Records;
  /** Sends a message to the subscribers, unless the command fails. */
  publish(message: Message): void;
  /** Counts the work of compiling a script, whether or not this replica has compiled it. `idOf` gives a hash in hexadecimal. */
  useScript(source: ByteString, idOf: (source: ByteString) => ByteString): void;
  /** Reports a command that a script is about to run, for displays. */
  reportScriptCall(words: readonly ByteString[]): void;
  /** Throws if the command is unknown, has the wrong number of arguments, or the user may not run it with this authority. */
  check(words: readonly ByteString[], authority?: Authority): void;
}
