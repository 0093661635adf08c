// The blocks that a start has found in the block log, until they enter the DAG.
//
// Only the newest ones keep their bytes, because the state probably includes the others. If it does not, `StoredBlocks` reads them again.
import type { Round } from "@quorate/core";
import { type Block, isReleased } from "../dag/block.ts";
import type { CommitPoint } from "../order/commit.ts";

export class FoundBlocks {
  readonly #gcDepth: Round;
  readonly #bytesMax: number;
  /** The blocks in the order of the block log. The first `#released` ones have only their headers. */
  #blocks: Block[] = [];
  #released = 0;
  /** The total size of the other blocks. */
  #bytes = 0;
  /** The commit from which the start continues; undefined for the beginning of the epoch. */
  base: CommitPoint | undefined;

  constructor(gcDepth: Round, bytesMax: number) {
    this.#gcDepth = gcDepth;
    this.#bytesMax = bytesMax;
  }

  add(block: Block): void {
    this.#blocks.push(block);
    this.#bytes += block.size;
    while (this.#bytes > this.#bytesMax) {
      const oldest = this.#blocks[this.#released++]!;
      this.#bytes -= oldest.size;
      oldest.release();
    }
  }

  /** Makes this commit the base, and drops the blocks that no later commit can order. */
  continueAfter(point: CommitPoint): void {
    this.base = point;
    this.#blocks = this.#blocks.filter(({ round }) => round > point.round - this.#gcDepth);
    this.#released = this.#blocks.findLastIndex(isReleased) + 1;
    this.#bytes = this.#blocks.reduce((sum, { sizeInMemory }) => sum + sizeInMemory, 0);
  }

  /** Removes and returns the oldest blocks. Call it after the last `add`. */
  take(count: number): readonly Block[] {
    return this.#blocks.splice(0, count);
  }
}
