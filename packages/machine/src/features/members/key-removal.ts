// Prepares a change of the members that takes the seat of a key.
//
// The key may be stolen, and a late member may have no other source for the last state of the epoch. The thief can match the
// checksum of crash mode, so the epoch certificate needs a cryptographic digest. The machine guarantees that digest: if
// necessary, the last commit of the epoch hashes the whole state. For a large state, that would stop the cluster for too long. So
// the change waits while ordinary commits hash the state page by page.
import { type Composition, type Millis, removesKey } from "@quorate/core";
import { dataBytes } from "../../keys/databases.ts";
import type { KernelContext } from "../../run/kernel-context.ts";

/** Up to this size, the last commit of the epoch hashes the state, and the change needs no preparation. */
const SMALL_STATE_BYTES = 2 * 1024 * 1024;
/** The usual size of an entry of the change log. */
const LOG_ENTRY_BYTES = 64;
/** The cryptographic digester slows writes down. So the cluster gives it up if the command is not repeated for this time. */
const PREPARED_MS: Millis = 3_600_000;

/** Returns whether this committee can begin now. If not, begins or continues the preparation. */
export function prepareKeyRemoval(context: KernelContext, next: Composition): boolean {
  const { digests, members, time } = context;
  if (!removesKey(members.roster, next) || digests.digester === members.digesterOf(true)) return true;
  if (estimateBytes(context) <= SMALL_STATE_BYTES) return true;
  members.update({ preparesUntil: time + PREPARED_MS });
  return false;
}

/** Uses counters, because the content of the store depends on the flushes of each replica. Indexes and garbage do not count. */
function estimateBytes({ meta, usage }: KernelContext): number {
  return dataBytes(meta) + usage.totalBytes() + LOG_ENTRY_BYTES * meta.logEntries;
}
