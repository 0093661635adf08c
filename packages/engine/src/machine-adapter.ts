// Implements the port `StateMachine` with a machine of `@quorate/machine`. Replicas and the simulator run this same code. Their
// disks, logs and metrics are in the hooks.
import {
  type AppliedCommit,
  type ApplyContext,
  type BlockRef,
  type Chain,
  type CommandGroup,
  type CommitIndex,
  type Digest,
  type Level,
  LevelError,
  type LevelSupport,
  type MachineSnapshot,
  type MemberNumber,
  type Membership,
  type Millis,
} from "@quorate/core";
import { commandsOf } from "./dag/payload.ts";
import type { Commit, Progress, StateRestore, StateSnapshot, Ticket } from "./ports.ts";
import type { SupervisedMachine } from "./supervisor-interface.ts";

/** After this time, the rest of a commit waits for the next iteration. A single command can take longer. */
export const WORK_MS_MAX: Millis = 10;

/** A command of a client that waits for its reply. */
export interface ReplyTicket<Reply> extends Ticket {
  /** `block` is the own block with the command. */
  reply(reply: Reply, index: CommitIndex, block: BlockRef): void;
}

/** The part of `Machine` that the adapter uses. The engine does not import the machine. */
interface Machine<Reply> {
  readonly index: CommitIndex;
  readonly digest: Digest;
  readonly nextDeadline: Millis | undefined;
  readonly bytesPerSecond: number | undefined;
  readonly chain: Chain;
  readonly membership: Membership;
  readonly time: Millis;
  readonly lacksCounts: boolean;
  readonly counterDecidedAt: CommitIndex;
  levelToReport(replica: MemberNumber): LevelSupport | undefined;
  levelOfEpoch(epoch: number): Level;
  flush(): void;
  applyInSteps(context: ApplyContext, groups: readonly CommandGroup[]): Generator<undefined, AppliedCommit<Reply>>;
  snapshot(): MachineSnapshot;
  beginRestore(): Restoration;
  finishRestore(restoration: Restoration, expected: { readonly index: CommitIndex; readonly digest: Digest }): void;
}

interface Restoration {
  write(piece: Uint8Array): void;
  abort(): void;
}

/** The hooks of a commit, then those of a snapshot, each in the order of their calls. */
export interface MachineHooks<Reply> {
  /** Monotonic time. The adapter reads it before the first step of an iteration and after each step. */
  now(): Millis;
  /** Whether the next commit must wait for `Runtime.stateDurable`. */
  isFull?(): boolean;
  /** Called before a commit. */
  begin?(index: CommitIndex): void;
  /** The state includes the commit. No client has its reply yet. */
  applied?(commit: Commit, replies: AppliedCommit<Reply>["replies"]): void;
  /** The clients have their replies. `tookMs` is the time that the machine worked on the commit. */
  answered?(commit: Commit, tookMs: Millis): void;
  /** The machine or a hook threw an error during a commit. The adapter throws the error again. */
  failed?(index: CommitIndex, error: unknown): void;

  /** The machine has written its changes to its store. The hook must make them durable at once. */
  flush?(): void;

  /** See `SupervisedMachine.leftover`. */
  leftover?(): StateSnapshot | undefined;
  /** See `SupervisedMachine.outgrowsDisk`. */
  outgrowsDisk?(): boolean;
  /** Throws if there is no room for a received piece. The restore then fails. */
  checkRoom?(bytes: number): void;
  /** The received state has replaced the state. The hook must make it durable. */
  restored?(index: CommitIndex, digest: Digest): void;
  /** The received state is refused, and the state is unchanged. */
  restoreFailed?(index: CommitIndex, cause: unknown): void;
}

interface PartialCommit<Reply> {
  readonly commit: Commit<ReplyTicket<Reply>>;
  readonly steps: Generator<undefined, AppliedCommit<Reply>>;
  tookMs: Millis;
}

export class MachineAdapter<Reply> implements SupervisedMachine<ReplyTicket<Reply>> {
  readonly #machine: Machine<Reply>;
  readonly #hooks: MachineHooks<Reply>;
  nextDeadline: Millis;
  #current: PartialCommit<Reply> | undefined;

  constructor(machine: Machine<Reply>, hooks: MachineHooks<Reply>) {
    this.#machine = machine;
    this.#hooks = hooks;
    this.nextDeadline = machine.nextDeadline ?? Number.POSITIVE_INFINITY;
  }

  get index(): CommitIndex {
    return this.#machine.index;
  }

  get bytesPerSecond(): number | undefined {
    return this.#machine.bytesPerSecond;
  }

  get chain(): Chain {
    return this.#machine.chain;
  }

  get membership(): Membership {
    return this.#machine.membership;
  }

  get time(): Millis {
    return this.#machine.time;
  }

  get lacksCounts(): boolean {
    return this.#machine.lacksCounts;
  }

  get counterDecidedAt(): CommitIndex {
    return this.#machine.counterDecidedAt;
  }

  levelToReport(replica: MemberNumber): LevelSupport | undefined {
    return this.#machine.levelToReport(replica);
  }

  levelOfEpoch(epoch: number): Level {
    return this.#machine.levelOfEpoch(epoch);
  }

  flush(): void {
    this.#machine.flush();
    this.#hooks.flush?.();
  }

  apply(commit: Commit<ReplyTicket<Reply>>): Progress {
    if (this.#current === undefined && this.#hooks.isFull?.() === true) return "waiting";
    this.#current ??= this.#begin(commit);
    return this.#work(this.#current, WORK_MS_MAX);
  }

  #begin(commit: Commit<ReplyTicket<Reply>>): PartialCommit<Reply> {
    const { blocks, digest, endsEpoch, index, time } = commit;
    this.#hooks.begin?.(index);
    const groups = blocks.map((block) => ({
      author: block.author,
      timestamp: block.time,
      aheadMs: block.aheadMs,
      payload: commandsOf(block.payload),
    }));
    const steps = this.#machine.applyInSteps({ index, time, chainDigest: digest, endsEpoch }, groups);
    return { commit, steps, tookMs: 0 };
  }

  #work(current: PartialCommit<Reply>, msMax: Millis): Progress {
    const hooks = this.#hooks;
    const startedAt = hooks.now();
    try {
      for (;;) {
        const { done, value } = current.steps.next();
        const tookMs = hooks.now() - startedAt;
        if (done !== true && tookMs < msMax) continue;
        current.tookMs += tookMs;
        if (done !== true) return "working";
        this.#finish(current, value);
        return "done";
      }
    } catch (error) {
      hooks.failed?.(current.commit.index, error);
      throw error;
    }
  }

  #finish({ commit, tookMs }: PartialCommit<Reply>, { nextDeadline, replies }: AppliedCommit<Reply>): void {
    this.#current = undefined;
    this.nextDeadline = nextDeadline ?? Number.POSITIVE_INFINITY;
    this.#hooks.applied?.(commit, replies);
    for (const [place, { author, round, tickets }] of commit.blocks.entries()) {
      if (tickets === undefined) continue;
      const block = { round, author };
      for (const [position, ticket] of tickets.entries()) ticket.reply(replies[place]![position]!, commit.index, block);
    }
    this.#hooks.answered?.(commit, tookMs);
  }

  digest(): Digest {
    return this.#machine.digest;
  }

  leftover(): StateSnapshot | undefined {
    return this.#hooks.leftover?.();
  }

  outgrowsDisk(): boolean {
    return this.#hooks.outgrowsDisk?.() ?? false;
  }

  /** Completes a partly applied commit first. */
  snapshot(): MachineSnapshot {
    if (this.#current !== undefined) this.#work(this.#current, Number.POSITIVE_INFINITY);
    return this.#machine.snapshot();
  }

  /** The pieces go into the store as they arrive, beside the present state. `finish` reports the first error. */
  restore(): StateRestore {
    const machine = this.#machine;
    const hooks = this.#hooks;
    let restoration: Restoration | undefined;
    let failure: unknown;
    const attempt = (run: () => void): void => {
      if (failure !== undefined) return;
      try {
        run();
      } catch (cause) {
        failure = cause;
      }
    };
    attempt(() => {
      restoration = machine.beginRestore();
    });
    return {
      write: (piece) => {
        attempt(() => {
          hooks.checkRoom?.(piece.length);
          restoration!.write(piece);
        });
        return failure === undefined;
      },
      finish: (index, digest) => {
        attempt(() => machine.finishRestore(restoration!, { index, digest }));
        if (failure !== undefined) {
          hooks.restoreFailed?.(index, failure);
          restoration?.abort();
          // No other snapshot would help.
          if (failure instanceof LevelError) throw failure;
          return false;
        }
        this.#current = undefined;
        this.nextDeadline = machine.nextDeadline ?? Number.POSITIVE_INFINITY;
        hooks.restored?.(index, digest);
        return true;
      },
      abort: () => restoration?.abort(),
    };
  }
}
