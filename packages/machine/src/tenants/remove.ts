// Removes a tenant with all its data. Its keys are gone at once; later commits delete its timers, and then its other records.
import type { Millis } from "@quorate/core";
import type { ByteString } from "../bytes/byte-string.ts";
import { readU48, u48 } from "../bytes/packing.ts";
import type { State } from "../state/state.ts";
import { cancelTimer, listTimers } from "../state/timers.ts";
import type { Tenant } from "./tenants.ts";

const TIMERS_PER_COMMIT = 256;

export function removeTenant(state: State, tenant: Tenant): void {
  state.visit(tenant.database, () => {
    state.projections.detachJournals();
    state.keys.flush();
  });
  state.tenants.remove(tenant);
  continueRemoval(state, tenant.database);
}

function continueRemoval(state: State, database: number): void {
  state.forget(database);
  state.deadlines.add({ at: state.meta.time + 1, kind: "y", ident: u48(database) });
}

/** The deadline of a timer can be a hundred years away. The deadlines of votes and keys are removed without this work. */
export function processTenantDeadline(state: State, ident: ByteString, at: Millis): void {
  state.deadlines.remove({ at, kind: "y", ident });
  const database = readU48(ident, 0);
  const isDone = state.visit(database, () => {
    const timers = listTimers(state, "", TIMERS_PER_COMMIT, TIMER_BYTES_PER_COMMIT);
    for (const [name] of timers) cancelTimer(state, name);
    if (timers.length === 0) state.scoped.drop("");
    return timers.length === 0;
  });
  if (isDone) state.forget(database);
  else continueRemoval(state, database);
}

const TIMER_BYTES_PER_COMMIT = 1024 * 1024;
