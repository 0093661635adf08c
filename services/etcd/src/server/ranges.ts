// The ranges of the KV service. All of them are read in slices, so none of them holds up other clients.
import { setImmediate } from "node:timers/promises";
import { errors } from "../module/errors.ts";
import { SORT_ORDERS, SORT_TARGETS } from "../module/requests.ts";
import { itemsIn, keyValueIn } from "../replies.ts";
import { bytesOfText, numberOf, type RangeMessage } from "../wire/messages.ts";
import { Status, statusOf } from "../wire/status.ts";
import { keyValuesIn, orderWords } from "./commands.ts";
import { type Context, messageOf } from "./handler.ts";
import { isCompacted, readInSlices, type SlicedRange } from "./slices.ts";

/** A long read of the newest revision begins again if a compaction passes it. */
const READ_ATTEMPTS = 3;
/** Memory of a key of a sorted range besides its bytes. It is on the heap, so it counts several times. */
const SORTED_BYTES = 1024;
const PART_BYTES = 512 * 1024;
const field = "kvs";

/** etcd first reports the errors of any range. */
function checkedOrder(request: RangeMessage): ReturnType<typeof orderWords> {
  const order = orderWords(request);
  if (request.key.length === 0) throw statusOf(errors.emptyKey().reply);
  if (order.includes("")) throw statusOf(errors.invalidSort().reply);
  return order;
}

/** The slices that a first pass has read. */
interface List {
  readonly response: object;
  /** The encoded keys that fit into spare memory. Empty if `response` has the keys. */
  readonly parts: Uint8Array[];
  /** Of all encoded keys. */
  readonly bytes: number;
  /** The other keys. */
  readonly rest: SlicedRange | undefined;
}

/** Counts memory for one attempt of a call, or releases it. */
type Hold = (bytes: number) => void;

export async function range(request: RangeMessage, context: Context): Promise<object | undefined> {
  const { call } = context;
  const read = checkedOrder(request).length > 0 && !request.countOnly ? readSorted : readByKey;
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

/** A message of gRPC begins with its length. So the keys that do not fit into spare memory are read twice. */
async function readByKey(request: RangeMessage, context: Context, hold: Hold): Promise<List> {
  const { call, server } = context;
  const parts: Uint8Array[] = [];
  let [kvs, bytes, restCount]: [readonly object[], number, number] = [[], 0, 0];
  let restKey: Uint8Array | undefined;
  const { count, more, revision } = await readInSlices(request, context, (keys, isLast) => {
    if (isLast && bytes === 0) {
      kvs = keyValuesIn(keys);
      return;
    }
    const part = call.encodeList(field, keyValuesIn(keys));
    bytes += part.length;
    if (restKey === undefined && call.client.hasSpareMemory) hold(parts[parts.push(part) - 1]!.length);
    else {
      restKey ??= bytesOfText(keyValueIn(itemsIn(keys)[0])!.key);
      restCount += itemsIn(keys).length;
    }
  });
  const at = numberOf(request.revision) > 0 ? request.revision : revision;
  const rest = restKey && { ...sliced(request), key: restKey, limit: restCount, revision: at, serializable: true };
  return { response: { header: server.header(revision), kvs, more, count }, parts, bytes, rest };
}

/** A decoded message has its defaults in its prototype. */
function sliced({ countOnly, key, keysOnly, limit, rangeEnd, revision, serializable }: RangeMessage): SlicedRange {
  return { countOnly, key, keysOnly, limit, rangeEnd, revision, serializable };
}

interface Sorted {
  readonly message: object;
  readonly rank: number | Buffer;
  readonly bytes: number;
}

/** Each slice gives its first `limit` keys, and the server keeps the first of those. Equal keys keep their order. */
async function readSorted(request: RangeMessage, context: Context, hold: Hold): Promise<List> {
  const { server } = context;
  const [target, order] = [SORT_TARGETS[request.sortTarget]!, SORT_ORDERS[request.sortOrder]];
  const [words, given] = [orderWords(request), numberOf(request.limit)];
  const [limit, sign] = [given > 0 ? given : Infinity, order === "DESCEND" ? -1 : 1];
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

/** Empties `kept`. */
async function listOf(response: object, kept: Sorted[], { call }: Context, hold: Hold): Promise<List> {
  const parts: Uint8Array[] = [];
  let bytes = 0;
  for (kept.reverse(); kept.length > 0; ) {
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

/** The last response has the header and the count. */
export async function rangeStream(request: RangeMessage, context: Context): Promise<object> {
  const { call, server } = context;
  const [option] = checkedOrder(request);
  if (option !== undefined) {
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
