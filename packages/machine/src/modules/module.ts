// A module is the part of a service that runs in the state machine: its commands, and its hooks.
//
// A module keeps its state in records only. Undo, budgets, digests, snapshots and backups then cover that state.

import type { Millis } from "@quorate/core";
import type { ByteString } from "../bytes/byte-string.ts";
import type { CommandContext, CommandFamily } from "../commands/command.ts";
import type { Deadline } from "../state/deadlines.ts";
import type { JournalChange, Note, ProjectedChange, Projection } from "../state/projections.ts";
import type { State } from "../state/state.ts";
import type { StoreReader } from "../store/store.ts";

export const MODULE_NAME: RegExp = /^[a-z][a-z0-9-]*$/;

/**
 * Each run of a hook is a unit of work with all permissions. It does bounded work, and sets a deadline for the rest. If it throws,
 * it is undone and suspended. Each command that a hook calls has its own limits; if it fails, `call` returns the error.
 */
export interface Module {
  /** The prefix of its records. */
  readonly name: string;
  readonly families: readonly CommandFamily[];
  /** The commands that the service's server answers itself, so that rules of users can name them: `select`, `client|kill`. */
  readonly serverCommands?: readonly string[];
  /** The module changes the members and the observers, with the functions of `selection.ts`. No command does then. */
  readonly selectsMembers?: boolean;
  /** Runs at the start of commit 1, also in a cluster that is restored from a backup. That commit does not wait for a command. */
  begin?(context: CommandContext): void;
  readonly deadlines?: readonly DeadlineKind[];
  /** Runs after the commands of a commit, if the commit used the records of this module before this hook's turn. A failure suspends the module. */
  endCommit?(context: CommandContext): void;
  /**
   * Runs after each change of a key that a projection of this module covers, and returns its work in steps. It uses the meter
   * of the work that has changed the key, and an exception undoes that work. It must not read or change other keys.
   */
  onKeyChange?(state: State, change: ProjectedChange): number;
  /**
   * Runs after the commands of a commit, if the work that a projection has scheduled is due. It does about `stepsMax` steps at most,
   * schedules the rest, and returns its work in steps. The database of the projection is selected, and its tenant pays.
   */
  onProjectionDue?(context: CommandContext, projection: Projection, stepsMax: number): number;
  /** For a module that creates journals. They use these hooks instead of the two above. */
  readonly journals?: JournalHooks;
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
  /** It chooses a member that pays, with `context.bill`. So it does not wait for the shared allowance. */
  readonly billsMember?: boolean;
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
  /** As `onProjectionDue`. */
  onDue(context: CommandContext, journal: Projection, stepsMax: number): number;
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

/**
 * The records of one module, ordered by their keys. A key or an id has room for 1,480 bytes, together with the name of its module or kind.
 * `put` and `setDeadline` throw for longer ones, so a command checks the length of each name from which a hook builds a key.
 */
export interface Records extends StoreReader {
  put(key: ByteString, value: ByteString): void;
  delete(key: ByteString): void;
  /**
   * `kind` is the name of a kind of this module, and `at` is log time. `owner` is the id of a user, whose lane gets the deadline;
   * without it, the deadline belongs to the cluster. To move a deadline, clear it with the same four values.
   */
  setDeadline(kind: string, id: ByteString, at: Millis, owner?: number): void;
  clearDeadline(kind: string, id: ByteString, at: Millis, owner?: number): void;
}
