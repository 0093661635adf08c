// The scheduled work of an index: removed documents, hashes that have lost fields, and the keys that existed before the index or a field.
// Meanwhile the index follows all changes of keys, so the order of their scan has no meaning.
import {
  type ByteString,
  type CommandContext,
  type KeyEntry,
  keyBytes,
  memberKey,
  NO_MEMBER,
  type Projection,
  u48,
} from "@quorate/machine";
import { SearchIndex } from "./search-index.ts";

/** A higher limit takes effect after so much time. */
const WAIT_MS_MAX = 1000;
const SCANNED_KEYS = 64;
const KEY_STEPS = 8;
/** The command leaves a larger key to the end of the commit, where it cannot make the command fail. */
const SMALL_KEY_BYTES = 8192;

/** `add` returns its steps, or undefined if the key has to wait. */
function scanSlice(
  index: SearchIndex,
  stepsMax: number,
  add: (key: ByteString, entry: KeyEntry) => number | undefined,
): number {
  const { prefixes, type } = index.projection;
  let steps = 0;
  const stopAt = (unscanned: ByteString | undefined): number => {
    index.status = { ...index.status, unscanned };
    return steps;
  };
  for (let [position, isFirst] = [index.status.unscanned!, true]; ; ) {
    const page = index.context.keys.walk(position, SCANNED_KEYS);
    steps += KEY_STEPS * SCANNED_KEYS;
    for (const [key, entry] of page.keys) {
      if (entry.type !== type || !prefixes.some((prefix) => key.startsWith(prefix))) continue;
      // Each slice must advance.
      const used = steps >= stepsMax && !isFirst ? undefined : add(key, entry);
      if (used === undefined) return stopAt(memberKey(key));
      [steps, isFirst] = [steps + used, false];
    }
    if (page.next === undefined || steps >= stepsMax) return stopAt(page.next);
    position = page.next;
  }
}

/** The command adds the first keys itself, so the next command finds all keys of a small database. */
export function beginBuild({ author, budget, projections }: CommandContext, index: SearchIndex): void {
  index.status = { ...index.status, unscanned: u48(0), builder: author + 1 };
  scanSlice(index, Math.min(projections.stepsPerCommit, budget.steps) / 4, (key, entry) =>
    keyBytes(key, entry) > SMALL_KEY_BYTES ? undefined : index.update(key, entry),
  );
  if (index.status.unscanned !== undefined) projections.schedule(index.projection);
}

/** The tenant pays for new entries, and the member of the command pays for a scan. A scan pauses at `maxmemory` and at the quota of bytes. */
export function continueWork(context: CommandContext, projection: Projection, stepsMax: number): number {
  const { allowances, keys, meta, projections, tenants } = context;
  const index = new SearchIndex(context, projection);
  const purged = index.purge();
  const [stale, { builder, unscanned }] = [index.staleKey, index.status];
  if (purged > 0) projections.schedule(projection);
  if (purged > 0 || (stale === undefined && unscanned === undefined)) return purged;
  const [payer, tenant] = [stale === undefined ? builder - 1 : NO_MEMBER, tenants.at(meta.database)];
  const isOverQuota = tenant !== undefined && tenant.bytes > 0 && tenants.usageOf(meta.database).bytes > tenant.bytes;
  // The commands of a member come first. Timers have no such claim to the shared allowance.
  const payerReadyAt = payer === NO_MEMBER ? allowances.readyAt(payer) : allowances.spareAt(payer);
  const readyAt =
    stale === undefined && (meta.isFull !== 0 || isOverQuota)
      ? Number.POSITIVE_INFINITY
      : Math.max(meta.time, payerReadyAt, tenant === undefined ? 0 : tenants.readyAt(tenant, false));
  projections.schedule(projection, Math.min(meta.time + WAIT_MS_MAX, Math.ceil(readyAt)));
  if (readyAt > meta.time) return 0;
  context.bill(payer);
  const add = (key: ByteString, entry: KeyEntry | undefined) => addWithinLimits(context, index, key, entry);
  return stale === undefined ? scanSlice(index, stepsMax, add) : add(stale, keys.read(stale));
}

/** A key that needs more than a command may use counts as a failure. */
function addWithinLimits(
  context: CommandContext,
  index: SearchIndex,
  key: ByteString,
  entry: KeyEntry | undefined,
): number {
  const { budget, meta, stepLimits, tenants } = context;
  const { stepsUsed } = budget;
  const [tenant, usage] = [tenants.at(meta.database), tenants.usageOf(meta.database)];
  const outcome = context.runTask({
    kind: "index",
    grant: "whole",
    limit: stepLimits.ofCommand("", NO_MEMBER),
    run() {
      // After an exception, the records of the index would have counted bytes that are undone.
      new SearchIndex(context, index.projection).update(key, entry);
      if (tenant !== undefined) tenants.checkGrowth(tenant, usage, false);
    },
  });
  return budget.stepsUsed - stepsUsed + (outcome.kind === "done" ? 0 : index.update(key, entry, true));
}
