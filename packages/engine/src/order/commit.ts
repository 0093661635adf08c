// A commit, and the position in the log after it.
import type { AuthorIndex, BlockRef, CommitIndex, Digest, Millis, Round } from "@quorate/core";
import type { Block } from "../dag/block.ts";
import type { Commit } from "../ports.ts";
import { digestText } from "./log-digest.ts";

/**
 * The state that later commits depend on, besides the blocks. It is the same on every replica after the same commit.
 */
export interface CommitPoint {
  readonly index: CommitIndex;
  /** The anchor: slots up to its own are passed. Round 0 before the first commit. */
  readonly round: Round;
  readonly author: AuthorIndex;
  /** Log time. */
  readonly time: Millis;
  readonly digestHigh: number;
  readonly digestLow: number;
  /**
   * The anchors whose histories together contain all ordered blocks above the horizon. None is in another's history.
   */
  readonly covering: readonly BlockRef[];
  /** Credits of the members after this commit; see `Slots`. */
  readonly credits: readonly number[];
  /** The commit changed the owners of slots: the next slot is the first one of the next round. */
  readonly ownersChanged: boolean;
}

/** The blocks that an anchor adds to the log. */
export class EngineCommit implements Commit {
  readonly point: CommitPoint;
  readonly blocks: readonly Block[];
  readonly endsEpoch: boolean;

  constructor(point: CommitPoint, blocks: readonly Block[], endsEpoch: boolean) {
    this.endsEpoch = endsEpoch;
    this.point = point;
    this.blocks = blocks;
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
