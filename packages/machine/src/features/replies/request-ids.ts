// The ids of `ONCE`. Each has the hash of its command and the reply, until its deadline. An id belongs to one user in one tenant;
// a later user of the same name does not inherit it.

import type { Millis } from "@quorate/core";
import { SYSTEM, userNameOf } from "../../access/principals.ts";
import type { Deadline } from "../../accounts/deadlines.ts";
import { type ByteString, utf8 } from "../../base/byte-string.ts";
import { packReply, unpackReply } from "../../base/pack-reply.ts";
import { sized, Unpacker, varint } from "../../base/packing.ts";
import type { Reply } from "../../base/reply.ts";
import type { BuiltInDeadline, KernelContext } from "../../run/kernel-context.ts";
import type { RecordKind } from "../../run/module.ts";

export interface KeptRequest {
  readonly commandHash: ByteString;
  readonly reply: Reply;
}

export const REQUESTS: RecordKind = { name: "replies.request", hasOwners: true, isForTenants: true };

function keyOf({ owners }: KernelContext, user: string, id: ByteString): ByteString {
  const name = owners.continuesOpenCluster(user) ? SYSTEM : user;
  return `${sized(utf8(userNameOf(name)))}${varint(owners.idOf(name))}${id}`;
}

export function readRequest(context: KernelContext, user: string, id: ByteString): KeptRequest | undefined {
  const record = context.records(REQUESTS).get(keyOf(context, user, id));
  if (record === undefined) return undefined;
  const from = new Unpacker(record);
  return { commandHash: from.sized(), reply: unpackReply(from.rest(), () => context.budget.unpack()) };
}

export function keepRequest(
  context: KernelContext,
  user: string,
  id: ByteString,
  kept: KeptRequest,
  until: Millis,
): void {
  const key = keyOf(context, user, id);
  const owner = context.owners.idOf(user);
  const records = context.records(REQUESTS);
  records.put(key, sized(kept.commandHash) + packReply(kept.reply), owner);
  records.setDeadline(requestEnds.name, key, until, owner);
}

const forget = (context: KernelContext, { id: key }: Deadline): void => context.records(REQUESTS).delete(key);

export const requestEnds: BuiltInDeadline = { name: "replies.once", run: forget, discard: forget };
