// Prepares a change of the members that removes a key from the committee.
//
// The key may be stolen, and a late member may have no other source for the last state of the epoch. The thief can match the
// checksum of crash mode, so the epoch certificate needs a cryptographic digest. The machine guarantees that digest: if
// necessary, the last commit of the epoch hashes the whole state. For a large state, that would stop the cluster for too long. So
// the change waits while ordinary commits hash the state page by page.
import { type Composition, type Millis, removesKey } from "@quorate/core";
import { dataBytes } from "../../keys/databases.ts";
import type { KernelContext } from "../../run/kernel-context.ts";

/**
 * The size up to which the state counts as small when a member's key is removed. Such a removal needs a cryptographic digest of
 * the state. For a small state, the last commit of the epoch computes it in one go; a larger state must be hashed gradually
 * beforehand.
 */
const SMALL_STATE_BYTES = 2 * 1024 * 1024;
/** The usual size of an entry of the change log. */
const LOG_ENTRY_BYTES = 64;
/**
 * How long a cluster in crash mode stays prepared for the removal of a member's key. Such a removal requires the state to be
 * hashed with the cryptographic hash function. If the command has to wait for that, the cluster switches to that function, and
 * expects the command to be repeated. If it is not repeated within this time, the cluster returns to the faster function, because
 * the cryptographic one slows writes down.
 */
const PREPARED_MS: Millis = 3_600_000;

/**
 * Returns whether the committee `next` can take effect now. A change that removes a member's key requires the state to have a
 * cryptographic digest. If the state has none yet and is too large to hash at once, the function returns false, and makes the
 * following commits compute that digest gradually.
 */
export function prepareKeyRemoval(context: KernelContext, next: Composition): boolean {
  const { digests, members, time } = context;
  if (!removesKey(members.roster, next) || digests.digester === members.digesterOf(true)) return true;
  if (estimateBytes(context) <= SMALL_STATE_BYTES) return true;
  members.update({ preparesUntil: time + PREPARED_MS });
  return false;
}

/**
 * Estimates the size of the state, without indexes and garbage. It uses the state machine's replicated counters and not the real
 * size of the store, which depends on when each replica flushes.
 */
function estimateBytes({ meta, usage }: KernelContext): number {
  return dataBytes(meta) + usage.totalBytes() + LOG_ENTRY_BYTES * meta.logEntries;
}
