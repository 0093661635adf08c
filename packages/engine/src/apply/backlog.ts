// The backlog: the commits that this replica has derived, and has not applied yet.
//
// A vote needs only the block log, so a member keeps voting while its backlog grows. Only the next commits need their commands in
// memory. The others may keep just their headers, and `StoredBlocks` reads them from the block log when their turn comes.
import type { Millis } from "@quorate/core";
import type { Block } from "../dag/block.ts";
import type { CommitPoint, EngineCommit } from "../order/commit.ts";

/** The limits of the next commits, whose blocks stay in memory or are read ahead. */
const NEXT_COMMITS_MAX = 256;
const NEXT_BYTES_MAX = 4 * 1024 * 1024;

export class Backlog {
  readonly #nextBytesMax: number;
  readonly #commits: EngineCommit[] = [];
  /** The total size of the blocks, whether or not they are in memory. */
  bytes = 0;
  /** The total weight of the commits. */
  weight = 0;

  /** `blockBytesMax` limits all blocks in memory. The next commits take at most half of that, but the oldest one always counts. */
  constructor(blockBytesMax: number) {
    this.#nextBytesMax = Math.min(NEXT_BYTES_MAX, blockBytesMax / 2);
  }

  /** The commits, oldest first. */
  get commits(): readonly EngineCommit[] {
    return this.#commits;
  }

  /** The log time between the oldest and the newest commit. */
  get spanMs(): Millis {
    const commits = this.#commits;
    return commits.length === 0 ? 0 : commits.at(-1)!.time - commits[0]!.time;
  }

  /** Returns the blocks of the next commits. */
  nextBlocks(): readonly Block[] {
    const blocks: Block[] = [];
    let bytes = 0;
    for (const commit of this.#commits.slice(0, NEXT_COMMITS_MAX)) {
      bytes += commit.size;
      if (bytes > this.#nextBytesMax && blocks.length > 0) break;
      for (const block of commit.blocks) blocks.push(block);
    }
    return blocks;
  }

  add(commit: EngineCommit): void {
    this.#commits.push(commit);
    this.bytes += commit.size;
    this.weight += commit.weight;
  }

  /** Removes and returns the oldest commits, or by default all. */
  take(count: number = this.#commits.length): readonly EngineCommit[] {
    const taken = this.#commits.splice(0, count);
    for (const commit of taken) {
      this.bytes -= commit.size;
      this.weight -= commit.weight;
    }
    return taken;
  }

  /** Returns the number of commits up to the one with this commit point; 0 if the backlog lacks it, or has another log. */
  countUpTo({ digestHigh, digestLow, index }: CommitPoint): number {
    const at = index - (this.#commits[0]?.index ?? index);
    const point = this.#commits[at]?.point;
    return point?.digestHigh === digestHigh && point.digestLow === digestLow ? at + 1 : 0;
  }
}
