// An index of the records in one replica's block log, for the checks of `causes.ts`. It says at which position each block and each
// signature stands, so a check can ask the disk whether that record is durable.
import { type AuthorIndex, Reader, type Round, toHex } from "@quorate/core";
import type { LogRecord } from "@quorate/engine";
import { blocksIn, CHECKPOINT_RECORD, RECOVERY_RECORD, readWord, SIGNED_RECORD } from "@quorate/engine/internals";
import type { Disk } from "../world/disk.ts";

/** The round of a record is `epoch * EPOCH_ROUNDS + round`. */
export const EPOCH_ROUNDS: number = 2 ** 31;

/** One number for the place of a block in the graphs of all epochs. */
export const placeOf = (epoch: number, round: Round, author: AuthorIndex): number =>
  (epoch * EPOCH_ROUNDS + round) * 128 + author;

/** The records of one fact that a restart must know, oldest first. A later record may replace an earlier one. */
type Carriers = { readonly position: number; readonly value: number }[];

/** The value of a record that ends a recovery. A restart needs no such record. */
const ENDED = Number.POSITIVE_INFINITY;

export class WrittenRecords {
  readonly #disk: Disk;
  /** The position of the first record of each block, by `placeOf`. */
  readonly #blocks = new Map<number, number>();
  /** The position of the first record of each signature, by the digest of its block. */
  readonly #signatures = new Map<string, number>();
  /** By epoch, and then by the name of the fact. */
  readonly #facts = new Map<number, Map<string, Carriers>>();

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  /** `self` is the index of this replica in the epoch of the record. */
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

  /** Whether a restart could continue a recovery in this epoch. */
  isRecovering(epoch: number): boolean {
    const last = this.#carriers(epoch, "recovery").at(-1);
    return last !== undefined && !(last.value === ENDED && this.#isDurable(last.position));
  }

  /** Call it after the disk may have deleted records. Returns the facts of the epoch that no durable record states any more. */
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
