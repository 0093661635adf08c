// Runs the work that projections have scheduled. The projection that has waited longest comes first.
import { isDue } from "../state/projections.ts";
import type { State } from "../state/state.ts";
import type { Module } from "./module.ts";
import { ownerOfProjection } from "./module-records.ts";

/** To end a schedule, and to call a module. */
const TURN_STEPS = 100;

/** The last turn can exceed `stepsMax`. */
export function* continueProjections(
  state: State,
  modules: readonly Module[],
  stepsMax: number,
): Generator<undefined, void> {
  const { meta, projections } = state;
  const due = [...meta.projections].flatMap(([keyspace, all]) =>
    all.filter((each) => isDue(each, meta.time)).map(({ dueAt, id }) => ({ dueAt, id, keyspace })),
  );
  const end = projections.steps + stepsMax;
  for (const { id, keyspace } of due.sort((one, other) => one.dueAt - other.dueAt || one.id - other.id))
    for (let hasWork = true; hasWork; yield) {
      if (projections.steps >= end) return;
      state.mark();
      state.selectKeyspace(keyspace);
      const projection = projections.takeDue(id);
      hasWork = projection !== undefined;
      if (projection !== undefined) {
        const steps = ownerOfProjection(modules, projection).onProjectionDue!(
          state,
          projection,
          end - projections.steps,
        );
        projections.steps += TURN_STEPS + steps;
      }
      state.select(0);
    }
}
