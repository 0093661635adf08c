// Reads the bytes of accepted blocks from this replica's own block log, when a commit needs them.
//
// Votes and decisions need only the headers of blocks. So any block that the block log has may leave the memory (`EpochCore.trim`). The
// log still has each block that a commit can order, because it deletes only below the horizon of an applied commit (safety.md, rule 17).
import { invariant } from "@quorate/core";
import type { EpochCore } from "../core.ts";
import { isReleased, readWord } from "../dag/block.ts";
import { blocksIn } from "../dag/block-record.ts";
import type { BlockLog, LogRecord } from "../ports.ts";

/** The maximum size of one read of the block log. */
export const READ_BYTES: number = 1024 * 1024;

export class StoredBlocks {
  readonly #core: EpochCore;
  readonly #blockLog: Pick<BlockLog, "read">;
  #isReading = false;

  constructor(core: EpochCore, blockLog: Pick<BlockLog, "read">) {
    this.#core = core;
    this.#blockLog = blockLog;
  }

  /**
   * Reads the first block that the committer lacks, and the unordered blocks that closely follow it in the block log. Returns false,
   * and does not call `done`, if a read is in progress or no block is lacking.
   */
  read(done: () => void): boolean {
    const { committer } = this.#core;
    if (this.#isReading) return false;
    const lacking = committer.needed.filter(isReleased);
    if (lacking.length === 0) return false;
    const first = lacking.reduce((one, other) => (other.position < one.position ? other : one));
    const wantedBytes = committer.unordered.filter(isReleased).reduce((sum, { size }) => sum + size, 0);
    this.#isReading = true;
    // Empty blocks and other records lie between the wanted blocks.
    this.#blockLog.read(first.position, Math.min(READ_BYTES, 2 * wantedBytes), (records) => {
      this.#isReading = false;
      for (const record of records) this.#load(record);
      // A snapshot may have replaced the commit meanwhile.
      invariant(
        !isReleased(first) || !committer.needed.includes(first),
        "rule 17: the block log lacks a block that a commit needs",
      );
      done();
    });
    return true;
  }

  #load({ bytes: record, position }: LogRecord): void {
    const { dag } = this.#core;
    for (const bytes of blocksIn(record)) {
      const block = dag.get(readWord(bytes, 8), bytes[2]!);
      // A proposal has the round and the author of its certified block, but another position.
      if (block?.position !== position) continue;
      if (isReleased(block) && !block.isEmpty && !block.inCommittedHistory) dag.load(block, bytes);
    }
  }
}
