// What a module gives the kernel; `host.ts` has what it gets. A module has commands, kinds of records and of deadlines, and hooks. It keeps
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
//    Keep nothing between commands, except through `cached`.
// 6. Write examples. The tests run them in order on an empty machine and compare the output exactly.
// 7. Extend the generator in `test/redis/<family>.ts`, so that the comparison with a real Redis covers the command.
// 8. Each change of a result or a record needs a feature level: see CONTRIBUTING.md.

import type { MemberNumber } from "@quorate/core";
import type { Deadline } from "../accounts/deadlines.ts";
import type { DerivedIndex } from "../accounts/meta.ts";
import type { RecordsName } from "../accounts/records.ts";
import type { ByteString } from "../base/byte-string.ts";
import type { Arguments, CommandFacts } from "../base/command.ts";
import type { Reply } from "../base/reply.ts";
import type { CaptureChange, ChangeRecord, IndexedChange } from "../keys/derived-indexes.ts";
import type { CommandContext } from "./host.ts";

export const MODULE_NAME: RegExp = /^[a-z][a-z0-9-]*$/;

export interface CommandDefinition<Context = CommandContext> extends CommandFacts {
  /** The kernel undoes the changes of this read when it ends. So the read may bring derived records up to date for its reply. */
  readonly discardsChanges?: boolean;
  run(context: Context, args: Arguments): Reply;
}

export interface CommandFamily<Context = CommandContext> {
  /** The group in COMMAND DOCS: `string`, `hash`, ... */
  readonly name: string;
  /** The category by which rules name these commands. Default: the name. */
  readonly category?: string;
  readonly title: string;
  /**
   * The users of tenants may run its commands, except those with the flag `admin`. Set it only if the commands use no state but
   * keys, their derived indexes, and kinds of records that are for tenants too.
   */
  readonly isForTenants?: boolean;
  readonly commands: readonly CommandDefinition<Context>[];
}

/**
 * Each run of a hook is a unit of work with all permissions. It does bounded work, and sets a deadline for the rest. If it throws,
 * it is undone and suspended. Each command that a hook calls has its own limits; if it fails, `call` returns the error.
 */
export interface Module<Context = CommandContext> {
  /** The names of its kinds of records and deadlines begin with it. */
  readonly name: string;
  readonly families: readonly CommandFamily<Context>[];
  /** For a module that wraps functions of an application: whether the build counts those. Default: the kernel looks at its functions. */
  readonly isCounted?: boolean;
  /** The commands that the service's server answers itself, so that rules of users can name them: `select`, `client|kill`. */
  readonly serverCommands?: readonly string[];
  /** The module changes the members and the observers, through `context.membership`. No command does then. */
  readonly selectsMembers?: boolean;
  /** Runs at the start of commit 1, also in a cluster that is restored from a backup. That commit does not wait for a command. */
  begin?(context: Context): void;
  readonly deadlines?: readonly DeadlineKind<Context>[];
  /** Its kinds of records that have owners. */
  readonly records?: readonly RecordKind<Context>[];
  /** Names what a user owns and others may rely on, such as "panels". `USER.DROP` then needs `CASCADE`. */
  belongingsOf?(context: Context, user: number): string | undefined;
  /** Removes what a dropped user has left besides deadlines and owned records. The database of its tenant is selected. */
  release?(context: Context, user: number): void;
  /** Runs after the commands of a commit, if the commit used the records of this module before this hook's turn. A failure suspends the module. */
  endCommit?(context: Context): void;
  /**
   * Runs after each change of a key that a derived index of this module covers, and returns its work in steps. It uses the meter
   * of the work that has changed the key, and an exception undoes that work. It must not read or change other keys.
   */
  onKeyChange?(context: Context, change: IndexedChange): number;
  /**
   * Returns the next work of a derived index, or undefined if it has none. After `derivedIndexes.wake`, the kernel calls this
   * hook at the end of commits until it returns undefined. The database of the index is selected.
   */
  nextWork?(context: Context, derivedIndex: DerivedIndex): ScheduledWork | undefined;
  /** For a module that creates change captures. They use these hooks instead of the two above. */
  readonly captures?: CaptureHooks;
}

/** Work of a derived index that does not fit into a command. The kernel decides when it runs, and charges its payers. */
export interface ScheduledWork {
  /**
   * The member that pays, together with the tenant of the database. The work waits until both have steps. `NO_MEMBER` selects the
   * shared rate limit. Omit it only for work that removes records: such work never waits.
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

export interface RecordKind<Context = CommandContext> extends RecordsName {
  /** Runs for each record that a dropped user still owns after its deadlines were discarded. Default: deletes the record. */
  discard?(context: Context, key: ByteString): void;
}

/** Work that runs once when log time has reached its deadline. The timer queues of all kinds and owners take turns. */
export interface DeadlineKind<Context = CommandContext> {
  /** `MODULE.WORD`. It is stored with each deadline. */
  readonly name: string;
  /**
   * It runs commands that users have chosen. So it waits for a commit with budget left, and for the steps of its tenant and of
   * the rate limit that all such work shares. Other kinds do little work, and wait for neither.
   */
  readonly runsCommands?: boolean;
  /** Returns the members that may pay for a deadline. The deadline waits until one of them has steps, and not for the shared rate limit. */
  payersOf?(context: Context, deadline: Deadline): readonly MemberNumber[];
  /** The deadline is removed first. One that it adds runs in a later commit. If the work has items, it does at most `itemsMax`. */
  run(context: Context, deadline: Deadline, itemsMax: number): Progress;
  /** Runs instead if the owner of the deadline, or the suspended deadline, is dropped. It removes the records of the deadline. */
  discard?(context: Context, deadline: Deadline): void;
}

/** `items` is the number of items that a deadline has done. With `hasMore`, the deadline stays, and takes further turns. */
// biome-ignore lint/suspicious/noConfusingVoidType: most kinds return nothing
export type Progress = { readonly items?: number; readonly hasMore?: boolean } | void;

/** The database of the change capture is selected. The hooks must not call commands. */
export interface CaptureHooks {
  /** As `onKeyChange`. Without a change, a flush or SWAPDB has given the database other keys. */
  onChange(context: CommandContext, capture: DerivedIndex, change: CaptureChange | undefined): number;
  /** For a passive capture whose `onChange` has exceeded its limits and was undone. It does a small, fixed amount of work. */
  onOverflow(context: CommandContext, capture: DerivedIndex, change: CaptureChange | undefined): number;
  /** As `Module.nextWork`. */
  nextWork(context: CommandContext, capture: DerivedIndex): ScheduledWork | undefined;
  /**
   * Gets the change records of a commit at its end, in parts. `next` follows the part. The hook may write keys that no
   * change capture covers.
   */
  onChangeRecords(
    context: CommandContext,
    capture: DerivedIndex,
    changeRecords: readonly ChangeRecord[],
    next: ChangeRecord | undefined,
  ): void;
  /** For metrics. */
  countsOf(capture: DerivedIndex): CaptureCounts;
}

export interface CaptureCounts {
  /** Since its creation. */
  readonly changeRecords: number;
  readonly isStopped: boolean;
}
