// Removes what a dropped user or a removed tenant has left. All its stored work has deadlines, and their keys have one prefix.

import { Unpacker, varint } from "../bytes/packing.ts";
import type { CommandContext } from "../commands/command.ts";
import type { DeadlineKind } from "../modules/module.ts";
import { type Deadline, deadlineOf, deadlinesPrefix } from "../state/deadlines.ts";
import { NO_USER } from "../state/owners.ts";
import type { State } from "../state/state.ts";
import { kindOf } from "./due-deadlines.ts";

/** `user` is the id of a dropped user. Without it, the tenant was removed. */
export function release({ deadlines, meta }: State, tenant: number, user: number = NO_USER): void {
  deadlines.add({
    tenant: 0,
    owner: NO_USER,
    kind: releases.name,
    at: meta.time,
    id: varint(tenant) + varint(user),
  });
}

/** Removes a deadline, and the records that only it would have removed. */
export function discard(context: CommandContext, deadline: Deadline): void {
  const { state } = context;
  state.deadlines.remove(deadline);
  state.visit(deadline.tenant, () => kindOf(context, deadline).discard?.(context, deadline));
  if (!state.tenants.exists(deadline.tenant)) state.forget(deadline.tenant);
}

export const releases: DeadlineKind = {
  name: "release",
  run(context, { id }) {
    const { state } = context;
    const from = new Unpacker(id);
    const [tenant, user] = [from.varint(), from.varint()];
    const prefix = deadlinesPrefix(tenant, user === NO_USER ? undefined : user);
    const suspended = state.suspensions.firstSubject(prefix);
    const deadline = suspended === undefined ? state.deadlines.first(prefix) : deadlineOf(suspended);
    if (deadline !== undefined) discard(context, deadline);
    else if (user === NO_USER) {
      state.visit(tenant, () => state.scoped.drop(""));
      state.forget(tenant);
    }
    return { hasMore: deadline !== undefined };
  },
};
