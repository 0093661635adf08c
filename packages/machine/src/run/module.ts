// The interface between the kernel and its modules. A module has commands, kinds of records and of deadlines, and hooks. It keeps
// its state in keys and records only. Undo, meters, quotas, digests, snapshots and backups then cover that state.
//
// To add a command:
//
// 1. Add a `CommandDefinition` to the family's file, for example `strings.ts`. A new family must also be listed in its
//    module. Arity checks, COMMAND DOCS and the command reference follow from the definition.
// 2. `run` receives the words after the name. A word is a `ByteString`: one character per byte. Compare options with
//    `word(arg) === "nx"`. Parse numbers with `base/arguments.ts`, which returns the error texts of Redis.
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
// 8. Each change of a result or a record needs a feature level: see CONTRIBUTING.md.

import type { CommitIndex, Level, MemberNumber, Millis } from "@quorate/core";
import type { Deadline } from "../accounts/deadlines.ts";
import type { Projection } from "../accounts/meta.ts";
import type { Records, RecordsName } from "../accounts/records.ts";
import type { ByteString } from "../base/byte-string.ts";
import type {
  Arguments,
  Authority,
  CommandFacts,
  KeyAccess,
  KnownCommand,
  KnownCommands,
  Message,
} from "../base/command.ts";
import type { KeyType } from "../base/key-types.ts";
import type { LoggedCommand } from "../base/logged-command.ts";
import type { Random } from "../base/random.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import type { ReadCounts } from "../keys/key-uses.ts";
import type { JournalChange, Note, ProjectedChange } from "../keys/projections.ts";
import type { KernelParts } from "./parts.ts";
import type { Outcome, Task, Via } from "./task.ts";

export const MODULE_NAME: RegExp = /^[a-z][a-z0-9-]*$/;

export interface CommandDefinition extends CommandFacts {
  /** Runs after a limit has ended and undone the outermost command, and returns the reply. It does little work, and calls no command. */
  afterLimit?(context: CommandContext, args: Arguments, failure: Reply): Reply;
  /**
   * For a command that carries another command of the log: runs instead of `run`, outside of sessions, budgets and permissions.
   * Returns the reply, or the command to run in its place.
   */
  unwrap?(context: CommandContext, args: Arguments): Reply | LoggedCommand;
  /** The kernel undoes the changes of this read when it ends. So the read may bring derived records up to date for its reply. */
  readonly discardsChanges?: boolean;
  run(context: CommandContext, args: Arguments): Reply;
}

export interface CommandFamily {
  /** The group in COMMAND DOCS: `string`, `hash`, ... */
  readonly name: string;
  /** The category by which rules name these commands. Default: the name. */
  readonly category?: string;
  readonly title: string;
  /**
   * The users of tenants may run its commands, except those with the flag `admin`. Set it only if the commands use no state but
   * keys, their projections, and kinds of records that are for tenants too.
   */
  readonly isForTenants?: boolean;
  readonly commands: readonly CommandDefinition[];
}

/**
 * Each run of a hook is a unit of work with all permissions. It does bounded work, and sets a deadline for the rest. If it throws,
 * it is undone and suspended. Each command that a hook calls has its own limits; if it fails, `call` returns the error.
 */
export interface Module {
  /** The names of its kinds of records and deadlines begin with it. */
  readonly name: string;
  readonly families: readonly CommandFamily[];
  /** The commands that the service's server answers itself, so that rules of users can name them: `select`, `client|kill`. */
  readonly serverCommands?: readonly string[];
  /** The module changes the members and the observers, with the functions of `selection.ts`. No command does then. */
  readonly selectsMembers?: boolean;
  /** Runs at the start of commit 1, also in a cluster that is restored from a backup. That commit does not wait for a command. */
  begin?(context: CommandContext): void;
  readonly deadlines?: readonly DeadlineKind[];
  /** Its kinds of records that have owners. */
  readonly records?: readonly RecordKind[];
  /** Names what a user owns and others may rely on, such as "panels". `USER.DROP` then needs `CASCADE`. */
  belongingsOf?(context: CommandContext, user: number): string | undefined;
  /** Removes what a dropped user has left besides deadlines and owned records. The database of its tenant is selected. */
  release?(context: CommandContext, user: number): void;
  /** Runs after the commands of a commit, if the commit used the records of this module before this hook's turn. A failure suspends the module. */
  endCommit?(context: CommandContext): void;
  /**
   * Runs after each change of a key that a projection of this module covers, and returns its work in steps. It uses the meter
   * of the work that has changed the key, and an exception undoes that work. It must not read or change other keys.
   */
  onKeyChange?(context: CommandContext, change: ProjectedChange): number;
  /**
   * Returns the next work of a projection, or undefined if it has none. After `projections.wake`, the kernel calls this hook at the end of
   * commits until it returns undefined. The database of the projection is selected.
   */
  nextWork?(context: CommandContext, projection: Projection): ScheduledWork | undefined;
  /** For a module that creates journals. They use these hooks instead of the two above. */
  readonly journals?: JournalHooks;
}

/** Work of a projection that does not fit into a command. The kernel decides when it runs, and charges its payers. */
export interface ScheduledWork {
  /**
   * The member that pays, together with the tenant of the database. The work waits until both have steps. `NO_MEMBER` selects the
   * shared allowance. Omit it only for work that removes records: such work never waits.
   */
  readonly payer?: MemberNumber;
  /** The work pauses at `maxmemory`, and at the tenant's quota of bytes. */
  readonly addsData?: boolean;
  /** The work pauses for a reason of the module. */
  readonly isPaused?: boolean;
  /** Does one part of the work, and returns its size in steps. */
  run(turn: Turn): number;
}

/** One run of scheduled work. */
export interface Turn {
  /** The work should stop after about this many steps. */
  readonly stepsMax: number;
  /** Runs a function within the limits of one command and the tenant's quotas. If the function fails, only its changes are undone. */
  attempt(run: () => void): Attempt;
}

export interface Attempt {
  readonly isDone: boolean;
  readonly steps: number;
}

/** The work of a hook that no command has paid for. The shared allowance pays for it when the work ends. */
export interface UnpaidWork {
  /** Whether the shared allowance had steps when the work began. If not, skip all that is optional. */
  readonly hasSteps: boolean;
  /** Counts steps. They do not count for the limit of the hook. */
  step(count: number): void;
  /** As `CommandContext.call`. */
  call(words: Arguments): Reply;
}

export interface RecordKind extends RecordsName {
  /** Runs for each record that a dropped user still owns after its deadlines were discarded. Default: deletes the record. */
  discard?(context: CommandContext, key: ByteString): void;
}

/** Work that runs once when log time has reached its deadline. The lanes of all kinds and owners take turns. */
export interface DeadlineKind {
  /** `MODULE.WORD`. It is stored with each deadline. */
  readonly name: string;
  /**
   * It runs commands that users have chosen. So it waits for room in a commit, and for the steps of its tenant and of the allowance
   * that all such work shares. Other kinds do little work, and wait for neither.
   */
  readonly runsCommands?: boolean;
  /** Returns the members that may pay for a deadline. The deadline waits until one of them has steps, and not for the shared allowance. */
  payersOf?(context: CommandContext, deadline: Deadline): readonly MemberNumber[];
  /** The deadline is removed first. One that it adds runs in a later commit. If the work has items, it does at most `itemsMax`. */
  run(context: CommandContext, deadline: Deadline, itemsMax: number): Progress;
  /** Runs instead if the owner of the deadline, or the suspended deadline, is dropped. It removes the records of the deadline. */
  discard?(context: CommandContext, deadline: Deadline): void;
}

/** `items` is the number of items that a deadline has done. With `hasMore`, the deadline stays, and takes further turns. */
// biome-ignore lint/suspicious/noConfusingVoidType: most kinds return nothing
export type Progress = { readonly items?: number; readonly hasMore?: boolean } | void;

/** The database of the journal is selected. The hooks must not call commands. */
export interface JournalHooks {
  /** As `onKeyChange`. Without a change, a flush or SWAPDB has given the database other keys. */
  onChange(context: CommandContext, journal: Projection, change: JournalChange | undefined): number;
  /** For a passive journal whose `onChange` has exceeded its limits and was undone. It does a small, fixed amount of work. */
  onOverflow(context: CommandContext, journal: Projection, change: JournalChange | undefined): number;
  /** As `Module.nextWork`. */
  nextWork(context: CommandContext, journal: Projection): ScheduledWork | undefined;
  /**
   * Gets the notes of a commit at its end, in parts. `next` follows the part. The hook may write keys that no
   * journal takes notes of.
   */
  onNotes(context: CommandContext, journal: Projection, notes: readonly Note[], next: Note | undefined): void;
  /** For metrics. */
  countsOf(journal: Projection): JournalCounts;
}

export interface JournalCounts {
  /** Since its creation. */
  readonly notes: number;
  readonly isStopped: boolean;
}

/** A module of the machine itself. */
export interface BuiltInModule extends Module {
  /** Called whenever the machine opens a state. */
  watch?(context: CommandContext): Watcher;
}

/** Learns of all commands of commits. Only `succeeded` runs inside their savepoint and meter; the others do little, fixed work. */
export interface Watcher {
  succeeded(command: TableEntry, words: Arguments): void;
  failed(command: TableEntry | undefined, words: Arguments, database: number, reply: ErrorReply): void;
  /** Runs a function, and then forgets its failures. */
  rehearse<T>(run: () => T): T;
  endCommit(): void;
}

interface Registered {
  /** The name of its module. */
  readonly module: string;
  readonly isBuiltIn: boolean;
}

export interface TableEntry extends CommandDefinition, KnownCommand, Registered {
  readonly categories: readonly string[];
}

export interface RegisteredDeadline extends DeadlineKind, Registered {}

export interface CommandTable extends KnownCommands<TableEntry> {
  /** Those of the services, and then the built-in ones. */
  readonly modules: readonly Module[];
  /** The commands that read a whole value, by its type. */
  readonly readers: ReadonlyMap<KeyType, TableEntry>;
  /** The kinds of deadlines, and the kinds of records with owners, by name. */
  readonly deadlines: ReadonlyMap<string, RegisteredDeadline>;
  readonly records: ReadonlyMap<string, RecordKind>;
}

/** What a command can read and change. */
export interface CommandContext extends KernelParts {
  /** The fault model of the epoch. */
  readonly isByzantine: boolean;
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
  /** Whether the command has the category `admin`, from its user or the operators. A user's scripts, timers and votes never have it. */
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
  /** For hooks: runs work that no command has paid for. */
  runUnpaid(run: (work: UnpaidWork) => void): void;
  /** Makes this member pay for the running unit of work. */
  bill(member: MemberNumber): void;
  /** Runs a function, and then undoes its changes, its messages, its random numbers and its use of the budget. */
  rehearse<T>(run: () => T): T;
  /** The command with this name, in any case. */
  find(name: ByteString): TableEntry | undefined;
  /** Whether the user may run a command; with `words`, on their keys and channels. `call` and `check` enforce it. */
  permits(command: TableEntry, words?: Arguments): boolean;
  /** For a command whose keys are records, or ranges of them: whether the patterns of the user's rules give it this access. */
  permitsKey(command: TableEntry, key: ByteString, access: KeyAccess): boolean;
  /** The records of a kind. A module is also the kind of its own records without owners. */
  records(kind: RecordKind): Records;
  /** The watcher of a built-in module; undefined in a query. */
  watcherOf(module: string): Watcher | undefined;
  /** Sends a message to the subscribers, unless the command fails. */
  publish(message: Message): void;
  /** Counts the work of compiling a script, whether or not this replica has compiled it. `idOf` gives a hash in hexadecimal. */
  useScript(source: ByteString, idOf: (source: ByteString) => ByteString): void;
  /** Reports a command that a script is about to run, for displays. */
  reportScriptCall(words: readonly ByteString[]): void;
  /** Throws if the command is unknown, has the wrong number of arguments, or the user may not run it with this authority. */
  check(words: readonly ByteString[], authority?: Authority): void;
}
