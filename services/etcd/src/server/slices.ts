// Reads a range in the order of its keys, in slices of one revision. The replica does other work between two slices.
import { setImmediate } from "node:timers/promises";
import { type ByteString, type Reply, replyBytes } from "@quorate/machine";
import { errors } from "../module/errors.ts";
import { shortBound } from "../module/words.ts";
import { itemsIn, numberIn, textIn } from "../replies.ts";
import { numberOf, type RangeMessage, textOfBytes } from "../wire/messages.ts";
import { etcdError, statusOf } from "../wire/status.ts";
import type { Consistency, Word } from "./callers.ts";
import type { Context } from "./handler.ts";

export type SlicedRange = Pick<
  RangeMessage,
  "countOnly" | "key" | "keysOnly" | "limit" | "rangeEnd" | "revision" | "serializable"
> & {
  /**
   * The sort and filter options for `ETCD.RANGE`. A large range is read with several such commands. If these options are given,
   * the request's `limit` on the number of keys applies to each command separately, instead of to the whole range.
   */
  readonly order?: readonly Word[];
};

export interface RangeSummary {
  /** The revision of the store when the read began. */
  readonly revision: number;
  readonly count: number;
  readonly more: boolean;
}

interface Slice {
  readonly revision: number;
  readonly count: number;
  readonly more: boolean;
  readonly keyValues: Reply;
  readonly next: ByteString | undefined;
}

/**
 * Reads a range with a series of short `ETCD.RANGE` commands, all at the same revision, so that the replica can do other work in
 * between. It calls `take` with the list of keys from each command that has returned any. `take` must count the keys that it
 * keeps, except those of its last call. It must not be an `async` function, because that keeps its arguments while it waits.
 */
export async function readInSlices(
  request: SlicedRange,
  context: Context,
  take: (keyValues: Reply, isLast: boolean) => Promise<void> | undefined,
): Promise<RangeSummary> {
  const { countOnly, key, keysOnly, order, rangeEnd, serializable } = request;
  const limit = numberOf(request.limit);
  const wanted = numberOf(request.revision);
  let left = countOnly ? 0 : limit > 0 ? Math.min(limit, Number.MAX_SAFE_INTEGER) : Infinity;
  let lastBytes = 0;
  // No limit counts a slice that has arrived here. So this function must end before the call waits again.
  const read = async (from: Word, revision: Word, consistency: Consistency): Promise<Omit<Slice, "keyValues">> => {
    const options = left === 0 ? ["COUNTONLY"] : left === Infinity ? [] : ["LIMIT", left];
    if (keysOnly) options.push("KEYSONLY");
    const words = [from, "END", rangeEnd, "REVISION", revision, ...options, ...(order ?? [])];
    const { keyValues, ...summary } = await readSlice(context, words, consistency);
    const taken = itemsIn(keyValues).length;
    if (order === undefined) left -= taken;
    if (taken === 0) return summary;
    if (left === 0) lastBytes = replyBytes(keyValues, Infinity);
    return take(keyValues, left === 0 || summary.next === undefined)?.then(() => summary) ?? summary;
  };
  let slice = await read(key, request.revision.toString(), serializable ? "stale" : "linearizable");
  const { revision } = slice;
  const at = wanted > 0 ? wanted : revision;
  let count = 0;
  let isCut = false;
  for (;;) {
    count += slice.count;
    isCut ||= slice.more;
    if (slice.next === undefined) break;
    if (left === 0) {
      context.call.hold(lastBytes);
      const counting = countRest(context, slice.next, shortBound(textOfBytes(rangeEnd)), at);
      count += await counting.finally(() => context.call.hold(-lastBytes));
      break;
    }
    await nextTurn(context);
    slice = await read(slice.next, at, "stale");
  }
  return { revision, count, more: order === undefined ? !countOnly && limit > 0 && count > limit : isCut };
}

export const isCompacted = (error: unknown): boolean =>
  (error as Error).message === statusOf(errors.compacted().reply).message;

async function readSlice({ caller }: Context, words: readonly Word[], consistency: Consistency): Promise<Slice> {
  const [revision, count, more, keyValues, next] = itemsIn(
    await caller.run(["ETCD.RANGE", ...words, "SLICE"], consistency),
  );
  return {
    revision: numberIn(revision),
    count: numberIn(count),
    more: numberIn(more) === 1,
    keyValues: keyValues!,
    next: textIn(next) || undefined,
  };
}

async function nextTurn({ call }: Context): Promise<void> {
  await setImmediate();
  if (call.isOver) throw etcdError("canceled");
}

/**
 * Counts the keys from `from` to the end of a range, at a revision. It caches the result. When a client pages through a long
 * list, each later call then counts only the keys since the previous page, and subtracts them from the cached number.
 */
async function countRest(context: Context, from: ByteString, end: ByteString, revision: number): Promise<number> {
  const { caller, server } = context;
  const name = JSON.stringify([caller.tenant, caller.user, revision, end]);
  const known = server.counts.get(name);
  const between = known === undefined || known.from > from ? undefined : countKeys(context, known.from, from, revision);
  // The user may have lost the permission for the earlier keys.
  const rest = await between?.then((count) => known!.count - count).catch(() => undefined);
  const count = rest ?? (await countKeys(context, from, end, revision));
  server.counts.set(name, { from, count });
  return count;
}

async function countKeys(context: Context, from: ByteString, end: ByteString, revision: number): Promise<number> {
  let count = 0;
  for (let next: ByteString | undefined = from; next !== undefined && next !== end;) {
    await nextTurn(context);
    const slice: Slice = await readSlice(context, [next, "END", end, "REVISION", revision, "COUNTONLY"], "stale");
    [count, next] = [count + slice.count, slice.next];
  }
  return count;
}
