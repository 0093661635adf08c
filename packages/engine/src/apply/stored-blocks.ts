// Reads the bytes of accepted blocks from this replica's own block log, when a commit needs them.
//
// Votes and decisions need only the headers of blocks. So any block that the block log has may leave the memory (`EpochCore.trim`). The
// log still has each block that a commit can order, and those of the backlog, because it deletes only below the horizon of an applied
// commit (safety.md, rule 17).
import { invariant } from "@quorate/core";
import type { EpochCore } from "../core.ts";
import { type Block, isReleased, readWord } from "../dag/block.ts";
import { blocksIn } from "../dag/block-record.ts";
import type { BlockLog, LogRecord } from "../ports.ts";

/** The maximum size of one read of the block log. */
export const READ_BYTES: number = 1024 * 1024;
const READ_BYTES_MIN = 16 * 1024;

export class StoredBlocks {
  readonly #core: EpochCore;
  readonly #blockLog: Pick<BlockLog, "read">;
  #isReading = false;

  constructor(core: EpochCore, blockLog: Pick<BlockLog, "read">) {
    this.#core = core;
    this.#blockLog = blockLog;
  }

  /**
   * Reads the first block that the committer lacks, or else the first one that the next commits of the backlog lack, together with the
   * wanted blocks that closely follow it in the block log. A committer that would overfill the backlog gets none. Returns false, and
   * does not call `done`, if a read is in progress or no block is lacking.
   */
  read(isBacklogFull: boolean, done: () => void): boolean {
    const { backlog, committer } = this.#core;
    if (this.#isReading) return false;
    const isForCommitter = !isBacklogFull && committer.needed.some(isReleased);
    const needed = (): readonly Block[] => (isForCommitter ? committer.needed : backlog.nextBlocks());
    const lacking = needed().filter(isReleased);
    if (lacking.length === 0) return false;
    const first = lacking.reduce((one, other) => (other.position < one.position ? other : one));
    const wanted = new Set(isForCommitter ? [...lacking, ...committer.unordered.filter(isReleased)] : lacking);
    const wantedBytes = wanted.values().reduce((sum, { size }) => sum + size, 0);
    this.#isReading = true;
    // Empty blocks and other records lie between the wanted blocks.
    this.#blockLog.read(first.position, Math.min(READ_BYTES, READ_BYTES_MIN + 2 * wantedBytes), (records) => {
      this.#isReading = false;
      for (const record of records) this.#load(record, wanted);
      // A snapshot may have replaced the commit meanwhile.
      invariant(
        !isReleased(first) || !needed().includes(first),
        "rule 17: the block log lacks a block that a commit needs",
      );
      done();
    });
    return true;
  }

  #load({ bytes: record, position }: LogRecord, wanted: ReadonlySet<Block>): void {
    const { dag } = this.#core;
    for (const bytes of blocksIn(record)) {
      const block = dag.get(readWord(bytes, 8), bytes[2]!);
      // A proposal has the round and the author of its certified block, but another position.
      if (block?.position !== position) continue;
      if (isReleased(block) && wanted.has(block)) dag.load(block, bytes);
    }
  }
}
