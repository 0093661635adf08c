// What the kernel and its built-in features get besides the host of `host.ts`. The package does not export `KernelContext`.

import type { MemberNumber } from "@quorate/core";
import type { Records, RecordsName } from "../accounts/records.ts";
import type { ByteString } from "../base/byte-string.ts";
import type { Arguments, Authority, KnownCommand, KnownCommands } from "../base/command.ts";
import type { KeyType } from "../base/key-types.ts";
import type { LoggedCommand } from "../base/logged-command.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import type { ReadCounts } from "../keys/key-uses.ts";
import type { CommandContext } from "./host.ts";
import type { CommandDefinition, CommandFamily, DeadlineKind, Module, RecordKind } from "./module.ts";
import type { KernelParts } from "./parts.ts";
import type { Outcome, Task, Via } from "./task.ts";

export interface KernelContext extends Omit<CommandContext, keyof KernelParts>, KernelParts {
  /** The fault model of the epoch. */
  readonly isByzantine: boolean;
  readonly via: Via;
  /** The commands that a script calls never have the authority of a panel: its voters have not seen them. */
  readonly authority: Authority;
  /** All commands by lower-case name. */
  readonly commands: CommandTable;
  /** For eviction: the reads of this commit; in a query, those that the replica has not reported. */
  readonly reads: ReadCounts;
  /** The running script may add data although the state is full. */
  readonly mayExceedMemory: boolean;
  /** Size of the replies of nested commands so far. */
  innerReplyBytes: number;
  records(kind: RecordsName): Records;
  find(name: ByteString): TableEntry | undefined;
  check(words: Arguments, authority?: Authority): void;
  /** `found` is the result of `find`, if the caller has it. Only a command that cannot be nested itself may set `takesTransaction`. */
  call(words: Arguments, found?: TableEntry, takesTransaction?: boolean): Reply;
  /** Runs a unit of work with its own savepoint and meter. Inside a command, call `budget.checkCommitBudget` first. */
  runTask(task: Task): Outcome;
  /** For deadlines: runs a stored command with the permissions and limits of a user. `words` may begin with a database. */
  runAs(user: string, via: Via, words: Arguments): Reply;
  /** Makes this member pay for the running unit of work. */
  bill(member: MemberNumber): void;
  /** Runs a function, and then undoes its changes, its messages, its random numbers and its use of the budget. */
  rehearse<T>(run: () => T): T;
  /** The watcher of a built-in module; undefined in a query. */
  watcherOf(module: string): Watcher | undefined;
}

export interface BuiltInCommand extends CommandDefinition<KernelContext> {
  /** Runs after a limit has ended and undone the outermost command, and returns the reply. It does little work, and calls no command. */
  afterLimit?(context: KernelContext, args: Arguments, failure: Reply): Reply;
  /**
   * For a command that carries another command of the log: runs instead of `run`, outside of sessions, budgets and permissions.
   * Returns the reply, or the command to run in its place.
   */
  unwrap?(context: KernelContext, args: Arguments): Reply | LoggedCommand;
}

export interface BuiltInFamily extends CommandFamily<KernelContext> {
  readonly commands: readonly BuiltInCommand[];
}

export type BuiltInDeadline = DeadlineKind<KernelContext>;

/** A module of the machine itself. */
export interface BuiltInModule extends Module<KernelContext> {
  readonly families: readonly BuiltInFamily[];
  /** Called whenever the machine opens a state. */
  watch?(context: KernelContext): Watcher;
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

export interface TableEntry extends BuiltInCommand, KnownCommand, Registered {
  readonly categories: readonly string[];
}

export interface RegisteredDeadline extends BuiltInDeadline, Registered {}

export interface CommandTable extends KnownCommands<TableEntry> {
  /** Those of the services, and then the built-in ones. */
  readonly modules: readonly BuiltInModule[];
  /** The commands that read a whole value, by its type. */
  readonly readers: ReadonlyMap<KeyType, TableEntry>;
  /** The kinds of deadlines, and the kinds of records with owners, by name. */
  readonly deadlines: ReadonlyMap<string, RegisteredDeadline>;
  readonly records: ReadonlyMap<string, RecordKind<KernelContext>>;
}
