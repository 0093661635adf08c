// The replica's hooks for the engine's `MachineAdapter`: the file of the state, failed work, the log and metrics.
import { channel } from "node:diagnostics_channel";
import { type CommitIndex, type Level, LevelError, type Millis } from "@quorate/core";
import type { CommandWriter, MachineHooks, ReplyTicket } from "@quorate/engine";
import { DEFAULT_CONFIG, type Machine, piecesFrom, type Reply, StoreFailure } from "@quorate/machine";
import type { Logger } from "@quorate/server";
import type { CommitRecorder } from "../backup/archive/recorder.ts";
import type { Clock } from "../base/clock.ts";
import { StorageError } from "../base/storage-error.ts";
import type { LmdbStore } from "../disk/state/index.ts";
import type { Containment } from "../fatal-work/containment.ts";
import type { ReplicaObserver } from "../telemetry/observer.ts";
import type { Backlog } from "./backlog.ts";
import { UNFLUSHED_BYTES, UnflushedLimit } from "./unflushed-limit.ts";

export type CommandTicket = ReplyTicket<Reply>;

/** Publishes the index of each commit in which a counter has decided, for scripts/testing/counter-check.cjs. */
const COUNTER_DECISIONS = channel("quorate:counter-decision");

export interface MachineOptions {
  readonly machine: Machine;
  readonly recorder: CommitRecorder | undefined;
  readonly store: LmdbStore;
  /** Records a feature level durably. */
  readonly keepLevel: (level: Level) => void;
  /**
   * Returns the disk space, in bytes, that a snapshot from another member may still use. The block log and the current state need
   * the rest.
   */
  readonly room: () => number;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly observer: Pick<ReplicaObserver, "committed" | "costRaised" | "counterExceeded">;
  readonly containment: Containment;
  readonly backlog: Backlog;
  /** Returns the queue of this replica's commands. */
  readonly queue: () => CommandWriter<CommandTicket>;
  /** Called after each commit, and after a restore. `tookMs` is the time that the machine worked on the commit. */
  readonly applied: (index: CommitIndex, tookMs: Millis) => void;
  /** Makes the state durable immediately. */
  readonly flush: () => void;
}

/**
 * The size of the state's unflushed changes above which later commits wait for a flush, while the replica starts. It is higher
 * than the usual limit, `UNFLUSHED_BYTES`, so that the replica applies all commits since its last flush before startup ends.
 * Only a replica that has lost its state, and rebuilds it from commits, reaches
 * this limit.
 */
const STARTING_BYTES_MAX = 4 * UNFLUSHED_BYTES;

export interface ReplicaHooks extends MachineHooks<Reply> {
  /** Called when the block log has been replayed at startup. */
  started(): void;
  /** Called when the store has finished a write. */
  flushed(): void;
}

export function machineHooks(options: MachineOptions): ReplicaHooks {
  const { applied, clock, containment, flush, keepLevel, logger, machine, observer, recorder, room, store } = options;
  machine.observer.defect = (work, kind, cause) =>
    logger.error({ work, kind, cause }, "a unit of work threw an exception, and was undone");
  machine.observer.counterExceeded = (counter, isStopped) => {
    observer.counterExceeded(counter);
    if (isStopped) return;
    const { kind, name: work } = machine.lastWork;
    logger.warn(
      { work, kind, counter },
      "a unit of work exceeds a limit that does not apply during an upgrade; install the same version on all members soon",
    );
  };
  const underpriced = new Set<string>();
  machine.observer.costRaised = (declared, counted) => {
    observer.costRaised();
    const { kind, name: work } = machine.lastWork;
    if (underpriced.has(kind)) return;
    underpriced.add(kind);
    logger.info({ work, kind, declared, counted }, "a unit of work uses more steps than its module has declared");
  };
  const { backlog, queue } = options;
  const limit = new UnflushedLimit();
  const unflushedBytes = (): number => store.overlayBytes + machine.unflushedBytes;
  let isStarting = true;
  let waitsForDisk = false;
  let fileBytes = Number.POSITIVE_INFINITY;
  /** The used part of the state's file, until the next flush changes it. */
  let storedBytes: number | undefined;
  let level = machine.level;
  const noteLevel = (): void => {
    if (machine.level > level) keepLevel((level = machine.level));
  };
  const scaleWatchdog = () => containment.watchdog?.scale(machine.stepsPerCommand / DEFAULT_CONFIG.stepsPerCommand);
  return {
    mark: containment.mark,
    started() {
      isStarting = false;
    },
    now: clock.monotonic,
    isFull() {
      waitsForDisk = isStarting
        ? store.overlayBytes > STARTING_BYTES_MAX
        : limit.isExceeded(unflushedBytes(), clock.monotonic());
      if (waitsForDisk) backlog.begin();
      return waitsForDisk;
    },
    flushed() {
      storedBytes = undefined;
      limit.flushed(unflushedBytes());
      if (waitsForDisk) backlog.advanced(true);
    },
    begin: scaleWatchdog,
    // The log has the blocks of the commit, and the store syncs the log before it flushes.
    applied(commit, replies) {
      noteLevel();
      if (machine.hasCounterDecided) COUNTER_DECISIONS.publish(commit.index);
      // A step limit that this commit has raised holds for the next read.
      scaleWatchdog();
      // Clients wait for the flush at the end of an epoch.
      store.flushesEarly = machine.isPreparingRemoval;
      store.release(commit.index);
      recorder?.applied(commit, replies, machine);
      const { isBehind, isOverloaded } = queue();
      // Only the commits of this member's own commands shorten its queue.
      if (isBehind || !isOverloaded || commit.blocks.some(({ tickets }) => tickets !== undefined))
        backlog.advanced(isBehind || isOverloaded);
    },
    answered({ blocks, index }, tookMs) {
      const commands = blocks.reduce((count, block) => count + block.commands, 0);
      observer.committed({ blocks: blocks.length, commands, tookMs });
      applied(index, tookMs);
    },
    failed(commit, error) {
      if (error instanceof LevelError) keepLevel(error.level);
      // No work must be skipped because of an old build, or a fault of this disk. But the stack can overflow inside the store.
      const isOfDisk =
        error instanceof StorageError || (error instanceof StoreFailure && !(error.cause instanceof RangeError));
      if (error instanceof LevelError || isOfDisk) return false;
      const { kind, name, tenant } = machine.lastWork;
      logger.error({ commit, work: name, kind, database: tenant }, "this commit cannot be applied");
      return true;
    },
    flush,
    estimateBytes: () => (storedBytes ??= store.usedBytes),
    leftover() {
      const entries = store.leftover();
      if (entries === undefined) return undefined;
      return {
        *piecesFrom(key) {
          try {
            yield* piecesFrom(entries, key);
          } catch (error) {
            // The other members supply the chunks that are corrupt here.
            if (!(error instanceof StorageError)) throw error;
          }
        },
        close: entries.close,
      };
    },
    outgrowsDisk() {
      const before = fileBytes;
      fileBytes = store.fileBytes;
      return fileBytes > before && store.reusableBytes > room();
    },
    checkRoom(bytes) {
      if (room() < bytes) throw new StorageError("disk-full", "no disk space for the state of another member");
    },
    restored(index) {
      storedBytes = undefined;
      noteLevel();
      store.keepRestored();
      recorder?.restored(machine);
      logger.info({ index }, "restored the state of a peer's snapshot");
      applied(index, 0);
    },
    restoreFailed(index, cause) {
      if (cause instanceof LevelError) keepLevel(cause.level);
      else logger.warn({ index, cause }, "cannot restore the state of another member");
    },
  };
}
