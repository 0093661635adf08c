// A commit, and the position in the log after it.
import type { AuthorIndex, BlockRef, CommitIndex, Digest, Millis, Round } from "@quorate/core";
import type { Block } from "../dag/block.ts";
import type { Commit } from "../ports.ts";
import { digestText } from "./log-digest.ts";

/**
 * A member is the *lone writer* if this many of the last blocks with commands are its own. One block is not enough, because a
 * client that changes its replica with each request would then never get the first slot.
 */
export const WRITERS = 2;

/**
 * The commit point: all that a replica needs, apart from the blocks, to derive the commits that follow a given commit. It is the
 * same on every replica after the same commit.
 */
export interface CommitPoint {
  readonly index: CommitIndex;
  /**
   * The round of the commit's anchor; 0 before the first commit. All slots up to and including the anchor's have been processed.
   */
  readonly round: Round;
  readonly author: AuthorIndex;
  /** The log time of the commit. */
  readonly time: Millis;
  readonly digestHigh: number;
  readonly digestLow: number;
  /**
   * The anchors from which a replica can tell which blocks are already committed: the histories of these anchors together contain
   * all committed blocks above the horizon. None of these anchors is in the history of another.
   */
  readonly covering: readonly BlockRef[];
  /**
   * The members' credits after this commit. A credit is a score of whether a member's blocks arrive on time, and determines
   * whether the member owns slots. See `Slots`.
   */
  readonly credits: readonly number[];
  /** Whether the commit changed the owners of the slots. If so, the next slot is the first slot of the next round. */
  readonly ownersChanged: boolean;
  /** The owner whose slot came first in the anchor's round. */
  readonly firstOwner: AuthorIndex;
  /** The members that made the last `WRITERS` blocks with commands in this epoch, in the order of the log. Empty in Byzantine mode. */
  readonly writers: readonly AuthorIndex[];
}

/** What a commit and a command weigh in addition to their bytes, because even small ones take time. */
const COMMIT_WEIGHT = 1024;
const COMMAND_WEIGHT = 256;

/** A commit: the blocks that one anchor adds to the log. */
export class EngineCommit implements Commit {
  readonly point: CommitPoint;
  readonly blocks: readonly Block[];
  readonly endsEpoch: boolean;
  /** The total size of the blocks. */
  readonly size: number = 0;
  /** A rough measure, in bytes, of the work that the commit takes to apply. */
  readonly weight: number = COMMIT_WEIGHT;

  constructor(point: CommitPoint, blocks: readonly Block[], endsEpoch: boolean) {
    this.endsEpoch = endsEpoch;
    this.point = point;
    this.blocks = blocks;
    for (const { commands, size } of blocks) {
      this.size += size;
      this.weight += size + COMMAND_WEIGHT * commands;
    }
  }

  get index(): CommitIndex {
    return this.point.index;
  }

  get time(): Millis {
    return this.point.time;
  }

  get digest(): Digest {
    return digestText(this.point.digestHigh, this.point.digestLow);
  }
}
