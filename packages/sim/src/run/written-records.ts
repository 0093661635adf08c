// An index of the records in one replica's block log, for the checks of `causes.ts`. It stores the position of each block and
// each signature, so a check can ask the disk whether that record is durable.
import { type AuthorIndex, Reader, type Round, toHex } from "@quorate/core";
import type { LogRecord } from "@quorate/engine";
import { blocksIn, CHECKPOINT_RECORD, RECOVERY_RECORD, readWord, SIGNED_RECORD } from "@quorate/engine/internals";
import type { Disk } from "../world/disk.ts";

/**
 * The size of the range of round numbers that the block log reserves for each epoch. A record stores its round as `epoch *
 * EPOCH_ROUNDS + round`.
 */
export const EPOCH_ROUNDS: number = 2 ** 31;

/** Combines the epoch, round and author of a block into one number, for use as a map key. */
export const placeOf = (epoch: number, round: Round, author: AuthorIndex): number =>
  (epoch * EPOCH_ROUNDS + round) * 256 + author;

/**
 * A list of the block log records that all state the same kind of fact, such as the round of the replica's last own block, which
 * the replica must know after a restart. The oldest comes first. Each item has the record's position and the value that it
 * states. A later record may supersede an earlier one.
 */
type Carriers = { readonly position: number; readonly value: number }[];

/**
 * The value with which this checker notes a block log record that says that a recovery has ended (see `Carriers`, for the fact
 * `recovery`). Normally the block log must keep the newest record of each fact. It may delete a record with this value, because a
 * restart does not need it.
 */
const ENDED = Number.POSITIVE_INFINITY;

export class WrittenRecords {
  readonly #disk: Disk;
  /**
   * The position in the block log of the first record of each block. The key is the block's epoch, round and author, as combined
   * by `placeOf`.
   */
  readonly #blocks = new Map<number, number>();
  /**
   * For each block that this replica has signed, the position of the first record in the block log that says so, keyed by the
   * block's digest.
   */
  readonly #signatures = new Map<string, number>();
  /**
   * For each fact that a replica must know after a restart, such as the round of its last own block, the records of the block log
   * from which the replica can learn that fact. The map is keyed by epoch, and then by the name of the fact.
   */
  readonly #facts = new Map<number, Map<string, Carriers>>();

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  /**
   * Takes a record of the block log, and notes which facts it states that the replica must know after a restart. `self` is the
   * author index of this replica in the epoch of the record.
   */
  add({ bytes, position, round }: LogRecord, self: AuthorIndex): void {
    const epoch = Math.floor(round / EPOCH_ROUNDS);
    const note = (fact: string, value: number): void => void this.#carriers(epoch, fact).push({ position, value });
    if (bytes[0] === SIGNED_RECORD) {
      const reader = new Reader(bytes.subarray(1));
      note(`last signature for author ${reader.byte()}`, reader.round());
      const digest = toHex(reader.take(reader.remaining));
      if (!this.#signatures.has(digest)) this.#signatures.set(digest, position);
    } else if (bytes[0] === CHECKPOINT_RECORD) note("last own round", new Reader(bytes.subarray(1)).round());
    else if (bytes[0] === RECOVERY_RECORD) note("recovery", bytes[1] === 0 ? ENDED : 1);
    for (const block of blocksIn(bytes)) {
      const place = placeOf(epoch, readWord(block, 8), block[2]!);
      if (!this.#blocks.has(place)) this.#blocks.set(place, position);
      if (block[2] === self) note("last own round", readWord(block, 8));
    }
  }

  hasBlock(place: number): boolean {
    return this.#blocks.has(place);
  }

  isBlockDurable(place: number): boolean {
    return this.#isDurable(this.#blocks.get(place));
  }

  isSignatureDurable(digest: string): boolean {
    return this.#isDurable(this.#signatures.get(digest));
  }

  /**
   * Whether the block log shows a recovery in this epoch that has begun, and whose end is not yet durable. A restart could then
   * continue that recovery.
   */
  isRecovering(epoch: number): boolean {
    const last = this.#carriers(epoch, "recovery").at(-1);
    return last !== undefined && !(last.value === ENDED && this.#isDurable(last.position));
  }

  /**
   * Finds the facts that a replica needs after a restart, such as the round of its last own block, and that no durable record of
   * the block log states any more. Returns their names for the given epoch, and drops the deleted records from this index. Call
   * this after the disk may have deleted records.
   */
  takeForgotten(epoch: number): readonly string[] {
    const first = this.#disk.records[0]?.position ?? Number.POSITIVE_INFINITY;
    const forgotten: string[] = [];
    for (const [fact, carriers] of this.#facts.get(epoch) ?? []) {
      if (carriers[0] === undefined || carriers[0].position >= first) continue;
      const kept = carriers.findIndex(({ position }) => position >= first);
      const deleted = carriers.splice(0, kept < 0 ? carriers.length : kept).at(-1)!;
      const isReplaced = carriers.some(({ position, value }) => value >= deleted.value && this.#isDurable(position));
      if (!isReplaced && deleted.value !== ENDED) forgotten.push(fact);
    }
    return forgotten;
  }

  #isDurable(position: number | undefined): boolean {
    return position !== undefined && this.#disk.isDurable(position);
  }

  #carriers(epoch: number, fact: string): Carriers {
    const facts = this.#facts.get(epoch) ?? new Map<string, Carriers>();
    const carriers = facts.get(fact) ?? [];
    this.#facts.set(epoch, facts.set(fact, carriers));
    return carriers;
  }
}
