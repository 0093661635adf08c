// The ranges of the KV service. A range of several keys is read in slices, so that it does not hold up other clients.
import { setImmediate } from "node:timers/promises";
import { errors } from "../module/errors.ts";
import { SORT_ORDERS, SORT_TARGETS } from "../module/requests.ts";
import { itemsIn, keyValueIn } from "../replies.ts";
import { bytesOfText, numberOf, type RangeMessage } from "../wire/messages.ts";
import { Status, statusOf } from "../wire/status.ts";
import { keyValuesIn, orderWords, rangeResponse, rangeWords } from "./commands.ts";
import { type Context, messageOf } from "./handler.ts";
import { isCompacted, readInSlices, type SlicedRange } from "./slices.ts";

/**
 * The maximum number of attempts of a range read. A large range is read in several parts, all at the revision at which the read
 * began. If a compaction discards that revision meanwhile, a request for the newest revision starts again.
 */
const READ_ATTEMPTS = 3;
/**
 * The bytes that each key of a sorted range read counts against the memory limit for clients, in addition to its name and value.
 * The number is several times the real overhead, because this memory is on the JavaScript heap, unlike the buffers that the limit
 * mostly counts.
 */
const SORTED_BYTES = 1024;
const PART_BYTES = 512 * 1024;
/** While clients use less than this part of their memory, a range keeps its encoded keys instead of reading them twice. */
const SPARE_SHARE = 1 / 4;
const field = "kvs";

/**
 * Validates a range request, and returns its sort and filter options as words of `ETCD.RANGE`. As in etcd, an empty key or an
 * invalid sort option is reported before any other error.
 */
function checkedOrder(request: RangeMessage): ReturnType<typeof orderWords> {
  const order = orderWords(request);
  if (request.key.length === 0) throw statusOf(errors.emptyKey().reply);
  if (order.includes("")) throw statusOf(errors.invalidSort().reply);
  return order;
}

/**
 * The result of the first pass over the keys of a range read. That pass determines the size of the response, and keeps as many
 * encoded keys as memory allows.
 */
interface List {
  readonly response: object;
  /**
   * The encoded keys of the response that are kept in memory. A large range is read once to compute the size of the response, and
   * the keys that are not kept here are read again while it is sent. The list is empty if the range was so small that `response`
   * itself contains the keys.
   */
  readonly parts: Uint8Array[];
  /** The total size of the encoded keys of the response, including the keys that were not kept in memory and must be read again. */
  readonly bytes: number;
  /**
   * The part of the requested range whose keys did not fit into the server's memory. The server must read these keys again while
   * it sends the response. Undefined if it has kept all keys in memory.
   */
  readonly rest: SlicedRange | undefined;
}

/**
 * A function that adds `bytes` to the memory that one attempt of a range read counts against the limit for clients, or subtracts
 * them if `bytes` is negative.
 */
type Hold = (bytes: number) => void;

export function range(request: RangeMessage, context: Context): Promise<object | undefined> {
  const isSorted = checkedOrder(request).length > 0 && !request.countOnly;
  if (request.rangeEnd.length === 0) return readOneKey(request, context);
  return sendList(request, context, isSorted ? readSorted : readByKey);
}

async function readOneKey(request: RangeMessage, { caller, server }: Context): Promise<object> {
  const consistency = request.serializable ? "stale" : "linearizable";
  return rangeResponse(await caller.run(["ETCD.RANGE", ...rangeWords(request)], consistency), server.header);
}

async function sendList(request: RangeMessage, context: Context, read: typeof readByKey): Promise<object | undefined> {
  const { call } = context;
  const { bytes, parts, response, rest } = await despiteCompactions(request, context, read);
  if (bytes === 0) return response;
  await call.sendLong(response, { field, bytes }, async (write) => {
    for (let part = parts.shift(); part !== undefined; part = parts.shift()) {
      call.hold(-part.length);
      await write(part);
    }
    if (rest !== undefined)
      await readInSlices(rest, context, (keys) => write(call.encodeList(field, keyValuesIn(keys))));
  });
  return undefined;
}

async function despiteCompactions(request: RangeMessage, context: Context, read: typeof readByKey): Promise<List> {
  for (let attempt = 1; ; attempt++) {
    let held = 0;
    try {
      return await read(request, context, (bytes) => {
        held += bytes;
        context.call.hold(bytes);
      });
    } catch (error) {
      if (!isCompacted(error) || numberOf(request.revision) > 0 || attempt === READ_ATTEMPTS) throw error;
      context.call.hold(-held);
    }
  }
}

/**
 * Makes the first pass over a range in key order, which encodes all keys to learn the size of the response. That size must be
 * known before anything is sent, because a gRPC message begins with its length. The function keeps the encoded keys as long as
 * memory is plentiful. The caller reads the remaining keys a second time while it sends the response.
 */
async function readByKey(request: RangeMessage, context: Context, hold: Hold): Promise<List> {
  const { call, server } = context;
  const parts: Uint8Array[] = [];
  let kvs: readonly object[] = [];
  let bytes: number = 0;
  let restCount: number = 0;
  let restKey: Uint8Array | undefined;
  const { count, more, revision } = await readInSlices(request, context, (keys, isLast) => {
    if (isLast && bytes === 0) {
      kvs = keyValuesIn(keys);
      return;
    }
    const part = call.encodeList(field, keyValuesIn(keys));
    bytes += part.length;
    if (restKey === undefined && server.replica.connections.gate.memory.fill < SPARE_SHARE)
      hold(parts[parts.push(part) - 1]!.length);
    else {
      restKey ??= bytesOfText(keyValueIn(itemsIn(keys)[0])!.key);
      restCount += itemsIn(keys).length;
    }
  });
  const at = numberOf(request.revision) > 0 ? request.revision : revision;
  const rest = restKey && { ...sliced(request), key: restKey, limit: restCount, revision: at, serializable: true };
  return { response: { header: server.header(revision), kvs, more, count }, parts, bytes, rest };
}

/**
 * Copies the range fields of a decoded request into a plain object. Spreading the request would lose its default values, which
 * are in its prototype.
 */
function sliced({ countOnly, key, keysOnly, limit, rangeEnd, revision, serializable }: RangeMessage): SlicedRange {
  return { countOnly, key, keysOnly, limit, rangeEnd, revision, serializable };
}

interface Sorted {
  readonly message: object;
  readonly rank: number | Buffer;
  readonly bytes: number;
}

/**
 * Reads a range with a sort order or revision filters. The range is read in several parts. From each part, the state machine
 * returns the first `limit` keys in that order, and the server keeps the first `limit` of all those. Keys with equal sort fields
 * keep their order.
 */
async function readSorted(request: RangeMessage, context: Context, hold: Hold): Promise<List> {
  const { server } = context;
  const target = SORT_TARGETS[request.sortTarget]!;
  const order = SORT_ORDERS[request.sortOrder];
  const words = orderWords(request);
  const given = numberOf(request.limit);
  const limit = given > 0 ? given : Infinity;
  const sign = order === "DESCEND" ? -1 : 1;
  const kept: Sorted[] = [];
  let isCut = false;
  const sortAndCut = (): void => {
    kept.sort(({ rank: one }, { rank: other }) =>
      typeof one === "number" ? sign * (one - (other as number)) : sign * one.compare(other as Buffer),
    );
    isCut ||= kept.length > limit;
    for (const { bytes } of kept.splice(limit)) hold(-bytes);
  };
  // As in etcd, a target without an order and without bounds sorts just the first keys.
  const isPartial = order === "NONE" && words[0] === "SORT" && words.length === 3;
  const own = isPartial ? { limit: given > 0 ? given + 1 : 0 } : { order: words };
  const slices = { ...sliced(request), ...own, keysOnly: request.keysOnly && target !== "VALUE" };
  const { count, more, revision } = await readInSlices(slices, context, (keys) => {
    for (const item of itemsIn(keys)) {
      const found = keyValueIn(item)!;
      const message = messageOf(request.keysOnly ? { ...found, value: "" } : found);
      const numbers = { VERSION: found.version, CREATE: found.createRevision, MOD: found.modRevision };
      const rank = target === "KEY" ? message.key : target === "VALUE" ? bytesOfText(found.value) : numbers[target];
      const bytes = SORTED_BYTES + found.key.length + found.value.length * (target === "VALUE" ? 2 : 1);
      kept.push({ message, rank, bytes });
      hold(bytes);
    }
    if (kept.length > 2 * limit) sortAndCut();
  });
  sortAndCut();
  const response = { header: server.header(revision), more: more || isCut, count };
  return await listOf(response, kept, context, hold);
}

/** Encodes the sorted keys in `kept` as the buffers that make up the key list of a range response. It empties `kept`. */
async function listOf(response: object, kept: Sorted[], { call }: Context, hold: Hold): Promise<List> {
  const parts: Uint8Array[] = [];
  let bytes = 0;
  for (kept.reverse(); kept.length > 0;) {
    if (parts.length > 0) await call.unlessOver(setImmediate());
    const messages: object[] = [];
    let released = 0;
    while (released < PART_BYTES && kept.length > 0) {
      const each = kept.pop()!;
      messages.push(each.message);
      released += each.bytes;
    }
    const part = call.encodeList(field, messages);
    parts.push(part);
    bytes += part.length;
    hold(part.length - released);
  }
  return { response, parts, bytes, rest: undefined };
}

/**
 * Implements RangeStream, which sends the keys of a range in a series of responses. The last response has the header and the
 * count.
 */
export async function rangeStream(request: RangeMessage, context: Context): Promise<object> {
  const { call, server } = context;
  const [option] = checkedOrder(request);
  if (option !== undefined) {
    const what = option === "SORT" ? "custom sort orders" : "revision filters";
    throw new Status("UNIMPLEMENTED", `RangeStream does not support ${what}`);
  }
  let kvs: readonly object[] = [];
  const { count, more, revision } = await readInSlices(request, context, (keyValues, isLast) => {
    if (isLast) {
      kvs = keyValuesIn(keyValues);
      return undefined;
    }
    call.send({ rangeResponse: { kvs: keyValuesIn(keyValues) } });
    return call.drained();
  });
  return { rangeResponse: { header: server.header(revision), kvs, more, count } };
}
