// A batch that counts the reads and writes of commands, so that none does too much.
import { type ByteString, copyOf } from "../base/byte-string.ts";
import type { Range } from "../base/byte-tree.ts";
import { SMALL_RECORD_BYTES } from "../base/layout.ts";
import { Batch } from "../store/batch.ts";
import type { Entry, StoreReader } from "../store/store.ts";
import type { Budget } from "./budget.ts";

const READ_STEPS = 3;
const DELETE_STEPS = 6;
/** A record of a range is also merged, decoded and often returned. */
const RANGE_STEPS = 4;

export class LimitedBatch extends Batch {
  readonly #budget: Budget;

  constructor(base: StoreReader, budget: Budget) {
    super(base);
    this.#budget = budget;
  }

  override get(key: ByteString): ByteString | undefined {
    this.#budget.step(READ_STEPS);
    const record = super.get(key);
    if (record === undefined) return undefined;
    if (record.length <= SMALL_RECORD_BYTES) return this.#budget.chargeSmallRead(key, record);
    this.#budget.chargeDiskReadOnce(key, record.length);
    return record;
  }

  override range(range: Range): Entry[] {
    // If this limit ends the page, its large records exceed the budget. So the caller never gets such a page.
    const bytesMax = range.bytesMax ?? this.#budget.readBytesLeft + SMALL_RECORD_BYTES * range.limit + 1;
    const entries = super.range({ ...range, bytesMax });
    this.#budget.step(READ_STEPS + RANGE_STEPS * entries.length);
    return entries.map(([key, record]) => {
      if (record.length <= SMALL_RECORD_BYTES) return [key, this.#budget.chargeSmallRead(key, record)];
      this.#budget.chargeDiskRead(key, record.length);
      return [key, record];
    });
  }

  override put(key: ByteString, value: ByteString): void {
    this.#budget.write(key.length + value.length, value.length <= SMALL_RECORD_BYTES && this.undo.isRewrite(key));
    if (this.#budget.countsGrowth)
      this.#budget.grownBytes += Math.max(0, value.length - (this.peek(key)?.length ?? -key.length));
    super.put(key, copyOf(value));
  }

  override delete(key: ByteString): void {
    this.#budget.step(DELETE_STEPS);
    super.delete(key);
  }

  /** A large record stays counted: short parts of it can keep it in memory. */
  protected override tryDrop(key: ByteString, value: ByteString | undefined): boolean {
    if (value === undefined) return true;
    if (value.length > SMALL_RECORD_BYTES) return false;
    this.#budget.free(key.length + value.length);
    return true;
  }

  protected override replacedBytes(key: ByteString): number {
    return this.#budget.bytesRead(key);
  }
}
