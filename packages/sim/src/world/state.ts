// The simulator's hooks for the engine's `MachineAdapter`: they report commits to the checkers, and pause long commits.
import type { BlockRef, CommandGroup, CommitIndex, Digest, Millis, Round, TimedWork } from "@quorate/core";
import {
  type CommittedBlock,
  commandsOf,
  MachineAdapter,
  type StateSnapshot,
  type Ticket,
  WORK_MS_MAX,
  type WorkMark,
} from "@quorate/engine";
import type { Machine, Reply } from "@quorate/machine";

export interface CommandTicket extends Ticket {
  /** A reply from another replica has no further arguments. */
  reply(reply: Reply, index?: CommitIndex, block?: BlockRef, work?: TimedWork): void;
}

/** A commit with its results. */
export interface AppliedCommit {
  readonly index: CommitIndex;
  /** The log time of the commit. */
  readonly time: Millis;
  /** The digest of the log up to and including this commit. */
  readonly digest: Digest;
  readonly blocks: readonly AppliedBlock[];
  /** The replies to the commit's commands, indexed by block and then by command. */
  readonly replies: readonly (readonly Reply[])[];
}

export interface AppliedBlock extends CommandGroup {
  readonly round: Round;
}

export interface StateObserver {
  /** Called when a commit has been applied, before its commands are answered. */
  committed(commit: AppliedCommit): void;
  /** Called after the commands of a commit have been answered. */
  answered(index: CommitIndex, commands: number): void;
  restored(index: CommitIndex, digest: Digest): void;
  /** Called when the state machine has rejected a snapshot that was copied completely from other replicas. */
  refused(cause: unknown): void;
  leftover(): StateSnapshot | undefined;
  flush(): void;
  isFull(): boolean;
  /** Returns whether the work of a commit has caused this error. */
  failed(error: unknown): boolean;
  readonly mark: WorkMark | undefined;
}

const groupOf = ({ aheadMs, author, payload, round, time }: CommittedBlock): AppliedBlock => ({
  author,
  round,
  timestamp: time,
  aheadMs,
  payload: commandsOf(payload),
});

export function adaptMachine(machine: Machine, observer: Partial<StateObserver>): MachineAdapter<Reply> {
  // Steps take no virtual time, so the adapter gets a separate clock, by which every third commit pauses after two steps.
  let workMs = 0;
  let stepMs = 0;
  return new MachineAdapter<Reply>(machine, {
    mark: observer.mark,
    failed: (_, error) => observer.failed?.(error) === true,
    now: () => (workMs += stepMs),
    begin({ index }) {
      stepMs = index % 3 === 0 ? WORK_MS_MAX / 2 : 0;
    },
    applied: ({ blocks, digest, index, time }, replies) =>
      observer.committed?.({ index, time, digest, blocks: blocks.map(groupOf), replies }),
    answered: ({ blocks, index }) =>
      observer.answered?.(
        index,
        blocks.reduce((count, block) => count + block.commands, 0),
      ),
    isFull: () => observer.isFull?.() === true,
    flush: () => observer.flush?.(),
    restored: (index, digest) => observer.restored?.(index, digest),
    restoreFailed: (_, cause) => observer.refused?.(cause),
    leftover: () => observer.leftover?.(),
  });
}
