// The KV service.
import { setTimeout } from "node:timers/promises";
import { fieldIn, itemsIn, numberIn } from "../replies.ts";
import type { DeleteMessage, Int64, PutMessage, TxnMessage } from "../wire/messages.ts";
import { etcdError } from "../wire/status.ts";
import { addTxnWords, deleteResponse, deleteWords, putResponse, putWords, txnResponse } from "./commands.ts";
import { type Context, type Handler, withRequest } from "./handler.ts";
import { range, rangeStream } from "./ranges.ts";

/** While a call waits for the steps of a compaction or a deletion. */
const POLL_MS = 100;
/** Memory of a word of a transaction besides its bytes, with its share of the decoded request. */
const WORD_BYTES = 256;

/** The response needs the number of keys. A large deletion has it only after its last step. */
async function deleteRange(request: DeleteMessage, { call, caller, server }: Context): Promise<object> {
  const reply = await caller.run(["ETCD.DELETE", ...deleteWords(request), ...(request.prevKv ? [] : ["LAZY"])]);
  let [revision, deleted] = itemsIn(reply);
  for (let ms = 10; deleted?.kind === "null"; ms = Math.min(POLL_MS, 2 * ms)) {
    await call.unlessOver(setTimeout(ms));
    // The deletion was applied. An error of this read must not say otherwise.
    deleted = await caller.run(["ETCD.DELETED", numberIn(revision)], "stale").catch(() => {
      throw etcdError("timedOut");
    });
  }
  return { ...deleteResponse(reply, server.header), deleted: numberIn(deleted) };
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
