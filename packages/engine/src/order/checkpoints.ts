// Checkpoints: the commits from which a restart continues. A checkpoint is a record of the block log with the position of one commit
// in the graph. A restart takes the newest checkpoint that its state includes, and derives the later commits from the blocks again.

import { type CommitIndex, Reader, type Round, Writer } from "@quorate/core";
import type { EpochCore } from "../core.ts";
import { readPoint, writePoint } from "../messages.ts";
import type { BlockLog, LogRecord } from "../ports.ts";
import { CHECKPOINT_RECORD } from "../record-kinds.ts";
import type { SyncedBlockLog } from "../synced-block-log.ts";
import type { CommitPoint } from "./commit.ts";

export interface Checkpoint {
  readonly point: CommitPoint;
  /** Newest own round at that time. */
  readonly ownRound: Round;
  /** The horizon of the last snapshot that the replica restored. The block log lacks blocks up to this round. */
  readonly gapRound: Round;
}

export function encodeCheckpoint({ gapRound, ownRound, point }: Checkpoint): Uint8Array {
  const writer = new Writer(128);
  writer.byte(CHECKPOINT_RECORD);
  writer.varint(ownRound);
  writer.varint(gapRound);
  writePoint(writer, point);
  return writer.finish();
}

/** Undefined if the bytes are not a checkpoint. */
export function decodeCheckpoint(bytes: Uint8Array, members: number): Checkpoint | undefined {
  const reader = new Reader(bytes);
  if (reader.byte() !== CHECKPOINT_RECORD) return undefined;
  const checkpoint = { ownRound: reader.round(), gapRound: reader.round(), point: readPoint(reader, members) };
  reader.end();
  return reader.failure === undefined ? checkpoint : undefined;
}

/**
 * The oldest commit from which the block log of an epoch can continue: a checkpoint whose blocks the block log still has. It is 0
 * if the block log has all blocks of the epoch, and `Infinity` if the block log has deleted all its checkpoints of the epoch.
 */
export function oldestResumable(
  records: readonly LogRecord[],
  blockLog: Pick<BlockLog, "find">,
  { gcDepth, members }: { readonly gcDepth: Round; readonly members: number },
): CommitIndex {
  const checkpoints = records.flatMap(({ bytes }) => decodeCheckpoint(bytes, members) ?? []);
  const gapRound = checkpoints.at(-1)?.gapRound ?? 0;
  const hasBlocksAbove = (round: Round): boolean => round >= gapRound && blockLog.find(round) !== undefined;
  if (hasBlocksAbove(0)) return 0;
  const oldest = checkpoints.find(({ point }) => hasBlocksAbove(Math.max(0, point.round - gcDepth)));
  return oldest?.point.index ?? Number.POSITIVE_INFINITY;
}

interface Kept {
  readonly index: CommitIndex;
  /** Blocks of this round and below are not needed to continue from this checkpoint. */
  readonly horizon: Round;
  /** The position of its record. */
  readonly position: number;
}

export class Checkpoints {
  readonly #core: EpochCore;
  readonly #blockLog: SyncedBlockLog;
  #kept: Kept[] = [];
  #gapRound: Round = 0;

  constructor(core: EpochCore, blockLog: SyncedBlockLog) {
    this.#core = core;
    this.#blockLog = blockLog;
  }

  /** The position from which the block log has all blocks above a round; undefined if the block log lacks any of them. */
  find(above: Round): number | undefined {
    return above < this.#gapRound ? undefined : this.#blockLog.find(above);
  }

  /** A snapshot of this commit has replaced the state. The blocks below its horizon will never be fetched. */
  restored({ round }: CommitPoint): void {
    this.#gapRound = Math.max(0, round - this.#core.rules.gcDepth);
  }

  /** Appends a checkpoint to the block log. Call it after the commit is applied. */
  write(point: CommitPoint): void {
    const horizon = Math.max(0, point.round - this.#core.rules.gcDepth);
    const position = this.#blockLog.append(
      horizon + 1,
      encodeCheckpoint({ point, ownRound: this.#core.own.round, gapRound: this.#gapRound }),
    );
    this.#kept.push({ index: point.index, horizon, position });
  }

  /** Takes a checkpoint that the start found in the block log. */
  found({ gapRound, point: { index, round } }: Checkpoint, position: number): void {
    this.#gapRound = gapRound;
    this.#kept.push({ index, horizon: Math.max(0, round - this.#core.rules.gcDepth), position });
  }

  /**
   * Lets the block log delete the records that no restart will need (safety.md, rule 17). `index` is the last commit on the disk.
   *
   * A restart can use a checkpoint only if both that record and a state with its commit have survived. So the block log keeps
   * the blocks of the newest checkpoint for which both are durable. Otherwise a loss of power could leave a replica that cannot
   * derive its commits, and that has forgotten its own last round and its signatures.
   */
  stateDurable(index: CommitIndex): void {
    const safe = this.#kept.findLastIndex((kept) => this.#blockLog.isDurable(kept.position) && kept.index <= index);
    if (safe < 0) return;
    this.#kept = this.#kept.slice(safe);
    this.#blockLog.forget(this.#kept[0]!.horizon);
  }
}
