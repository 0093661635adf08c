// Durable timers: a command that the machine runs once, at a given log time.
import type { Millis } from "@quorate/core";
import { type ByteString, textOf, utf8 } from "../bytes/byte-string.ts";
import { sized, Unpacker, varint } from "../bytes/packing.ts";
import { payloadBytes } from "../commands/sizes.ts";
import type { Reply } from "../reply/reply.ts";
import { tenantOfName, withoutTenant } from "./databases.ts";
import { endOf } from "./layout.ts";
import { POSTPONED } from "./postponed.ts";
import type { State } from "./state.ts";

interface Timer {
  readonly at: Millis;
  /** The user that set the timer. The command runs with that user's name. */
  readonly user: string;
  /** Of the users, when the timer was set. */
  readonly usersRevision: number;
  /** Unpacked only while they are read, because a command can have very many. */
  readonly words: Iterable<ByteString>;
}

type RunTimer = (words: readonly ByteString[], user: string) => Reply;

export function readTimer(state: State, name: ByteString): Timer | undefined {
  const record = state.scoped.get(`i${name}`);
  return record === undefined ? undefined : unpackTimer(record);
}

/** Up to `limit` timers in order of their names, from the one after `after` on. */
export function listTimers(
  state: State,
  after: ByteString,
  limit: number,
  bytesMax?: number,
): readonly (readonly [name: ByteString, timer: Timer])[] {
  const page = state.scoped.range({
    from: `i${after}\0`,
    to: endOf("i"),
    limit,
    ...(bytesMax === undefined ? undefined : { bytesMax }),
  });
  return page.map(([key, record]) => [key.slice(1), unpackTimer(record)]);
}

function unpackTimer(record: ByteString): Timer {
  const from = new Unpacker(record);
  const [at, user, usersRevision] = [from.varint(), textOf(from.sized()) ?? "", from.varint()];
  const packed = from.rest();
  return { at, user, usersRevision, words: { [Symbol.iterator]: () => unpackWords(packed) } };
}

function* unpackWords(packed: ByteString): Generator<ByteString> {
  for (const from = new Unpacker(packed); !from.done; ) yield from.sized();
}

/** Sets a timer, or replaces the timer with this name. */
export function setTimer(state: State, name: ByteString, { at, user, usersRevision, words }: Timer): void {
  cancelTimer(state, name);
  const head = varint(at) + sized(utf8(user)) + varint(usersRevision);
  const record = head + Array.from(words, sized).join("");
  state.scoped.put(`i${name}`, record);
  state.tenants.countStored(name.length + record.length);
  state.deadlines.add({ at, kind: "t", ident: state.scoped.nameOf(name) });
  state.quotas.add("timer", user, 1);
}

/** Removes a timer. Returns false if there is none. */
export function cancelTimer(state: State, name: ByteString): boolean {
  const timer = readTimer(state, name);
  if (timer === undefined) return false;
  removeRecord(state, name, timer);
  state.deadlines.remove({ at: timer.at, kind: "t", ident: state.scoped.nameOf(name) });
  return true;
}

function removeRecord(state: State, name: ByteString, { user }: Timer): void {
  state.tenants.countStored(-name.length - state.scoped.peek(`i${name}`)!.length);
  state.scoped.delete(`i${name}`);
  state.quotas.add("timer", user, -1);
}

/** Runs the command of a due timer. The timer is removed first, so the command can set it again. */
export function processTimerDeadline(state: State, run: RunTimer, ident: ByteString, at: Millis): void {
  const tenant = state.tenants.at(tenantOfName(ident));
  const [database, name] = tenant === undefined ? [0, ident] : [tenant.database, withoutTenant(ident)];
  state.select(database);
  const timer = readTimer(state, name);
  state.deadlines.remove({ at, kind: "t", ident });
  if (timer === undefined || timer.at !== at) return;
  removeRecord(state, name, timer);
  // The timer of a tenant without steps is late. It must not fail.
  const readyAt = tenant === undefined ? 0 : state.tenants.readyAt(tenant, false);
  if (readyAt > state.meta.time) {
    setTimer(state, name, { ...timer, at: readyAt });
    return;
  }
  const words = [...timer.words];
  state.select(0);
  const reply = run(words, state.guard.nameSince(timer.user, timer.usersRevision));
  // Afterwards: a command that never gets the whole allowance would be postponed for good.
  state.budget.readOutside(payloadBytes(words));
  if (reply === POSTPONED) {
    state.visit(database, () => setTimer(state, name, timer));
    // Later timers must not overtake this one.
    state.budget.countAsLarge();
  } else state.log.record(reply.kind === "error" ? "timer_failed" : "timer", ident, "changed");
}
