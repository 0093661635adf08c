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
  type Skips,
  type TimedWork,
} from "@quorate/core";
import { commandsOf } from "./dag/payload.ts";
import type { Commit, Progress, StateRestore, StateSnapshot, Ticket } from "./ports.ts";
import type { WorkMark } from "./skips/work-mark.ts";
import type { SupervisedMachine } from "./supervisor-interface.ts";

/**
 * The maximum time that one iteration of the event loop spends on applying a commit. The rest of the commit waits for the next
 * iteration. A single command is not interrupted, so it can take longer.
 */
export const WORK_MS_MAX: Millis = 10;

/** The handle through which a client's pending command gets its reply. */
export interface ReplyTicket<Reply> extends Ticket {
  /**
   * Delivers the reply to the client. `index` is the commit that applied the command, and `block` is the own block that contained
   * it.
   */
  reply(reply: Reply, index: CommitIndex, block: BlockRef, work?: TimedWork): void;
}

/**
 * The members of the state machine's class `Machine` that the adapter uses. They are declared again here, because the engine does
 * not import the package of the state machine.
 */
interface Machine<Reply> {
  readonly index: CommitIndex;
  readonly digest: Digest;
  readonly nextDeadline: Millis | undefined;
  readonly bytesPerSecond: number | undefined;
  readonly chain: Chain;
  readonly membership: Membership;
  readonly time: Millis;
  readonly isUpgrading: boolean;
  readonly isUpgraded: boolean;
  readonly isLevelTooOld: boolean;
  readonly lacksCounts: boolean;
  readonly hasCounterDecided: boolean;
  readonly counterDecidedAt: CommitIndex;
  levelToReport(replica: MemberNumber): LevelSupport | undefined;
  levelOfEpoch(epoch: number): Level;
  skipsOf(index: CommitIndex): Skips;
  readonly observer: { begun?: ((place: number, kind: string) => void) | undefined; ended?: (() => void) | undefined };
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

/**
 * The callbacks through which `MachineAdapter` uses the replica or the simulator in which it runs. The callbacks for a commit are
 * listed first, then those for a snapshot, each in the order of their calls.
 */
export interface MachineHooks<Reply> {
  /** The mark in which the adapter records the running work. The supervisor's `SkipPorts` must have the same one. */
  readonly mark?: WorkMark | undefined;
  /**
   * Returns the monotonic time. The adapter reads it repeatedly while it applies a commit, to limit how long it blocks the event
   * loop.
   */
  now(): Millis;
  /** Whether the next commit must wait until the changes of earlier commits are on disk, which `Runtime.stateDurable` reports. */
  isFull?(): boolean;
  /** Called before the state machine begins to apply a commit. */
  begin?(commit: Commit): void;
  /** Called when the state includes the commit, before any client has its reply. */
  applied?(commit: Commit, replies: AppliedCommit<Reply>["replies"]): void;
  /** Called after the clients have their replies. `tookMs` is the time that the machine worked on the commit. */
  answered?(commit: Commit, tookMs: Millis): void;
  /**
   * Called if the machine throws an error during a commit. Returns whether the work of the commit has caused it, and not, for
   * example, the disk. The adapter then rethrows the error.
   */
  failed?(index: CommitIndex, error: unknown): boolean;

  /** Called after the machine has written its changes to its store. The hook must then make those writes durable immediately. */
  flush?(): void;

  /** Returns the approximate size of a snapshot. */
  estimateBytes?(): number;
  /** Returns the entries that an unfinished restore has left in the store. See `SupervisedMachine.leftover`. */
  leftover?(): StateSnapshot | undefined;
  /** Whether the file that stores the state threatens to fill the disk. See `SupervisedMachine.outgrowsDisk`. */
  outgrowsDisk?(): boolean;
  /** Checks that there is disk space for a received piece of a snapshot, and throws if not. The restore then fails. */
  checkRoom?(bytes: number): void;
  /** Called after a received snapshot has replaced the state. The hook must make the new state durable. */
  restored?(index: CommitIndex, digest: Digest): void;
  /** Called if a received snapshot is refused. The state is unchanged. */
  restoreFailed?(index: CommitIndex, cause: unknown): void;
}

interface PartialCommit<Reply> {
  readonly commit: Commit<ReplyTicket<Reply>>;
  readonly steps: Generator<undefined, AppliedCommit<Reply>>;
  readonly wasUpgrading: boolean;
  tookMs: Millis;
}

export class MachineAdapter<Reply> implements SupervisedMachine<ReplyTicket<Reply>> {
  readonly #machine: Machine<Reply>;
  readonly #hooks: MachineHooks<Reply>;
  nextDeadline: Millis;
  upgradeBeganAt: CommitIndex = 0;
  #current: PartialCommit<Reply> | undefined;

  constructor(machine: Machine<Reply>, hooks: MachineHooks<Reply>) {
    this.#machine = machine;
    this.#hooks = hooks;
    this.nextDeadline = machine.nextDeadline ?? Number.POSITIVE_INFINITY;
    const { mark } = hooks;
    if (mark === undefined) return;
    machine.observer.begun = (place) => mark.enter(place);
    machine.observer.ended = () => mark.enter(0);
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

  get isUpgraded(): boolean {
    return this.#machine.isUpgraded;
  }

  get isLevelTooOld(): boolean {
    return this.#machine.isLevelTooOld;
  }

  get counterDecidedAt(): CommitIndex {
    return this.#machine.counterDecidedAt;
  }

  estimateBytes(): number {
    return this.#hooks.estimateBytes?.() ?? 0;
  }

  levelToReport(replica: MemberNumber): LevelSupport | undefined {
    return this.#machine.levelToReport(replica);
  }

  levelOfEpoch(epoch: number): Level {
    return this.#machine.levelOfEpoch(epoch);
  }

  skipsOf(index: CommitIndex): Skips {
    return this.#machine.skipsOf(index);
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
    const { blocks, digest, endsEpoch, index, skips, time } = commit;
    this.#hooks.begin?.(commit);
    this.#hooks.mark?.begin(index, skips?.length ?? 0);
    const groups = blocks.map((block) => ({
      author: block.author,
      timestamp: block.time,
      aheadMs: block.aheadMs,
      payload: commandsOf(block.payload),
    }));
    const steps = this.#machine.applyInSteps({ index, time, chainDigest: digest, endsEpoch, skips }, groups);
    return { commit, steps, wasUpgrading: this.#machine.isUpgrading, tookMs: 0 };
  }

  #work(current: PartialCommit<Reply>, msMax: Millis): Progress {
    const hooks = this.#hooks;
    const startedAt = hooks.now();
    for (;;) {
      const { done, value } = this.#step(current);
      const tookMs = hooks.now() - startedAt;
      if (done !== true && tookMs < msMax) continue;
      current.tookMs += tookMs;
      // Rule 32 covers a pause too, because a stale read can then see the results so far.
      if (this.#machine.hasCounterDecided) hooks.mark?.decided(current.commit.index);
      if (done !== true) {
        hooks.mark?.pause();
        return "working";
      }
      this.#finish(current, value);
      return "done";
    }
  }

  #step({ commit, steps }: PartialCommit<Reply>): IteratorResult<undefined, AppliedCommit<Reply>> {
    const { mark } = this.#hooks;
    mark?.step();
    try {
      return steps.next();
    } catch (error) {
      if (this.#hooks.failed?.(commit.index, error) === true) mark?.fail();
      else mark?.cancel();
      throw error;
    }
  }

  #finish(
    { commit, tookMs, wasUpgrading }: PartialCommit<Reply>,
    { nextDeadline, replies, work }: AppliedCommit<Reply>,
  ): void {
    this.#current = undefined;
    this.#hooks.mark?.reached(commit.index);
    if (!wasUpgrading && this.#machine.isUpgrading) this.upgradeBeganAt = commit.index;
    this.nextDeadline = nextDeadline ?? Number.POSITIVE_INFINITY;
    this.#hooks.applied?.(commit, replies);
    for (let place = 0; place < commit.blocks.length; place++) {
      const { author, round, tickets } = commit.blocks[place]!;
      if (tickets === undefined) continue;
      const block = { round, author };
      for (let at = 0; at < tickets.length; at++)
        tickets[at]!.reply(replies[place]![at]!, commit.index, block, work[place]![at]);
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

  /** Takes a snapshot of the state. If a commit is partly applied, completes that commit first. */
  snapshot(): MachineSnapshot {
    if (this.#current !== undefined) this.#work(this.#current, Number.POSITIVE_INFINITY);
    return this.#machine.snapshot();
  }

  /**
   * Starts to restore a snapshot. Its pieces are written to the store as they arrive, alongside the current state. `finish`
   * reports the first error.
   */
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
        this.upgradeBeganAt = 0;
        hooks.mark?.decided(index);
        hooks.mark?.reached(index);
        this.nextDeadline = machine.nextDeadline ?? Number.POSITIVE_INFINITY;
        hooks.restored?.(index, digest);
        return true;
      },
      abort: () => restoration?.abort(),
    };
  }
}
