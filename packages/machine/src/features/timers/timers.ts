// Durable timers: a command that the machine runs once, at a given log time.

import type { Millis } from "@quorate/core";
import { type Owner, packOwner, unpackOwner } from "../../access/owners.ts";
import type { ByteString } from "../../base/byte-string.ts";
import { tenantPrefix } from "../../base/database-names.ts";
import { isRejected } from "../../base/outcome.ts";
import { sized, Unpacker, varint } from "../../base/packing.ts";
import type { Reply } from "../../base/reply.ts";
import { payloadBytes } from "../../base/sizes.ts";
import type { BuiltInDeadline, KernelContext } from "../../run/kernel-context.ts";
import type { RecordKind } from "../../run/module.ts";

interface Timer {
  readonly at: Millis;
  /** The user that has set the timer. The command runs with this user's permissions. */
  readonly owner: Owner;
  /** The words of the timer's command. They are unpacked only while they are iterated, because a command can have very many. */
  readonly words: Iterable<ByteString>;
}

export const TIMERS: RecordKind = { name: "timers.timer", hasOwners: true, isForTenants: true };

export function readTimer(context: KernelContext, name: ByteString): Timer | undefined {
  const record = context.records(TIMERS).get(name);
  return record === undefined ? undefined : unpackTimer(record);
}

/** Returns up to `limit` timers in order of their names, starting after the name `after`. */
export function listTimers(
  context: KernelContext,
  after: ByteString,
  limit: number,
): readonly (readonly [name: ByteString, timer: Timer])[] {
  const page = context.records(TIMERS).range({ from: `${after}\0`, to: undefined, limit });
  return page.map(([name, record]) => [name, unpackTimer(record)]);
}

function unpackTimer(record: ByteString): Timer {
  const from = new Unpacker(record);
  const at = from.varint();
  const owner = unpackOwner(from);
  const packed = from.rest();
  return { at, owner, words: { [Symbol.iterator]: () => unpackWords(packed) } };
}

function* unpackWords(packed: ByteString): Generator<ByteString> {
  for (const from = new Unpacker(packed); !from.done;) yield from.sized();
}

/** Sets a timer, or replaces the timer with this name. */
export function setTimer(context: KernelContext, name: ByteString, timer: Timer): void {
  cancelTimer(context, name);
  const { at, owner, words } = timer;
  const records = context.records(TIMERS);
  records.put(name, varint(at) + packOwner(owner) + Array.from(words, sized).join(""), owner.id);
  records.setDeadline(timerRuns.name, name, at, owner.id);
}

/** Removes a timer, and returns it. */
export function cancelTimer(context: KernelContext, name: ByteString): Timer | undefined {
  const timer = readTimer(context, name);
  if (timer === undefined) return undefined;
  const records = context.records(TIMERS);
  records.delete(name);
  records.clearDeadline(timerRuns.name, name, timer.at, timer.owner.id);
  return timer;
}

/** Returns the event of the change log that reports the outcome of a timer's command. */
function eventOf(reply: Reply): string {
  if (isRejected(reply)) return "timer_rejected";
  return reply.kind === "error" ? "timer_error" : "timer";
}

/** The kind of deadline that runs a timer's command. The timer is removed first, so its command can set it again. */
export const timerRuns: BuiltInDeadline = {
  name: "timers.run",
  runsCommands: true,
  run(context, { id: name }) {
    const { owner, words: packed } = cancelTimer(context, name)!;
    const words = [...packed];
    const reply = context.runAs(context.owners.userOf(owner), "timer", words);
    context.budget.chargeDiskReadOutside(payloadBytes(words));
    context.log.record(eventOf(reply), tenantPrefix(context.meta.database) + name, "changed");
  },
  discard: (context, { id }) => void cancelTimer(context, id),
};
