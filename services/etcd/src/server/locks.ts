// The Lock and Election services. They use the keys that the package `concurrency` of etcd's Go client uses, so both exclude each
// other: each contender puts `NAME/LEASE`, and the key that was created first holds the lock or leads.
//
// A suspended function keeps its variables, and no limit counts them. So a function that waits for events has no value of a key in
// a variable.
import { afterPrefix, type ByteString, type Reply } from "@quorate/machine";
import { type KeyRange, rangeOf } from "../module/key-range.ts";
import { NO_LEASE } from "../module/store.ts";
import { shortBound } from "../module/words.ts";
import { itemsIn, type KeyValue, keyValueIn, numberIn, textIn } from "../replies.ts";
import { openingWords, type WatchEvent } from "../watch/watches.ts";
import { bytesOfText, type Int64, textOfBytes } from "../wire/messages.ts";
import { etcdError, Status, statusOf } from "../wire/status.ts";
import type { Word } from "./callers.ts";
import { type Context, type Handler, messageOf, withRequest } from "./handler.ts";

interface Contender {
  readonly name: Uint8Array;
  readonly lease: Int64;
  readonly value: Uint8Array;
}

interface Proclamation {
  readonly leader: { readonly key: Uint8Array; readonly rev: Int64; readonly lease: Int64 } | null;
  readonly value: Uint8Array;
}

/** The time to live, in seconds, of the lease that is created for a lock or election contender without one, as in etcd. */
const DEFAULT_TTL = 60;
/** The memory of an event, in addition to its key and its value. */
const EVENT_BYTES = 256;

function contendersOf(name: Uint8Array): KeyRange & { readonly to: ByteString } {
  // No limit counts the bounds that an observer keeps. A truncated name is still too long for any key.
  const from = `${shortBound(textOfBytes(name))}/`;
  return { from, to: afterPrefix(from)! };
}

const clause = (keyword: string, ...words: readonly Word[]): Word[] => [keyword, words.length, ...words];

function firstIn(reply: Reply | undefined): { readonly revision: number; readonly found: KeyValue | undefined } {
  const [revision, , , keyValues] = itemsIn(reply);
  return { revision: numberIn(revision), found: keyValueIn(itemsIn(keyValues)[0]) };
}

/** Reads the reply of a put with the option PREVIOUS. Returns the revision that has created the key, and whether this put has. */
function creationIn(reply: Reply): { readonly created: number; readonly isNew: boolean } {
  const [revision, previous] = itemsIn(reply);
  const before = keyValueIn(previous);
  return { created: before?.createRevision ?? numberIn(revision), isNew: before === undefined };
}

async function findFirst({ caller }: Context, name: Uint8Array, ...order: readonly Word[]) {
  const { from, to } = contendersOf(name);
  return firstIn(await caller.run(["ETCD.RANGE", from, "END", to, "LIMIT", 1, "SORT", "CREATE", ...order]));
}

/**
 * Waits for the next events of a range from revision `start` on, and returns what `use` makes of them. Returns undefined if the
 * history no longer has them. `use` runs within the time limit of the watches, because one commit can wake thousands of calls.
 */
async function nextEvents<Result>(
  context: Context,
  range: KeyRange,
  start: number,
  use: (events: readonly WatchEvent[]) => Result,
): Promise<Result | undefined> {
  const { call, caller, server } = context;
  const opening = await caller.run(openingWords(range, start), "stale");
  const events: WatchEvent[] = [];
  const reserve = call.client.gated.reservation();
  let heldBytes = 0;
  let close = (): void => {};
  const arrived = new Promise<Result | undefined>((resolve, reject) => {
    const stream = server.watches.open<readonly WatchEvent[]>({
      ...{ user: caller.user, tenant: caller.tenant, format: "events", isCongested: false },
      encode: (page) => page,
      add(page) {
        events.push(...page);
        for (const { after } of page) heldBytes += EVENT_BYTES + after.key.length + after.value.length;
        reserve(heldBytes);
      },
      send() {
        if (events.length === 0) return;
        resolve(use(events.splice(0)));
        stream.close();
      },
      discard() {
        events.length = heldBytes = 0;
        reserve(0);
      },
      progress() {},
      ended: (_, reason) => ("error" in reason ? reject(statusOf(reason.error)) : resolve(undefined)),
    });
    close = stream.close;
    stream.add("0", { range, start }, opening);
  });
  return await call.unlessOver(arrived).finally(() => {
    close();
    reserve(0);
  });
}

/**
 * Acquires an etcd lock, or the leadership of an election, for a client. It writes the client's key under the name of the lock or
 * election, and resolves when that key is the oldest one there. If the call fails before then, it removes the key that it has
 * created.
 */
async function contend({ lease: given, name, value }: Contender, context: Context, setsValue: boolean) {
  const { call, caller } = context;
  const granted = given.toString() === NO_LEASE ? itemsIn(await caller.run(["ETCD.GRANT", DEFAULT_TTL]))[1] : undefined;
  const lease = granted === undefined ? given.toString() : textIn(granted);
  const key = contendersOf(name).from + BigInt(lease).toString(16);
  // A client may repeat its call on another replica. The new write keeps the earlier call from removing the key.
  const put = ["ETCD.PUT", key, setsValue ? value : "", "LEASE", lease, "PREVIOUS"];
  const { created, isNew } = await caller.run(put).then(creationIn);
  try {
    for (;;) {
      const { found, revision: at } = await findFirst(context, name, "DESCEND", "MAXCREATE", created - 1, "KEYSONLY");
      if (found === undefined) break;
      await nextEvents(context, rangeOf(found.key), at + 1, () => {});
    }
    const own = firstIn(await caller.run(["ETCD.RANGE", key, "KEYSONLY"]));
    if (own.found?.createRevision !== created) throw new Status("UNKNOWN", "mutex: session is expired");
    if (call.isOver) throw etcdError("canceled");
    return { key: bytesOfText(key), lease, created, revision: own.revision };
  } catch (error) {
    // The key of an earlier call stays, because that call may hold the lock.
    const removal = ["ETCD.TXN", ...clause("IF", key, "MOD", "=", created), ...clause("THEN", "DELETE", key)];
    if (isNew) await caller.run(removal).catch(() => {});
    throw error;
  }
}

/**
 * Runs an operation on behalf of the leader of an etcd election. A transaction runs it only if the leader's key still exists with
 * the same creation revision, which means that the client still leads. Returns the revision, and whether that was the case.
 */
async function asLeader({ leader }: Proclamation, { caller }: Context, operation: (key: Uint8Array) => Word[]) {
  if (leader === null) throw new Status("UNKNOWN", '"leader" field must be provided');
  const isOwn = clause("IF", leader.key, "CREATE", "=", leader.rev.toString());
  const [revision, holds] = itemsIn(
    await caller.run(["ETCD.TXN", ...isOwn, ...clause("THEN", ...operation(leader.key))]),
  );
  return { revision: numberIn(revision), isLeader: numberIn(holds) === 1 };
}

/** The key of the leader that an observer has last sent, if any, and the first revision that it has not seen. */
interface Observation {
  readonly leader: ByteString | undefined;
  readonly next: number;
}

/** Implements Observe: streams each leader of an election, and each value that the leader proclaims. */
async function observe({ name }: Contender, context: Context): Promise<never> {
  const { call, server } = context;
  const send = (revision: number, leader: KeyValue): void =>
    call.send({ header: server.header(revision), kv: messageOf(leader) });
  const sendLeader = async (): Promise<Observation> => {
    const { found, revision } = await findFirst(context, name, "ASCEND");
    if (found !== undefined) send(revision, found);
    return { leader: found?.key, next: revision + 1 };
  };
  /** Returns undefined if the leader must be read again. */
  const sendEvents = ({ leader, next }: Observation, events: readonly WatchEvent[]): Observation | undefined => {
    for (const { after } of events) {
      next = after.modRevision + 1;
      if (after.key !== (leader ??= after.key)) continue;
      if (after.version === 0) return undefined;
      send(after.modRevision, after);
    }
    return { leader, next };
  };
  const sendChanges = (seen: Observation): Promise<Observation | undefined> => {
    const range = seen.leader === undefined ? contendersOf(name) : rangeOf(seen.leader);
    return nextEvents(context, range, seen.next, (events) => sendEvents(seen, events));
  };
  for (let seen: Observation | undefined; ; await call.drained())
    seen = await (seen === undefined ? sendLeader() : sendChanges(seen));
}

export const LOCKS: Readonly<Record<string, Handler>> = {
  Lock: withRequest(async (request: Contender, context) => {
    const { key, revision } = await contend(request, context, false);
    return { header: context.server.header(revision), key };
  }),
  Unlock: withRequest(async ({ key }: { readonly key: Uint8Array }, { caller, server }) => ({
    header: server.header(numberIn(itemsIn(await caller.run(["ETCD.DELETE", key]))[0])),
  })),
  Campaign: withRequest(async (request: Contender, context) => {
    const { created, key, lease, revision } = await contend(request, context, true);
    return { header: context.server.header(revision), leader: { name: request.name, key, rev: created, lease } };
  }),
  Proclaim: withRequest(async (request: Proclamation, context) => {
    const put = (key: Uint8Array): Word[] => ["PUT", key, request.value, "LEASE", request.leader!.lease.toString()];
    const { isLeader, revision } = await asLeader(request, context, put);
    if (!isLeader) throw new Status("UNKNOWN", "election: not leader");
    return { header: context.server.header(revision) };
  }),
  Resign: withRequest(async (request: Proclamation, context) => ({
    header: context.server.header((await asLeader(request, context, (key) => ["DELETE", key])).revision),
  })),
  Leader: withRequest(async ({ name }: Contender, context) => {
    const { found, revision } = await findFirst(context, name, "ASCEND");
    if (found === undefined) throw new Status("UNKNOWN", "election: no leader");
    return { header: context.server.header(revision), kv: messageOf(found) };
  }),
  Observe: withRequest(observe),
};
