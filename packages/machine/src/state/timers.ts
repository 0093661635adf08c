// Durable timers: a command that the machine runs once, at a given log time.
import type { Millis } from "@quorate/core";
import type { ByteString } from "../bytes/byte-string.ts";
import { sized, Unpacker, varint } from "../bytes/packing.ts";
import { payloadBytes } from "../commands/sizes.ts";
import type { DeadlineKind } from "../modules/module.ts";
import { tenantOf } from "./databases.ts";
import type { Deadline } from "./deadlines.ts";
import { endOf } from "./layout.ts";
import { type Owner, packOwner, unpackOwner } from "./owners.ts";
import type { State } from "./state.ts";

interface Timer {
  readonly at: Millis;
  /** The command runs with its permissions. */
  readonly owner: Owner;
  /** Unpacked only while they are read, because a command can have very many. */
  readonly words: Iterable<ByteString>;
}

export function readTimer(state: State, name: ByteString): Timer | undefined {
  const record = state.scoped.get(`i${name}`);
  return record === undefined ? undefined : unpackTimer(record);
}

/** Up to `limit` timers in order of their names, from the one after `after` on. */
export function listTimers(
  state: State,
  after: ByteString,
  limit: number,
): readonly (readonly [name: ByteString, timer: Timer])[] {
  const page = state.scoped.range({
    from: `i${after}\0`,
    to: endOf("i"),
    limit,
  });
  return page.map(([key, record]) => [key.slice(1), unpackTimer(record)]);
}

function unpackTimer(record: ByteString): Timer {
  const from = new Unpacker(record);
  const [at, owner] = [from.varint(), unpackOwner(from)];
  const packed = from.rest();
  return { at, owner, words: { [Symbol.iterator]: () => unpackWords(packed) } };
}

function* unpackWords(packed: ByteString): Generator<ByteString> {
  for (const from = new Unpacker(packed); !from.done; ) yield from.sized();
}

/** Sets a timer, or replaces the timer with this name. */
export function setTimer(state: State, name: ByteString, timer: Timer): void {
  cancelTimer(state, name);
  const record = varint(timer.at) + packOwner(timer.owner) + Array.from(timer.words, sized).join("");
  state.scoped.put(`i${name}`, record);
  state.tenants.countStored(name.length + record.length);
  state.deadlines.add(deadlineOf(state, name, timer));
  state.quotas.add("timer", timer.owner.name, 1);
}

/** Removes a timer, and returns it. */
export function cancelTimer(state: State, name: ByteString): Timer | undefined {
  const timer = readTimer(state, name);
  if (timer === undefined) return undefined;
  state.tenants.countStored(-name.length - state.scoped.peek(`i${name}`)!.length);
  state.scoped.delete(`i${name}`);
  state.quotas.add("timer", timer.owner.name, -1);
  state.deadlines.remove(deadlineOf(state, name, timer));
  return timer;
}

const deadlineOf = ({ meta }: State, name: ByteString, { at, owner }: Timer): Deadline => ({
  tenant: tenantOf(meta.database),
  owner: owner.id,
  kind: timers.name,
  at,
  id: name,
});

/** The timer is removed first, so its command can set it again. */
export const timers: DeadlineKind = {
  name: "timer",
  runsCommands: true,
  run(context, { id: name }) {
    const { state } = context;
    const { owner, words: packed } = cancelTimer(state, name)!;
    const words = [...packed];
    const reply = context.runAs(state.owners.userOf(owner), "timer", words);
    state.budget.readOutside(payloadBytes(words));
    state.log.record(reply.kind === "error" ? "timer_failed" : "timer", state.scoped.nameOf(name), "changed");
  },
  discard: ({ state }, { id }) => void cancelTimer(state, id),
};
