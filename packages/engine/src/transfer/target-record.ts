// The record that keeps the commit point of a snapshot in the block log.
//
// A replica can offer its state to a member only together with the commit point of that state. The state does not contain the
// point, so a restart derives it from the block log. A restored state is durable immediately, before a runtime can write its
// checkpoint. So the replica first makes the point durable in this record. Otherwise a crash in between would leave a state that
// its own block log does not reach, and a cluster that needs this replica as a source could never commit again.

import { type CommitIndex, concatBytes } from "@quorate/core";
import type { Claim } from "../epochs/frames.ts";
import { type EpochPoint, pointOf } from "../epochs/history.ts";
import type { LogRecord } from "../ports.ts";
import { TARGET_RECORD } from "../record-kinds.ts";

export const encodeTargetRecord = ({ point }: Claim): Uint8Array => concatBytes([Uint8Array.of(TARGET_RECORD), point]);

const isTargetRecord = ({ bytes }: LogRecord): boolean => bytes[0] === TARGET_RECORD;

/**
 * Searches the records of the block log for a restored snapshot whose last commit is `index`. Returns the epoch and commit point
 * that were recorded for that snapshot, or undefined if there is no such record.
 */
export function restoredPoint(records: readonly LogRecord[], index: CommitIndex): EpochPoint | undefined {
  return records
    .filter(isTargetRecord)
    .map(({ bytes }) => pointOf({ point: bytes.subarray(1) }))
    .findLast((at) => at?.point.index === index);
}
