// What a definition says about a command, without the code that runs it. `run/module.ts` has the rest.
import type { Level, MemberNumber, Millis } from "@quorate/core";
import type { ByteString } from "./byte-string.ts";
import type { KeyType } from "./key-types.ts";
import type { Reply } from "./reply.ts";

/** One run of a script or a function. */
export interface ScriptRun {
  /** The member that took the script; -1: this one, for a read. */
  readonly author: MemberNumber;
  /** Empty without a user. */
  readonly user: string;
  readonly keys: readonly ByteString[];
  readonly args: readonly ByteString[];
}

/** Gets the commands of scripts. */
export type ScriptObserver = (words: readonly ByteString[], run: ScriptRun) => void;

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

/** The permission that a key needs. `any`: to read or to write. `prefix`: to read all keys that begin with it; `prefix-both`: also to write them. */
export type KeyAccess = "read" | "write" | "both" | "any" | "prefix" | "prefix-both";

/** The facts of a command that do not follow from its flags. */
export interface RuleFacts {
  /** Rules with this name cover the command too: `acl|setuser`. */
  readonly alias?: string;
  /** Changes the categories. `subcommand` is in lower case, and empty if there is none. */
  categories?(derived: readonly string[], subcommand: string): readonly string[];
  /** For each key in order; the last one also counts for further keys. Default: `read` for a read, otherwise `both`. */
  readonly keys?: readonly KeyAccess[] | ((args: Arguments) => readonly KeyAccess[]);
  /** The permission that the command needs for all keys, because its arguments do not name those that it reaches. */
  allKeys?(args: Arguments): "read" | "write" | "both" | undefined;
  /** Which arguments are channels, or patterns of channels. Such a command has no keys. */
  readonly channels?: "first" | "all" | "patterns";
}

export interface CommandFacts {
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
  /** Whether the command only removes something with these arguments. No limit of size then refuses it, although it may record the removal. */
  onlyRemoves?(args: Arguments): boolean;
  /** For commands with the flag `grows`: whether they run at `maxmemory` with these arguments. */
  ignoresMemoryLimit?(args: Arguments): boolean;
  /** For commands without the flag `grows`: a change capture can record whole values for it. */
  readonly growsCaptures?: boolean;
  /** The commands of its script are checked when they run, so the command itself may run although the state is full. */
  readonly runsScript?: boolean;
  /** For a write that bounds its own work: its limit of steps instead of the cluster's, unless it runs inside another command. */
  readonly stepsMax?: number;
  /** For a command of a service that the audit log records: its arguments contain no value and no secret, so the entry has them. */
  readonly hasPublicArguments?: boolean;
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
}

/** A command of the table, as the rules of users see it. */
export interface KnownCommand extends CommandFacts {
  /** The name of the command's family. */
  readonly family: string;
  readonly categories: readonly string[];
  readonly isForTenants: boolean;
}

/** By lower-case name. */
export interface KnownCommands<Command extends KnownCommand = KnownCommand> extends ReadonlyMap<string, Command> {
  /** See `Module.serverCommands`. */
  readonly ofServers: readonly string[];
}

/** Whether the number of words, including the name, matches the arity. */
export function arityFits({ arity }: Pick<CommandFacts, "arity">, words: number): boolean {
  return arity >= 0 ? words === arity : words >= -arity;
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
