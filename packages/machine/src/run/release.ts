// Removes what a dropped user or a removed tenant has left: first its deadlines, whose keys have one prefix, and then its records.

import { type Deadline, deadlineOf, deadlinesPrefix } from "../accounts/deadlines.ts";
import { tenantRecords } from "../accounts/records.ts";
import { NO_USER } from "../accounts/usage.ts";
import type { ByteString } from "../base/byte-string.ts";
import { Unpacker, varint } from "../base/packing.ts";
import { kindOf } from "./due-deadlines.ts";
import type { BuiltInDeadline, KernelContext } from "./kernel-context.ts";

/** The number and size of the records that are scanned at a time, in the search for the records of a dropped user. */
const PAGE = { limit: 1024, bytesMax: 1024 * 1024 };

/**
 * Schedules the removal of the records and deadlines that a dropped user or a removed tenant has left behind. `user` is the id of
 * the dropped user; omit it if the whole tenant was removed. `cursor` is the position at which an unfinished search for the
 * user's records continues.
 */
export function release(context: KernelContext, tenant: number, user: number = NO_USER, cursor: ByteString = ""): void {
  const id = varint(tenant) + varint(user) + cursor;
  context.deadlines.add({ tenant: 0, owner: NO_USER, kind: releases.name, at: context.time, id });
}

/** Removes a deadline without running it, together with the records that belong to it, such as its timer or session. */
export function discard(context: KernelContext, deadline: Deadline): void {
  const { databases, deadlines, tenants } = context;
  deadlines.remove(deadline);
  databases.visit(deadline.tenant, () => kindOf(context, deadline).discard?.(context, deadline));
  if (!tenants.exists(deadline.tenant)) databases.forget(deadline.tenant);
}

export const releases: BuiltInDeadline = {
  name: "users.release",
  run(context, { id }) {
    const { databases, garbage, tenants } = context;
    const from = new Unpacker(id);
    const tenant = from.varint();
    const user = from.varint();
    // A module without tenants gives its deadlines to the cluster, whichever tenant the user has.
    const deadline =
      user === NO_USER ? firstOf(context, tenant) : (firstOf(context, tenant, user) ?? firstOf(context, 0, user));
    if (deadline !== undefined) discard(context, deadline);
    else if (user === NO_USER) for (const prefix of tenantRecords(tenant)) garbage.add({ kind: "prefix", prefix });
    else
      databases.visit(tenants.exists(tenant) ? tenant : 0, () => {
        const cursor = releaseNext(context, user, from.rest());
        if (cursor !== undefined) release(context, tenant, user, cursor);
      });
    return { hasMore: deadline !== undefined };
  },
};

function firstOf({ deadlines, suspensions }: KernelContext, tenant: number, user?: number): Deadline | undefined {
  const prefix = deadlinesPrefix(tenant, user);
  const suspended = suspensions.firstSubject(prefix);
  return suspended === undefined ? deadlines.first(prefix) : deadlineOf(suspended);
}

/**
 * Does one part of the cleanup after a dropped user. Returns the cursor for the next call, or undefined at the end.
 *
 * The first calls go through the kinds of records in which the user still owns some. Each call scans one page, and removes the
 * user's records from it. After the last kind, each call runs the `release` hook of one module.
 */
function releaseNext(context: KernelContext, user: number, cursor: ByteString): ByteString | undefined {
  const kinds = [...context.commands.records.values()];
  const from = new Unpacker(cursor || varint(0));
  let at = from.varint();
  for (let start = from.rest(); at < kinds.length; [at, start] = [at + 1, ""]) {
    const kind = kinds[at]!;
    // The module may be suspended.
    if (context.usage.ofKind(kind.name, { owner: user, tenant: 0 }).count === 0) continue;
    const records = context.records(kind);
    const page = records.owners({ ...PAGE, from: start, to: undefined });
    for (const [key, owner] of page) {
      if (owner !== user) continue;
      if (kind.discard === undefined) records.delete(key);
      else kind.discard(context, key);
    }
    if (page.length > 0) return `${varint(at)}${page.at(-1)![0]}\0`;
  }
  const modules = context.commands.modules.filter((module) => module.release !== undefined);
  modules[at - kinds.length]?.release?.(context, user);
  return at + 1 < kinds.length + modules.length ? varint(at + 1) : undefined;
}
