// The state machine behind the engine's port: applies commits, answers the commands of this replica's clients, and brings
// the state to other members.
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import {
  type AppliedCommit,
  type BlockRef,
  type CommitIndex,
  concatBytes,
  type Digest,
  type MachineSnapshot,
  type Millis,
} from "@quorate/core";
import {
  type Commit,
  commandsOf,
  type Progress,
  type StateMachine,
  type StateRestore,
  type StateSnapshot,
  type Ticket,
} from "@quorate/engine";
import type { Machine, Reply, Restoration } from "@quorate/machine";
import type { Log } from "@quorate/server";
import type { Clock } from "../clock.ts";
import { StorageError } from "../disk/log/storage-error.ts";
import type { LmdbStore } from "../disk/state/index.ts";
import type { ReplicaObserver } from "../telemetry/observer.ts";

/** A command of a client that waits for its reply. */
export interface CommandTicket extends Ticket {
  /** `block` is the own block with the command. */
  reply(reply: Reply, index: CommitIndex, block: BlockRef): void;
}

export interface MachineOptions {
  readonly machine: Machine;
  readonly store: LmdbStore;
  /** Bytes that the state of another member may still take from the disk: the log and the present state need the rest. */
  readonly room: () => number;
  readonly log: Log;
  readonly clock: Clock;
  readonly observer: Pick<ReplicaObserver, "committed">;
  /** Commits whose commands are not applied. */
  readonly skip: ReadonlySet<CommitIndex>;
  /** A file with the commit that is applied, while the log is read. It outlives a process that ends meanwhile. */
  readonly marker: string;
  /** Called after each commit, and after a restore. */
  readonly applied: (index: CommitIndex) => void;
}

const SKIPPED: Reply = { kind: "error", text: "ERR an operator skipped this command, because it stopped replicas" };
/** Each piece costs a round trip. To take a larger one over would block the event loop for more than some 50 ms. */
const PIECE_BYTES = 256 * 1024;

/** After this time, the rest of a commit waits for the next turn of the event loop. A single command can take longer. */
const WORK_MS_MAX = 10;
/** Above this size of the changes that are not in the file, later commits wait. */
const WAITING_BYTES_MAX = 24 * 1024 * 1024;

interface PartialCommit {
  readonly commit: Commit<CommandTicket>;
  readonly steps: Generator<undefined, AppliedCommit<Reply>>;
  /** So far. */
  tookMs: number;
}

export class ReplicatedMachine implements StateMachine<CommandTicket> {
  readonly #options: MachineOptions;
  nextDeadline: number;
  #isStarting = true;
  #current: PartialCommit | undefined;

  constructor(options: MachineOptions) {
    this.#options = options;
    this.nextDeadline = options.machine.nextDeadline ?? Number.POSITIVE_INFINITY;
    const { log, marker } = options;
    if (!existsSync(marker)) return;
    const commit = Number(readFileSync(marker, "utf8"));
    log.error({ commit }, "the last start ended while it applied this commit; if that repeats, skip the commit");
  }

  /** The log has been read. */
  started(): void {
    this.#isStarting = false;
    rmSync(this.#options.marker, { force: true });
  }

  get index(): CommitIndex {
    return this.#options.machine.index;
  }

  apply(commit: Commit<CommandTicket>): Progress {
    const isFull = this.#options.store.overlayBytes > WAITING_BYTES_MAX;
    if (this.#current === undefined && isFull && !this.#isStarting) return "waiting";
    this.#current ??= this.#begin(commit);
    return this.#work(this.#current, WORK_MS_MAX);
  }

  #work(current: PartialCommit, msMax: Millis): Progress {
    const { clock, log } = this.#options;
    const startedAt = clock.monotonic();
    try {
      for (;;) {
        const { done, value } = current.steps.next();
        const tookMs = clock.monotonic() - startedAt;
        if (done === true) {
          this.#current = undefined;
          this.#finish(current.commit, value, current.tookMs + tookMs);
          return "done";
        }
        if (tookMs < msMax) continue;
        current.tookMs += tookMs;
        return "working";
      }
    } catch (error) {
      // The operator must not skip a commit because of a fault of this disk.
      if (!(error instanceof StorageError))
        log.error({ commit: current.commit.index }, "this commit cannot be applied");
      throw error;
    }
  }

  #begin(commit: Commit<CommandTicket>): PartialCommit {
    const { blocks, digest, index, time } = commit;
    const { machine, marker, skip } = this.#options;
    if (this.#isStarting) writeFileSync(marker, String(index));
    const groups = blocks.map((block) => ({
      author: block.author,
      timestamp: block.time,
      aheadMs: block.aheadMs,
      payload: skip.has(index) ? [] : commandsOf(block.payload),
    }));
    return { commit, steps: machine.applyInSteps({ index, time, chainDigest: digest }, groups), tookMs: 0 };
  }

  #finish(
    { blocks, index }: Commit<CommandTicket>,
    { nextDeadline, replies }: AppliedCommit<Reply>,
    tookMs: number,
  ): void {
    const { applied, observer, skip, store } = this.#options;
    const isSkipped = skip.has(index);
    this.nextDeadline = nextDeadline ?? Number.POSITIVE_INFINITY;
    // The blocks of a commit are durable at their authors, so the state may be ahead of the log of this replica.
    store.release(index);
    let commands = 0;
    for (const [place, { author, commands: count, round, tickets }] of blocks.entries()) {
      commands += count;
      if (tickets === undefined) continue;
      const block = { round, author };
      for (const [position, ticket] of tickets.entries())
        ticket.reply(isSkipped ? SKIPPED : replies[place]![position]!, index, block);
    }
    observer.committed({ blocks: blocks.length, commands, tookMs });
    applied(index);
  }

  digest(): Digest {
    return this.#options.machine.digest;
  }

  snapshot(): StateSnapshot {
    const { close, pieces } = this.wholeSnapshot();
    return { pieces: joined(pieces), close };
  }

  /** Completes the current commit first. */
  wholeSnapshot(): MachineSnapshot {
    if (this.#current !== undefined) this.#work(this.#current, Number.POSITIVE_INFINITY);
    return this.#options.machine.snapshot();
  }

  /** The pieces go into the store as they arrive, beside the present state. */
  restore(): StateRestore {
    const { applied, log, machine, room, store } = this.#options;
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
      write: (piece) =>
        attempt(() => {
          if (room() < piece.length) throw new StorageError("disk-full", "no room for the state of another member");
          restoration!.write(piece);
        }),
      finish: (index, digest) => {
        attempt(() => {
          machine.finishRestore(restoration!, { index, digest });
          this.#current = undefined;
          store.keepRestored();
        });
        if (failure !== undefined) {
          log.warn({ index, cause: failure }, "cannot restore the state of another member");
          restoration?.abort();
          return false;
        }
        this.nextDeadline = machine.nextDeadline ?? Number.POSITIVE_INFINITY;
        log.info({ index }, "restored the state of a peer's snapshot");
        applied(index);
        return true;
      },
      abort: () => restoration?.abort(),
    };
  }
}

/** Pieces of about the same size. */
function* joined(pieces: Iterable<Uint8Array>): Generator<Uint8Array, undefined> {
  let parts: Uint8Array[] = [];
  let bytes = 0;
  for (const piece of pieces) {
    for (let at = 0; at < piece.length; at += PIECE_BYTES) {
      const part = piece.subarray(at, at + PIECE_BYTES);
      parts.push(part);
      bytes += part.length;
      if (bytes < PIECE_BYTES) continue;
      yield concatBytes(parts);
      parts = [];
      bytes = 0;
    }
  }
  if (bytes > 0) yield concatBytes(parts);
}
