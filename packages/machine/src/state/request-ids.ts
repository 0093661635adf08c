// The ids of `ONCE`. Each has the hash of its command and the reply, until its deadline. An id belongs to one user in one tenant;
// a later user of the same name does not inherit it.
//
//   o user created id      hash of the command, reply
import type { Millis } from "@quorate/core";
import { type ByteString, textOf, utf8 } from "../bytes/byte-string.ts";
import { sized, Unpacker, varint } from "../bytes/packing.ts";
import { packReply, unpackReply } from "../reply/pack-reply.ts";
import type { Reply } from "../reply/reply.ts";
import { tenantOfName, withoutTenant } from "./databases.ts";
import type { State } from "./state.ts";

export interface KeptRequest {
  readonly commandHash: ByteString;
  readonly reply: Reply;
}

/** The deadline, and the overhead of two records in the store. */
const OVERHEAD_BYTES = 64;

const keyOf = ({ users }: State, user: string, id: ByteString): ByteString =>
  `o${sized(utf8(user))}${varint((users.createdAt(user) ?? -1) + 1)}${id}`;

export function readRequest(state: State, user: string, id: ByteString): KeptRequest | undefined {
  const record = state.scoped.get(keyOf(state, user, id));
  if (record === undefined) return undefined;
  const from = new Unpacker(record);
  return { commandHash: from.sized(), reply: unpackReply(from.rest(), () => state.budget.unpack()) };
}

export function keepRequest(state: State, user: string, id: ByteString, kept: KeptRequest, until: Millis): void {
  const [key, record] = [keyOf(state, user, id), sized(kept.commandHash) + packReply(kept.reply)];
  state.scoped.put(key, record);
  state.deadlines.add({ at: until, kind: "r", ident: state.scoped.nameOf(key) });
  count(state, user, sizeOf(key, record));
}

/** The caller selects database 0 again. */
export function processRequestDeadline(state: State, ident: ByteString, at: Millis): void {
  state.deadlines.remove({ at, kind: "r", ident });
  const [database, key] = [tenantOfName(ident), withoutTenant(ident)];
  // The records of a removed tenant are dropped together.
  if (!state.tenants.exists(database)) return;
  state.select(database);
  const record = state.scoped.peek(key)!;
  state.scoped.delete(key);
  count(state, textOf(new Unpacker(key, 1).sized()) ?? "", -sizeOf(key, record));
}

/** The deadline contains the key again. */
const sizeOf = (key: ByteString, record: ByteString): number => OVERHEAD_BYTES + 2 * key.length + record.length;

function count(state: State, user: string, bytes: number): void {
  state.quotas.add("request bytes", user, bytes);
  state.tenants.countStored(bytes);
}
