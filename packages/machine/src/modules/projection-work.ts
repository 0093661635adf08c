// Runs the work that projections have scheduled. The projection that has waited longest comes first.
import type { CommandContext } from "../commands/command.ts";
import { isDue, isJournal } from "../state/projections.ts";
import type { Module } from "./module.ts";
import { ownerOfProjection } from "./module-records.ts";

/** To end a schedule, and to call a module. */
const TURN_STEPS = 100;
const NOTES_PER_STEP = 1024;

/** The last turn can exceed `stepsMax`. */
export function* continueProjections(
  context: CommandContext,
  modules: readonly Module[],
  stepsMax: number,
): Generator<undefined, void> {
  const { state } = context;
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
        const [owner, left] = [ownerOfProjection(modules, projection), end - projections.steps];
        projections.transaction++;
        const steps = isJournal(projection)
          ? owner.journals!.onDue(context, projection, left)
          : owner.onProjectionDue!(state, projection, left);
        projections.steps += TURN_STEPS + steps;
      }
      state.select(0);
    }
}

/** Hands the notes of the commit to their modules. The notes of a journal that was dropped are lost with it. */
export function* deliverNotes(context: CommandContext, modules: readonly Module[]): Generator<undefined, void> {
  const { state } = context;
  const notesById = state.projections.takeNotes();
  const noted = [...state.meta.projections].flatMap(([keyspace, all]) =>
    all.filter(({ id }) => notesById.has(id)).map(({ id }) => ({ id, keyspace })),
  );
  for (const { id, keyspace } of noted.sort((one, other) => one.id - other.id)) {
    const notes = notesById.get(id)!;
    for (let from = 0; from < notes.length; from += NOTES_PER_STEP) {
      state.mark();
      state.selectKeyspace(keyspace);
      const [journal, to] = [state.projections.all.find((each) => each.id === id)!, from + NOTES_PER_STEP];
      ownerOfProjection(modules, journal).journals!.onNotes(context, journal, notes.slice(from, to), notes[to]);
      state.select(0);
      yield;
    }
  }
  state.mark();
}
