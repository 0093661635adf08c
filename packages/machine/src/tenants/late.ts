// The timers and votes of a tenant without steps are late. Their deadlines wait in a queue of the tenant, so they keep their order,
// and cost nothing while they wait. One deadline of the kind `w` resumes the queue.
import { readU48, u48 } from "../bytes/packing.ts";
import { tenantOfName } from "../state/databases.ts";
import { type Deadline, lateDeadlineOf, lateKeyOf, latePrefix } from "../state/deadlines.ts";
import { endOf } from "../state/layout.ts";
import type { State } from "../state/state.ts";

/** A higher quota takes effect after so much time. */
const WAIT_MS_MAX = 1000;

/** Up to `limit` due deadlines, and as many late ones. Process each one before you ask for the next. */
export function* dueDeadlines(state: State, limit: number): Generator<Deadline> {
  const { batch, deadlines, meta } = state;
  let resumed = 0;
  for (const deadline of deadlines.due(meta.time, limit)) {
    if (deadline.kind !== "w") {
      if (!tryDefer(state, deadline)) yield deadline;
      continue;
    }
    deadlines.remove(deadline);
    const database = readU48(deadline.ident, 0);
    for (let late = firstLate(state, database); late !== undefined; late = firstLate(state, database)) {
      if (readyAt(state, database) > meta.time || resumed++ >= limit) {
        resumeLater(state, database);
        break;
      }
      batch.delete(lateKeyOf(late)!);
      deadlines.add(late);
      yield late;
    }
  }
}

/** Moves a deadline to the queue if its tenant has no steps, or has an earlier one that is late. */
function tryDefer(state: State, deadline: Deadline): boolean {
  const [key, database] = [lateKeyOf(deadline), tenantOfName(deadline.ident)];
  if (key === undefined || !state.tenants.exists(database)) return false;
  const first = firstLate(state, database);
  if (readyAt(state, database) <= state.meta.time && (first === undefined || key < lateKeyOf(first)!)) return false;
  // An earlier command of this commit may have removed the deadline.
  if (!state.deadlines.take(deadline)) return true;
  state.batch.put(key, "");
  if (first === undefined) resumeLater(state, database);
  return true;
}

function firstLate({ batch, tenants }: State, database: number): Deadline | undefined {
  const prefix = latePrefix(database);
  const [first] = tenants.exists(database) ? batch.range({ from: prefix, to: endOf(prefix), limit: 1 }) : [];
  return first && lateDeadlineOf(first[0].slice(prefix.length));
}

const readyAt = ({ tenants }: State, database: number): number => tenants.readyAt(tenants.at(database)!, false);

function resumeLater(state: State, database: number): void {
  const { time } = state.meta;
  const at = Math.max(time + 1, Math.min(readyAt(state, database), time + WAIT_MS_MAX));
  state.deadlines.add({ at, kind: "w", ident: u48(database) });
}
