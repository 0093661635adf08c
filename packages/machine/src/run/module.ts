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
// 8. Each change of a result or a record needs a feature level: see docs/contributing/releases.md.

import { ConfigurationError, type MemberNumber } from "@quorate/core";
import type { Deadline } from "../accounts/deadlines.ts";
import type { DerivedIndex } from "../accounts/meta.ts";
import type { RecordsName } from "../accounts/records.ts";
import type { ByteString } from "../base/byte-string.ts";
import type { Arguments, CommandFacts } from "../base/command.ts";
import type { Reply } from "../base/reply.ts";
import type { ChangeRecord } from "../keys/change-record.ts";
import type { CaptureChange, IndexedChange } from "../keys/derived-indexes.ts";
import type { Reservation } from "../keys/reservations.ts";
import type { CommandContext } from "./host.ts";

export const MODULE_NAME: RegExp = /^[a-z][a-z0-9-]*$/;

export interface CommandDefinition<Context = CommandContext> extends CommandFacts {
  /**
   * Whether this read-only command may write records temporarily: the kernel undoes its changes when it ends. That lets the
   * command bring a derived index up to date before it computes its reply. A query can never change a key.
   */
  readonly discardsChanges?: boolean;
  run(context: Context, args: Arguments): Reply;
}

export interface CommandFamily<Context = CommandContext> {
  /** The name of the family, such as `string` or `hash`. COMMAND DOCS reports it as the group of the family's commands. */
  readonly name: string;
  /** The category by which permission rules refer to these commands, as in `+@category`. Default: the name of the family. */
  readonly category?: string;
  readonly title: string;
  /**
   * Whether the users of tenants may run the family's commands, except those with the flag `admin`. Set it only if the commands
   * access nothing but keys, the derived indexes of those keys, and kinds of records that are themselves declared for use by
   * tenants.
   */
  readonly isForTenants?: boolean;
  readonly commands: readonly CommandDefinition<Context>[];
}

/**
 * An extension of the state machine. It defines commands, kinds of records, kinds of deadlines, and hooks.
 *
 * Each run of a hook is a unit of work with all permissions. A hook must do only a bounded amount of work, and set a deadline to
 * continue with the rest. If it throws, its changes are undone, and the work is suspended until an administrator retries or drops
 * it. Each command that a hook runs with `call` has its own limits. If such a command fails, `call` returns the error.
 */
export interface Module<Context = CommandContext> {
  /** The name of the module. The names of its kinds of records and deadlines begin with it. */
  readonly name: string;
  readonly families: readonly CommandFamily<Context>[];
  /**
   * Whether the module's code is counted code. By default, the kernel finds that out by inspecting the module's functions. Set it
   * in a module whose functions only wrap those of an application, to say whether the wrapped functions are counted code.
   */
  readonly isCounted?: boolean;
  /**
   * The names of the commands that the service's server answers itself, such as `select` or `client|kill`. They are listed so
   * that permission rules can name them.
   */
  readonly serverCommands?: readonly string[];
  /**
   * Whether the module selects the members and the observers, through `context.membership`. If so, users cannot change them with
   * commands such as `MEMBER.REMOVE`.
   */
  readonly selectsMembers?: boolean;
  /**
   * A hook that runs at the start of commit 1, even in a cluster that is restored from a backup. The cluster makes that commit
   * without waiting for a command.
   */
  begin?(context: Context): void;
  readonly deadlines?: readonly DeadlineKind<Context>[];
  /** The kinds of records that the module stores with an owner, that is, with a user against whose quota each record counts. */
  readonly records?: readonly RecordKind<Context>[];
  /** The prefixes of the keys that only this module may write. Records suit all data that clients need not read as keys. */
  readonly reservations?: readonly Reservation[];
  /**
   * Reports whether the user with this id owns something of this module that other users may rely on. Returns a word for the
   * error message, such as "panels", or undefined if there is nothing. If it returns a word, `USER.DROP` needs the option
   * `CASCADE`.
   */
  belongingsOf?(context: Context, user: number): string | undefined;
  /**
   * Removes the data that the module still has for a user that was dropped, other than deadlines and records that the user owns.
   * The database of the user's tenant is selected during the call.
   */
  release?(context: Context, user: number): void;
  /**
   * Runs at the end of a commit, after its commands. It runs only if the commit has used this module's records by the time at
   * which the kernel reaches this hook. If the hook fails, the module is suspended until an administrator retries it.
   */
  endCommit?(context: Context): void;
  /**
   * A hook that runs after each change of a key that a derived index of this module covers. It returns the steps that its work
   * has cost. It runs on the meter of the unit of work that has changed the key, and an exception undoes that unit. It must not
   * read or change other keys.
   */
  onKeyChange?(context: Context, change: IndexedChange): number;
  /**
   * Returns the next piece of background work for a derived index, or undefined if the index has none. Once the module has called
   * `derivedIndexes.wake`, the kernel calls this hook as background work, until it returns undefined. During the call, the
   * index's database is the selected one.
   */
  nextWork?(context: Context, derivedIndex: DerivedIndex): ScheduledWork | undefined;
  /**
   * The hooks of a module that creates feeds. For those, the kernel calls these hooks instead of `onKeyChange` and `nextWork`.
   */
  readonly captures?: CaptureHooks;
}

/** A module for the option `modules`: the result of `defineModule`, or the module of a service. */
export interface ApplicationModule {
  readonly name: string;
  /** The definitions of the module's commands. Their form is not stable. */
  readonly families: readonly unknown[];
}

const isModule = (module: ApplicationModule | undefined): boolean =>
  Array.isArray(module?.families) && module.families.every((family) => Array.isArray(family?.commands));

/** Throws a `ConfigurationError` unless each value that an application has passed as a module has families of commands. */
export function assertModules(modules: readonly ApplicationModule[]): asserts modules is readonly Module[] {
  if (!Array.isArray(modules))
    throw new ConfigurationError("the option modules is not an array", ["pass [module] for a single module"]);
  const wrong = modules.findIndex((module) => !isModule(module));
  if (wrong !== -1)
    throw new ConfigurationError(`entry ${wrong} of the option modules is not a module`, [
      "pass the result of defineModule",
      "pass the field module of a service",
    ]);
}

/**
 * Background work of a derived index, for work that is too large for one command. The kernel decides when it runs, and charges
 * its steps to the `payer` and to the tenant.
 */
export interface ScheduledWork {
  /**
   * The member whose rate limit is charged for the work. The step quota of the database's tenant is charged too, and the work
   * waits until both have steps left. `NO_MEMBER` selects the rate limit for work that belongs to no member. Omit it only for
   * work that removes records: such work never waits.
   */
  readonly payer?: MemberNumber;
  /** Whether the work adds data. If so, it pauses at `maxmemory`, and at the tenant's byte quota. */
  readonly addsData?: boolean;
  /**
   * Whether the module itself holds the work back for now, apart from the limits that the kernel checks. For example, a feed
   * pauses its copy of the existing keys while its stream is short of space.
   */
  readonly isPaused?: boolean;
  /** Does the next part of the derived index's scheduled work, within the limits in `slice`. */
  run(slice: WorkSlice): void;
}

/** The limits and helpers for one part of a derived index's scheduled work. The kernel passes it to `ScheduledWork.run`. */
export interface WorkSlice {
  /** The approximate number of steps after which this run of the work should stop. */
  readonly stepsMax: number;
  /**
   * Runs `run` within the limits of one command and the tenant's quotas, and returns whether it succeeded and how many steps it
   * used. If it fails, its own changes are undone, but the earlier changes of the scheduled work stay.
   */
  attempt(run: () => void): Attempt;
}

export interface Attempt {
  readonly isDone: boolean;
  readonly steps: number;
}

export interface RecordKind<Context = CommandContext> extends RecordsName {
  /**
   * Runs for each record of this kind that a dropped user still owns, after the user's deadlines were discarded. It must delete
   * the record or give it another owner. Default: deletes the record.
   */
  discard?(context: Context, key: ByteString): void;
}

/**
 * A kind of deadline, with the work that runs once when log time reaches such a deadline. If many deadlines are due, those of
 * different kinds and of different owners take turns.
 */
export interface DeadlineKind<Context = CommandContext> {
  /** The name of this kind of deadline, in the form `MODULE.WORD`. It is stored with each deadline. */
  readonly name: string;
  /**
   * Whether a deadline of this kind runs commands that users have chosen, as a timer does. If so, a due deadline waits until
   * steps are left in each of three limits: the commit budget, the step quota of its tenant, and the shared rate limit for work
   * that no member pays for. Other kinds of deadlines do little work, and do not wait.
   */
  readonly runsCommands?: boolean;
  /**
   * Whether a deadline of this kind is the update of a clock, which must not wait behind other background work. The updates share
   * steps of their own. If those are used up, the first due update of each tenant and owner still runs once it is 50 ms late, with a
   * turn that has no item.
   */
  readonly isClockUpdate?: boolean;
  /**
   * Returns the members whose rate limits may be charged for running this deadline. The deadline waits until one of them has
   * enough steps left. A deadline with such payers does not wait for the shared rate limit, which is for work that no member pays
   * for.
   */
  payersOf?(context: Context, deadline: Deadline): readonly MemberNumber[];
  /**
   * Does the work of a due deadline. The kernel has already removed the deadline. A deadline that this function adds does not
   * run at once, even if it is due. If the work consists of many items, such as fields to expire, the function asks `turn` before
   * each of them.
   */
  run(context: Context, deadline: Deadline, turn: Turn): Progress;
  /**
   * Runs instead of `run` if the deadline is discarded: because its owner was dropped, or because it has failed and an
   * administrator has dropped it. It must remove the records that belong to the deadline.
   */
  discard?(context: Context, deadline: Deadline): void;
}

/** The steps that one run of a deadline may use. The kernel measures them. */
export interface Turn {
  /** Returns whether the run may process another item. The first call returns true, except in a late clock update (`isClockUpdate`). */
  takeItem(): boolean;
}

/** The result of running a deadline. With `hasMore`, the deadline stays, and runs again. */
// biome-ignore lint/suspicious/noConfusingVoidType: most kinds return nothing
export type Progress = { readonly hasMore?: boolean } | void;

/** The hooks of a feed. While they run, the feed's database is selected. They must not call commands. */
export interface CaptureHooks {
  /**
   * Runs after each change of a key that the feed covers. Like `Module.onKeyChange`, it returns the number of steps that its work
   * has cost. `change` is undefined if FLUSHDB, FLUSHALL or SWAPDB has replaced all keys of the database.
   */
  onChange(context: CommandContext, capture: DerivedIndex, change: CaptureChange | undefined): number;
  /**
   * Called if the hook `onChange` has exceeded its limits and was undone, so that the feed has not recorded the change of the
   * key. This happens only to a passive feed, which must not make the command that changed the key fail.
   * This hook must do a small, fixed amount of work.
   */
  onOverflow(context: CommandContext, capture: DerivedIndex, change: CaptureChange | undefined): number;
  /** Returns the next scheduled work of a feed, or undefined if it has none, like `Module.nextWork`. */
  nextWork(context: CommandContext, capture: DerivedIndex): ScheduledWork | undefined;
  /**
   * A hook that runs at the end of a commit. It receives the change records (notes on changed keys) that the hook `onChange` has
   * emitted for `capture` during that commit. If there are many records, the hook is called several times, and `next` is the
   * first record that the next call will receive. The hook may write only keys that no feed covers. Otherwise its writes are
   * undone, and `capture` is suspended.
   */
  onChangeRecords(
    context: CommandContext,
    capture: DerivedIndex,
    changeRecords: readonly ChangeRecord[],
    next: ChangeRecord | undefined,
  ): void;
  /** Returns the statistics of a feed, for metrics. */
  countsOf(capture: DerivedIndex): CaptureCounts;
}

export interface CaptureCounts {
  /**
   * The number of entries that a feed has emitted since its creation. Each such entry (a change record) describes one change of a
   * key.
   */
  readonly changeRecords: number;
  readonly isStopped: boolean;
  /** Whether the module has created the feed for its own use. Such a feed is not in the metric `feeds`. */
  readonly isInternal?: boolean;
}
