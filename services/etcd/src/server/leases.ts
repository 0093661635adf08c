// The Lease service.
import { itemsIn, numberIn, textIn } from "../replies.ts";
import { bytesOfText, type Int64 } from "../wire/messages.ts";
import { type Context, type Handler, withRequest } from "./handler.ts";

interface LeaseId {
  readonly ID: Int64;
}

const RENEWALS_MAX = 256;

/** Implements LeaseKeepAlive. Requests that have arrived together are renewed by one command. */
async function keepAlive({ call, caller, server }: Context): Promise<undefined> {
  call.readAhead();
  for (let request = await call.next<LeaseId>(); request !== undefined; request = await call.next<LeaseId>()) {
    const ids = [request.ID.toString()];
    // With `next`, each renewal would wait for a turn behind all other backlogs of its user.
    while (call.hasShortRequest && ids.length < RENEWALS_MAX) ids.push(call.take<LeaseId>()!.ID.toString());
    const [revision, seconds] = itemsIn(await caller.run(["ETCD.RENEW", ...ids]));
    const header = server.header(numberIn(revision));
    for (const [at, ttl] of itemsIn(seconds).entries()) call.send({ header, ID: ids[at], TTL: numberIn(ttl) });
  }
  return undefined;
}

export const LEASES: Readonly<Record<string, Handler>> = {
  LeaseGrant: withRequest(async ({ ID, TTL }: LeaseId & { readonly TTL: Int64 }, { caller, server }) => {
    const [revision, id, ttl] = itemsIn(await caller.run(["ETCD.GRANT", TTL.toString(), "ID", ID.toString()]));
    return { header: server.header(numberIn(revision)), ID: textIn(id), TTL: numberIn(ttl) };
  }),
  LeaseRevoke: withRequest(async ({ ID }: LeaseId, { caller, server }) => ({
    header: server.header(numberIn(await caller.run(["ETCD.REVOKE", ID.toString()]))),
  })),
  LeaseKeepAlive: keepAlive,
  LeaseTimeToLive: withRequest(async ({ ID, keys }: LeaseId & { readonly keys: boolean }, { caller, server }) => {
    const reply = await caller.run(["ETCD.LEASE", ID.toString(), ...(keys ? ["KEYS"] : [])]);
    const [revision, left, granted, attached] = itemsIn(reply);
    return {
      header: server.header(numberIn(revision)),
      ID,
      TTL: numberIn(left),
      grantedTTL: numberIn(granted),
      keys: itemsIn(attached).map((key) => bytesOfText(textIn(key))),
    };
  }),
  LeaseLeases: withRequest(async (_, { caller, server }) => {
    const [revision, ids] = itemsIn(await caller.run(["ETCD.LEASES"]));
    return { header: server.header(numberIn(revision)), leases: itemsIn(ids).map((id) => ({ ID: textIn(id) })) };
  }),
};
