// A module is the part of a service that runs in the state machine: its commands, and its hooks.
//
// A module keeps its state in records only. Undo, budgets, digests, snapshots and backups then cover that state.
import type { Millis } from "@quorate/core";
import type { ByteString } from "../bytes/byte-string.ts";
import type { CommandContext, CommandFamily } from "../commands/command.ts";
import type { JournalChange, Note, ProjectedChange, Projection } from "../state/projections.ts";
import type { State } from "../state/state.ts";
import type { StoreReader } from "../store/store.ts";

export const MODULE_NAME: RegExp = /^[a-z][a-z0-9-]*$/;

/**
 * Hooks have no budget and all permissions. A hook does bounded work, and sets a deadline for the rest. An exception in a hook
 * stops all replicas. Each command that a hook calls has its own budget; if it fails, `call` returns the error.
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
  /** Runs once for each deadline that log time has reached, before the commands of the commit. */
  onDeadline?(context: CommandContext, id: ByteString): void;
  /** Runs after the commands of a commit, if the commit used the records of this module before this hook's turn. */
  endCommit?(context: CommandContext): void;
  /**
   * Runs after each change of a key that a projection of this module covers, and returns its work in steps. In a command, it uses
   * the budget of that command. For expiry and eviction it has none, and must not throw. It must not read or change other keys.
   */
  onKeyChange?(state: State, change: ProjectedChange): number;
  /**
   * Runs after the commands of a commit, if the work that a projection has scheduled is due. It does about `stepsMax` steps at most,
   * schedules the rest, and returns its work in steps. The database of the projection is selected.
   */
  onProjectionDue?(state: State, projection: Projection, stepsMax: number): number;
  /** For a module that creates journals. They use these hooks instead of the two above. */
  readonly journals?: JournalHooks;
}

/** The database of the journal is selected. The hooks must not call commands. */
export interface JournalHooks {
  /** As `onKeyChange`. Without a change, a flush or SWAPDB has given the database other keys. */
  onChange(context: CommandContext, journal: Projection, change: JournalChange | undefined): number;
  /** For a passive journal whose `onChange` has exceeded its limits and was undone. It does a small, fixed amount of work. */
  onOverflow(context: CommandContext, journal: Projection, change: JournalChange | undefined): number;
  /** As `onProjectionDue`. */
  onDue(context: CommandContext, journal: Projection, stepsMax: number): number;
  /**
   * Gets the notes of a commit at its end, in parts, without a budget. `next` follows the part. The hook may write keys that no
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
 * The records of one module, ordered by their keys. A key or an id has room for 1,490 bytes, together with the module's name.
 * `put` and `setDeadline` throw for longer ones, so a command checks the length of each name from which a hook builds a key.
 */
export interface Records extends StoreReader {
  put(key: ByteString, value: ByteString): void;
  delete(key: ByteString): void;
  /** `at` is log time. A deadline is the pair of `id` and `at`: to move a deadline, clear the old one. */
  setDeadline(id: ByteString, at: Millis): void;
  clearDeadline(id: ByteString, at: Millis): void;
}
