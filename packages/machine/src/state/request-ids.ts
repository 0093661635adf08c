// The ids of `ONCE`. Each has the hash of its command and the reply, until its deadline. An id belongs to one user in one tenant;
// a later user of the same name does not inherit it.
//
//   o user owner id        hash of the command, reply

import type { Millis } from "@quorate/core";
import { type ByteString, textOf, utf8 } from "../bytes/byte-string.ts";
import { sized, Unpacker, varint } from "../bytes/packing.ts";
import type { CommandContext } from "../commands/command.ts";
import type { DeadlineKind } from "../modules/module.ts";
import { packReply, unpackReply } from "../reply/pack-reply.ts";
import type { Reply } from "../reply/reply.ts";
import { tenantOf } from "./databases.ts";
import type { Deadline } from "./deadlines.ts";
import type { State } from "./state.ts";

export interface KeptRequest {
  readonly commandHash: ByteString;
  readonly reply: Reply;
}

/** The deadline, and the overhead of two records in the store. */
const OVERHEAD_BYTES = 64;

const keyOf = ({ owners }: State, user: string, id: ByteString): ByteString =>
  `o${sized(utf8(user))}${varint(owners.idOf(user))}${id}`;

export function readRequest(state: State, user: string, id: ByteString): KeptRequest | undefined {
  const record = state.scoped.get(keyOf(state, user, id));
  if (record === undefined) return undefined;
  const from = new Unpacker(record);
  return { commandHash: from.sized(), reply: unpackReply(from.rest(), () => state.budget.unpack()) };
}

export function keepRequest(state: State, user: string, id: ByteString, kept: KeptRequest, until: Millis): void {
  const [key, record] = [keyOf(state, user, id), sized(kept.commandHash) + packReply(kept.reply)];
  state.scoped.put(key, record);
  const [tenant, owner] = [tenantOf(state.meta.database), state.owners.idOf(user)];
  state.deadlines.add({ tenant, owner, kind: requestEnds.name, at: until, id: key });
  count(state, user, sizeOf(key, record));
}

function forget({ state }: CommandContext, { id: key }: Deadline): undefined {
  const record = state.scoped.peek(key)!;
  state.scoped.delete(key);
  count(state, textOf(new Unpacker(key, 1).sized()) ?? "", -sizeOf(key, record));
}

export const requestEnds: DeadlineKind = { name: "once", run: forget, discard: forget };

/** The deadline contains the key again. */
const sizeOf = (key: ByteString, record: ByteString): number => OVERHEAD_BYTES + 2 * key.length + record.length;

function count(state: State, user: string, bytes: number): void {
  state.quotas.add("request bytes", user, bytes);
  state.tenants.countStored(bytes);
}
