// The replica's hooks for the engine's `MachineAdapter`: the file of the state, failed work, the log and metrics.
import { type CommitIndex, type Level, LevelError } from "@quorate/core";
import type { MachineHooks, ReplyTicket } from "@quorate/engine";
import { type Machine, piecesFrom, type Reply } from "@quorate/machine";
import type { Logger } from "@quorate/server";
import type { Clock } from "../base/clock.ts";
import { StorageError } from "../base/storage-error.ts";
import type { LmdbStore } from "../disk/state/index.ts";
import type { ReplicaObserver } from "../telemetry/observer.ts";
import { StartMarker } from "./start-marker.ts";

export type CommandTicket = ReplyTicket<Reply>;

export interface MachineOptions {
  readonly machine: Pick<Machine, "lastWork" | "level" | "observer">;
  readonly store: LmdbStore;
  /** Records a feature level durably. */
  readonly keepLevel: (level: Level) => void;
  /** Bytes that the state of another member may still take from the disk: the log and the present state need the rest. */
  readonly room: () => number;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly observer: Pick<ReplicaObserver, "committed" | "costRaised" | "counterExceeded">;
  /** A file with the commit or the unit of work that is applied, while the log is read. It outlives a process that ends meanwhile. */
  readonly marker: string;
  /** Called after each commit, and after a restore. */
  readonly applied: (index: CommitIndex) => void;
  /** Makes the state durable at once. */
  readonly flush: () => void;
}

/** Above this size of the changes that are not in the file, later commits wait. */
const WAITING_BYTES_MAX = 24 * 1024 * 1024;
/** A start applies all commits since the last flush at once, under its marker. Only a replay after a lost state has more. */
const STARTING_BYTES_MAX = 4 * WAITING_BYTES_MAX;

export interface ReplicaHooks extends MachineHooks<Reply> {
  /** The log has been read. */
  started(): void;
  close(): void;
}

export function machineHooks(options: MachineOptions): ReplicaHooks {
  const { applied, clock, flush, keepLevel, logger, machine, observer, room, store } = options;
  const marker = new StartMarker(options.marker);
  const suspect = marker.found === undefined ? undefined : reportLastStart(marker.found, logger);
  const markWork = (name: string, kind: string): void => marker.write(`${name} ${kind}`);
  machine.observer.defect = (work, kind, cause) =>
    logger.error({ work, kind, cause }, "a unit of work threw an exception, and was undone");
  machine.observer.counterExceeded = (counter, isStopped) => {
    observer.counterExceeded(counter);
    if (isStopped) return;
    const { kind, name: work } = machine.lastWork;
    logger.warn(
      { work, kind, counter },
      "a unit of work exceeds a limit that does not apply during an upgrade; raise the level soon",
    );
  };
  const underpriced = new Set<string>();
  machine.observer.costRaised = (declared, counted) => {
    observer.costRaised();
    const { kind, name: work } = machine.lastWork;
    if (underpriced.has(kind)) return;
    underpriced.add(kind);
    logger.info({ work, kind, declared, counted }, "a unit of work pays for more steps than its module has declared");
  };
  let isStarting = true;
  let fileBytes = Number.POSITIVE_INFINITY;
  let level = machine.level;
  const noteLevel = (): void => {
    if (machine.level > level) keepLevel((level = machine.level));
  };
  return {
    started() {
      isStarting = false;
      machine.observer.begun = undefined;
      marker.remove();
    },
    close: () => marker.close(),
    now: clock.monotonic,
    isFull: () => store.overlayBytes > (isStarting ? STARTING_BYTES_MAX : WAITING_BYTES_MAX),
    begin(index) {
      if (isStarting) marker.write(String(index));
      // A write for each unit is slow, so only the commit that has ended the last start gets them.
      machine.observer.begun = isStarting && index === suspect ? markWork : undefined;
    },
    // The log has the blocks of the commit, and the store syncs the log before it flushes.
    applied({ index }) {
      noteLevel();
      store.release(index);
    },
    answered({ blocks, index }, tookMs) {
      const commands = blocks.reduce((count, block) => count + block.commands, 0);
      observer.committed({ blocks: blocks.length, commands, tookMs });
      applied(index);
    },
    failed(commit, error) {
      // The operator must not skip a commit because of an old build, or a fault of this disk.
      if (error instanceof LevelError) {
        keepLevel(error.level);
        marker.remove();
      } else if (!(error instanceof StorageError)) {
        const { kind, name, tenant } = machine.lastWork;
        logger.error({ commit, work: name, kind, database: tenant }, "this commit cannot be applied");
      }
    },
    flush,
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
      if (room() < bytes) throw new StorageError("disk-full", "no room for the state of another member");
    },
    restored(index) {
      noteLevel();
      store.keepRestored();
      logger.info({ index }, "restored the state of a peer's snapshot");
      applied(index);
    },
    restoreFailed(index, cause) {
      if (cause instanceof LevelError) keepLevel(cause.level);
      else logger.warn({ index, cause }, "cannot restore the state of another member");
    },
  };
}

/** Returns the commit of the marker. */
function reportLastStart(marker: string, logger: Logger): CommitIndex {
  const [work = "", kind] = marker.split(" ");
  const commit = Number.parseInt(work, 10);
  if (kind === undefined)
    logger.error(
      { commit },
      "the last start ended while it applied this commit; if that repeats, the next start names the unit of work",
    );
  else
    logger.error(
      { commit, work, kind },
      "the last start ended while it ran this unit of work; if that repeats, skip the work",
    );
  return commit;
}
