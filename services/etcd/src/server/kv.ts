// The KV service.
import { setTimeout } from "node:timers/promises";
import { errors } from "../module/errors.ts";
import { fieldIn, itemsIn, numberIn } from "../replies.ts";
import {
  type DeleteMessage,
  type Int64,
  numberOf,
  type PutMessage,
  type RangeMessage,
  type TxnMessage,
} from "../wire/messages.ts";
import { etcdError, Status, statusOf } from "../wire/status.ts";
import {
  addTxnWords,
  deleteResponse,
  deleteWords,
  keyValuesIn,
  orderWords,
  putResponse,
  putWords,
  rangeResponse,
  rangeWords,
  txnResponse,
} from "./commands.ts";
import { type Context, type Handler, withRequest } from "./handler.ts";
import { isCompacted, readInSlices } from "./slices.ts";

/** A long read of the newest revision begins again if a compaction passes it. */
const READ_ATTEMPTS = 3;
const COMPACTION_POLL_MS = 100;
const DELETION_POLL_MS = 20;
/** Memory of a word of a transaction besides its bytes, with its share of the decoded request. */
const WORD_BYTES = 256;

async function range(request: RangeMessage, context: Context, attempt = 1): Promise<object | undefined> {
  const { call, caller, server } = context;
  if (orderWords(request).length > 0) {
    const reply = await caller.run(["ETCD.RANGE", ...rangeWords(request)], request.serializable ? "stale" : undefined);
    return rangeResponse(reply, server.header);
  }
  const parts: Uint8Array[] = [];
  let kvs: readonly object[] = [];
  try {
    const { count, more, revision } = await readInSlices(request, context, (keyValues, isLast) => {
      if (isLast && parts.length === 0) kvs = keyValuesIn(keyValues);
      else call.hold(parts[parts.push(call.encodeList("kvs", keyValuesIn(keyValues))) - 1]!.length);
    });
    const response = { header: server.header(revision), kvs, more, count };
    if (parts.length === 0) return response;
    for (const part of parts) call.hold(-part.length);
    call.send(response, { field: "kvs", parts });
    return undefined;
  } catch (error) {
    if (!isCompacted(error) || numberOf(request.revision) > 0 || attempt === READ_ATTEMPTS) throw error;
    for (const part of parts.splice(0)) call.hold(-part.length);
    return await range(request, context, attempt + 1);
  }
}

/** The last response has the header and the count. */
async function rangeStream(request: RangeMessage, context: Context): Promise<object> {
  const { call, server } = context;
  const [option] = orderWords(request);
  if (option !== undefined) {
    // etcd first reports the errors of any range.
    if (request.key.length === 0) throw statusOf(errors.emptyKey().reply);
    if (orderWords(request).includes("")) throw statusOf(errors.invalidSort().reply);
    const what = option === "SORT" ? "custom sort orders" : "revision filters";
    throw new Status("UNIMPLEMENTED", `RangeStream does not support ${what}`);
  }
  let kvs: readonly object[] = [];
  const { count, more, revision } = await readInSlices(request, context, async (keyValues, isLast) => {
    if (isLast) kvs = keyValuesIn(keyValues);
    else call.send({ rangeResponse: { kvs: keyValuesIn(keyValues) } });
    await call.drained();
  });
  return { rangeResponse: { header: server.header(revision), kvs, more, count } };
}

/** The response needs the number of keys. A large deletion has it only after its last step. */
async function deleteRange(request: DeleteMessage, { call, caller, server }: Context): Promise<object> {
  const reply = await caller.run(["ETCD.DELETE", ...deleteWords(request), ...(request.prevKv ? [] : ["LAZY"])]);
  let [revision, deleted] = itemsIn(reply);
  while (deleted?.kind === "null") {
    await call.unlessOver(setTimeout(DELETION_POLL_MS));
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
  const words = addTxnWords([isRead ? "ETCD.TXN_RO" : "ETCD.TXN"], request);
  call.hold(WORD_BYTES * words.length);
  return txnResponse(request, await caller.run(words, isStale ? "stale" : undefined), server.header);
}

async function compact(request: { revision: Int64; physical: boolean }, { call, caller, server }: Context) {
  const revision = numberIn(await caller.run(["ETCD.COMPACT", request.revision.toString()]));
  while (request.physical && !call.isOver) {
    await setTimeout(COMPACTION_POLL_MS);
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
