// The KV service.
import { setTimeout } from "node:timers/promises";
import { fieldIn, itemsIn, numberIn } from "../replies.ts";
import type { DeleteMessage, Int64, PutMessage, TxnMessage } from "../wire/messages.ts";
import { etcdError, Status } from "../wire/status.ts";
import { addTxnWords, deleteResponse, deleteWords, putResponse, putWords, txnResponse } from "./commands.ts";
import { type Context, type Handler, withRequest } from "./handler.ts";
import { range, rangeStream } from "./ranges.ts";
import { readInSlices } from "./slices.ts";

/** The polling interval of a call that waits for a compaction or a large deletion to finish. */
const POLL_MS = 100;
/**
 * The memory overhead of each word of the command into which the server converts an etcd transaction. These bytes count against
 * the memory limit for clients, in addition to the word's text. They also cover the corresponding part of the decoded request.
 */
const WORD_BYTES = 256;

async function deleteRange(request: DeleteMessage, context: Context): Promise<object> {
  const { caller, server } = context;
  const reply = await caller.run(["ETCD.DELETE", ...deleteWords(request), ...(request.prevKv ? [] : ["LAZY"])]);
  const [revision, deleted] = itemsIn(reply);
  const response = deleteResponse(reply, server.header);
  if (deleted?.kind !== "null") return response;
  return { ...response, deleted: await countDeleted(request, numberIn(revision), context) };
}

/**
 * Returns the number of keys that a large deletion has removed. The deletion cannot report that number at once, because later
 * commits write its delete events.
 *
 * The function first tries the fast way: it counts the keys that the range had in the revision before the deletion. That read
 * fails if the user has no read permission, or if the revision was compacted. The function then waits until all delete events are
 * written, and asks the state machine for their number.
 */
async function countDeleted({ key, rangeEnd }: DeleteMessage, revision: number, context: Context): Promise<number> {
  const { call, caller } = context;
  const before = {
    key,
    rangeEnd,
    revision: revision - 1,
    countOnly: true,
    keysOnly: false,
    limit: 0,
    serializable: true,
  };
  try {
    return (await readInSlices(before, context, () => {})).count;
  } catch (error) {
    if (!(error instanceof Status)) throw error;
  }
  for (let ms = 10; ; ms = Math.min(POLL_MS, 2 * ms)) {
    await call.unlessOver(setTimeout(ms));
    // The deletion was applied. An error of this read must not say otherwise.
    const deleted = await caller.run(["ETCD.DELETED", revision], "stale").catch(() => {
      throw etcdError("timedOut");
    });
    if (deleted.kind !== "null") return numberIn(deleted);
  }
}

async function txn(request: TxnMessage, { call, caller, server }: Context): Promise<object> {
  const operations = [...request.success, ...request.failure];
  const isRead = operations.every(({ requestRange }) => requestRange !== null);
  // etcd also answers comparisons without operations from its own state. Here they are linearizable.
  const isStale = isRead && operations.length > 0 && operations.every((each) => each.requestRange!.serializable);
  const { operationsMax } = call.limits;
  const words = addTxnWords([isRead ? "ETCD.TXN_RO" : "ETCD.TXN", "OPERATIONS", operationsMax], request, operationsMax);
  call.hold(WORD_BYTES * words.length);
  return txnResponse(request, await caller.run(words, isStale ? "stale" : undefined), server.header);
}

async function compact(request: { revision: Int64; physical: boolean }, { call, caller, server }: Context) {
  const revision = numberIn(await caller.run(["ETCD.COMPACT", request.revision.toString()]));
  while (request.physical && !call.isOver) {
    await setTimeout(POLL_MS);
    if (numberIn(fieldIn(await caller.run(["ETCD.STATUS"], "stale"), "compacting")) === 0) break;
  }
  return { header: server.header(revision) };
}

export const KV: Readonly<Record<string, Handler>> = {
  Range: withRequest(range),
  RangeStream: withRequest(rangeStream),
  Put: withRequest(async (request: PutMessage, { caller, server }) =>
    putResponse(await caller.run(["ETCD.PUT", ...putWords(request)]), server.header),
  ),
  DeleteRange: withRequest(deleteRange),
  Txn: withRequest(txn),
  Compact: withRequest(compact),
};
