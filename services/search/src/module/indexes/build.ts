// Adds the keys that existed before an index or a field. The command adds the first ones, and each later commit some more.
// Meanwhile the index follows all changes of keys, so the order of the scan has no meaning.
import {
  type ByteString,
  type CommandContext,
  cursorOf,
  type KeyEntry,
  keyBytes,
  OverBudget,
  readU48,
  type State,
  u48,
} from "@quorate/machine";
import { MODULE } from "./catalog.ts";
import { SearchIndex } from "./search-index.ts";

/** Commands wait for the slice of their commit, which takes about 50 ms. */
const SLICE_STEPS = 100_000;
/** A higher limit takes effect after so much time. */
const WAIT_MS_MAX = 1000;
const SCANNED_KEYS = 64;
const KEY_STEPS = 8;
/** The command leaves a larger key to the next commit, where it cannot make the command fail. */
const SMALL_KEY_BYTES = 8192;

/** `add` returns its steps, or undefined if the key has to wait. */
function scanSlice(
  index: SearchIndex,
  stepsMax: number,
  add: (key: ByteString, entry: KeyEntry) => number | undefined,
): number {
  const { prefixes, type } = index.projection;
  let [cursor, steps] = [index.status.scan - 1, 0];
  const stopAt = (scan: number): number => {
    index.status = { ...index.status, scan };
    return steps;
  };
  for (;;) {
    const page = index.state.keys.scan(cursor, SCANNED_KEYS);
    steps += KEY_STEPS * SCANNED_KEYS;
    for (const [key, entry] of page.keys) {
      if (entry.type !== type || !prefixes.some((prefix) => key.startsWith(prefix))) continue;
      // Keys can have the same cursor, and each slice must advance.
      const used = steps >= stepsMax && cursorOf(key) > cursor ? undefined : add(key, entry);
      if (used === undefined) return stopAt(cursorOf(key) + 1);
      [cursor, steps] = [cursorOf(key), steps + used];
    }
    cursor = page.next;
    if (cursor === 0 || steps >= stepsMax) return stopAt(cursor === 0 ? 0 : cursor + 1);
  }
}

export function beginBuild(context: CommandContext, index: SearchIndex): void {
  const { budget, meta } = context.state;
  const isScheduled = index.status.scan !== 0;
  index.status = { ...index.status, scan: 1 };
  if (isScheduled) return;
  scanSlice(index, Math.min(SLICE_STEPS, budget.steps) / 4, (key, entry) =>
    keyBytes(key, entry) > SMALL_KEY_BYTES ? undefined : index.update(key, entry),
  );
  const id = u48(meta.keyspace) + u48(index.projection.id) + u48(context.author + 1);
  if (index.status.scan !== 0) context.records(MODULE).setDeadline(id, context.time);
}

/** The member and the tenant of the command pay for the work. It pauses at `maxmemory` and at the quota of bytes. */
export function continueBuild(context: CommandContext, id: ByteString): void {
  const { state, time } = context;
  const { allowances, budget, meta, projections, tenants } = state;
  const author = readU48(id, 12) - 1;
  state.selectKeyspace(readU48(id, 0));
  const projection = projections.all.find((each) => each.id === readU48(id, 6));
  if (projection === undefined) return;
  const index = new SearchIndex(state, projection);
  const tenant = tenants.at(meta.database);
  const readyAt = Math.max(allowances.readyAt(author), tenant === undefined ? 0 : tenants.readyAt(tenant, false));
  const isFull =
    meta.isFull !== 0 ||
    (tenant !== undefined && tenant.bytes > 0 && tenants.usageOf(meta.database).bytes > tenant.bytes);
  if (readyAt <= time && !isFull) {
    const { grownBytes } = budget;
    const steps = scanSlice(index, SLICE_STEPS, (key, entry) => addWithBudget(state, index, key, entry));
    allowances.spend(author, steps);
    allowances.spendBytes(author, budget.grownBytes - grownBytes);
    if (tenant !== undefined) tenants.spend(tenant, steps, time, false);
  }
  const waitMs = isFull ? WAIT_MS_MAX : Math.min(WAIT_MS_MAX, Math.max(0, Math.ceil(readyAt - time)));
  if (index.status.scan !== 0) context.records(MODULE).setDeadline(id, time + waitMs);
}

/** A key that needs more than a command may use counts as a failure. */
function addWithBudget(state: State, index: SearchIndex, key: ByteString, entry: KeyEntry): number {
  const { budget, stepLimits } = state;
  const [before, { stepsUsed }] = [state.savepoint(), budget];
  try {
    // After an exception, the records of the index would have counted bytes that are undone.
    budget.aside(stepLimits.ofCommand(""), () => new SearchIndex(state, index.projection).update(key, entry));
  } catch (error) {
    if (!(error instanceof OverBudget)) throw error;
    state.rollback(before);
    index.update(key, entry, true);
  } finally {
    state.release(before);
  }
  return budget.stepsUsed - stepsUsed;
}
