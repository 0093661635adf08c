// The state machine behind the engine's port, in memory.
import type { CommandGroup, CommitIndex, Digest, Millis, AppliedCommit as Results, Round } from "@quorate/core";
import {
  type Commit,
  type CommittedBlock,
  commandsOf,
  type Progress,
  type StateMachine,
  type StateRestore,
  type StateSnapshot,
  type Ticket,
} from "@quorate/engine";
import type { Machine, Reply } from "@quorate/machine";

export interface CommandTicket extends Ticket {
  reply(reply: Reply): void;
}

/** A commit with its results. */
export interface AppliedCommit {
  readonly index: CommitIndex;
  /** Log time. */
  readonly time: Millis;
  /** Digest of the log up to here. */
  readonly digest: Digest;
  readonly blocks: readonly AppliedBlock[];
  /** By block, then by command. */
  readonly replies: readonly (readonly Reply[])[];
}

export interface AppliedBlock extends CommandGroup {
  readonly round: Round;
}

export interface StateObserver {
  /** Called before the replies to the commands. */
  committed(commit: AppliedCommit): void;
  /** Called after the replies. */
  answered(commit: AppliedCommit): void;
  restored(index: CommitIndex, digest: Digest): void;
}

const groupOf = ({ aheadMs, author, payload, round, time }: CommittedBlock): AppliedBlock => ({
  author,
  round,
  timestamp: time,
  aheadMs,
  payload: commandsOf(payload),
});

export class ReplicatedState implements StateMachine<CommandTicket> {
  readonly #machine: Machine;
  readonly #observer: StateObserver;
  nextDeadline: Millis;
  #current: Generator<undefined, Results<Reply>> | undefined;

  constructor(machine: Machine, observer: StateObserver) {
    this.#machine = machine;
    this.#observer = observer;
    this.nextDeadline = machine.nextDeadline ?? Number.POSITIVE_INFINITY;
  }

  get index(): CommitIndex {
    return this.#machine.index;
  }

  /** Every third commit takes several turns. */
  apply(commit: Commit<CommandTicket>): Progress {
    this.#current ??= this.#begin(commit);
    const stepsMax = commit.index % 3 === 0 ? 2 : Number.POSITIVE_INFINITY;
    for (let steps = 0; steps < stepsMax; steps++) {
      const { done, value } = this.#current.next();
      if (done !== true) continue;
      this.#current = undefined;
      this.#finish(commit, value);
      return "done";
    }
    return "working";
  }

  #begin({ blocks, digest, index, time }: Commit<CommandTicket>): Generator<undefined, Results<Reply>> {
    return this.#machine.applyInSteps({ index, time, chainDigest: digest }, blocks.map(groupOf));
  }

  #finish({ blocks, digest, index, time }: Commit<CommandTicket>, { nextDeadline, replies }: Results<Reply>): void {
    this.nextDeadline = nextDeadline ?? Number.POSITIVE_INFINITY;
    const commit = { index, time, digest, blocks: blocks.map(groupOf), replies };
    this.#observer.committed(commit);
    for (const [at, { tickets }] of blocks.entries())
      for (const [nth, ticket] of (tickets ?? []).entries()) ticket.reply(replies[at]![nth]!);
    this.#observer.answered(commit);
  }

  digest(): Digest {
    return this.#machine.digest;
  }

  snapshot(): StateSnapshot {
    const { close, pieces } = this.#machine.snapshot();
    return { pieces: pieces[Symbol.iterator](), close };
  }

  restore(): StateRestore {
    const pieces: Uint8Array[] = [];
    return {
      write: (piece) => void pieces.push(piece),
      finish: (index, digest) => {
        try {
          this.#machine.restore(pieces, { index, digest });
        } catch {
          // The pieces do not match the digest.
          return false;
        }
        this.#current = undefined;
        this.nextDeadline = this.#machine.nextDeadline ?? Number.POSITIVE_INFINITY;
        this.#observer.restored(index, digest);
        return true;
      },
      abort: () => undefined,
    };
  }
}
