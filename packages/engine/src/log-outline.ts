// What a start keeps of the block log until a runtime reads it: the rare records, and where the others are.
import { epochOfRecord } from "./epochs/epoch-ports.ts";
import { BLOCK_KIND } from "./frame-kinds.ts";
import type { LogRecord, Span } from "./ports.ts";
import { BLOCKS_RECORD, SIGNED_RECORD } from "./record-kinds.ts";

export function spanOf(records: readonly LogRecord[]): Span | undefined {
  return records.length === 0 ? undefined : { first: records[0]!.position, last: records.at(-1)!.position };
}

const OMITTED = new Uint8Array(0);

/**
 * The records of a block log without its blocks and signatures. Of each run of those within an epoch, the first and the last record
 * remain, without their bytes. So each epoch has the same span as in the block log, and a member notices that it has taken part in an
 * epoch (safety.md, rule 18).
 */
export class LogOutline {
  readonly records: LogRecord[] = [];

  /** Adds the next record of the block log. The caller may overwrite its bytes afterwards. */
  add(record: LogRecord): void {
    const { records } = this;
    const kind = record.bytes[0];
    if (kind !== BLOCK_KIND && kind !== BLOCKS_RECORD && kind !== SIGNED_RECORD) {
      records.push({ ...record, bytes: new Uint8Array(record.bytes) });
      return;
    }
    const isInRun = (other: LogRecord | undefined): boolean =>
      other?.bytes === OMITTED && epochOfRecord(other) === epochOfRecord(record);
    if (isInRun(records.at(-1)) && isInRun(records.at(-2))) records.pop();
    records.push({ ...record, bytes: OMITTED });
  }
}
