// The work after the commands of a commit: projections, the hooks of modules, eviction and garbage. Each step is a unit of work. Work
// that fails would fail in each later commit, so it is suspended.
import type { ByteString } from "../bytes/byte-string.ts";
import type { CommandContext } from "../commands/command.ts";
import { Random } from "../commands/random.ts";
import type { Module } from "../modules/module.ts";
import { moduleOfProjection } from "../modules/module-records.ts";
import { tenantOf } from "../state/databases.ts";
import { applyReads, Eviction } from "../state/eviction.ts";
import { isDue, isJournal, type Projection } from "../state/projections.ts";
import { SUBJECTS } from "../state/suspensions.ts";
import { JOURNAL } from "./stages/tenant.ts";
import type { Task } from "./work.ts";

type Steps = Generator<undefined, void>;

/** To end a schedule, and to call a module. */
const TURN_STEPS = 100;
const NOTES_PER_STEP = 1024;
/** The kind of the work that hands the notes of a commit to a journal. */
const NOTES = "notes";

/** Returns false if the work is suspended, now or since an earlier commit. */
function run(context: CommandContext, subject: ByteString, task: Task): boolean {
  const { suspensions } = context.state;
  if (suspensions.has(subject)) return false;
  const outcome = context.runTask(task);
  if (outcome.kind === "done") return true;
  const { database = 0, kind } = task;
  suspensions.add({ subject, kind, tenant: tenantOf(database), commit: context.index, error: outcome.reply });
  return false;
}

export type Hook = "begin" | "endCommit";

export const hookTask = (module: Module, hook: Hook): Task => ({
  kind: `${module.name}.${hook}`,
  via: "module",
  database: 0,
  run: (context) => module[hook]?.(context),
});

/** A module cannot continue without its hook, so a failure suspends all its writes and deadlines. */
export function runHook(context: CommandContext, module: Module, hook: Hook): void {
  run(context, SUBJECTS.module(module.name), hookTask(module, hook));
}

/** All projections that pass the test, with their databases, oldest first. */
export function projectionsWhere(
  { state }: CommandContext,
  test: (projection: Projection) => boolean,
): (Projection & { readonly database: number })[] {
  return [...state.meta.projections]
    .flatMap(([keyspace, all]) =>
      all.filter(test).map((each) => ({ ...each, database: state.databaseWith(keyspace)! })),
    )
    .sort((one, other) => one.id - other.id);
}

/** Runs the work that projections have scheduled. The projection that has waited longest comes first. The last turn can exceed `stepsMax`. */
export function* continueProjections(context: CommandContext, stepsMax: number): Steps {
  const { commands, state, time } = context;
  const { projections } = state;
  const due = projectionsWhere(context, (each) => isDue(each, time)).sort((one, other) => one.dueAt - other.dueAt);
  const end = projections.steps + stepsMax;
  for (const { database, id, type } of due) {
    const takeDue = (): Projection | undefined => state.visit(database, () => projections.takeDue(id));
    for (let projection = takeDue(); projection !== undefined; projection = takeDue()) {
      const [taken, module, left] = [projection, moduleOfProjection(commands, projection), end - projections.steps];
      run(context, SUBJECTS.projection(id), {
        kind: type === "all" ? JOURNAL : "projection",
        database,
        tenant: tenantOf(database),
        run() {
          const steps = isJournal(taken)
            ? module.journals!.onDue(context, taken, left)
            : module.onProjectionDue!(context, taken, left);
          projections.steps += TURN_STEPS + steps;
        },
      });
      yield;
      if (projections.steps >= end) return;
    }
  }
}

/** Hands the notes of the commit to their modules. A journal that was dropped or is suspended loses its notes. */
export function* deliverNotes(context: CommandContext): Steps {
  const { commands, state } = context;
  const notesById = state.projections.takeNotes();
  for (const { database, id } of projectionsWhere(context, (each) => notesById.has(each.id))) {
    const notes = notesById.get(id)!;
    for (let from = 0; from < notes.length; from += NOTES_PER_STEP) {
      const to = from + NOTES_PER_STEP;
      // The commands that left the notes have paid for them.
      run(context, SUBJECTS.projection(id), {
        kind: NOTES,
        database,
        run() {
          const journal = state.projections.all.find((each) => each.id === id)!;
          moduleOfProjection(commands, journal).journals!.onNotes(context, journal, notes.slice(from, to), notes[to]);
        },
      });
      yield;
    }
  }
}

/** Adds the reads of a commit to the uses of their keys. */
export function* countUses(context: CommandContext): Steps {
  const { reads, state } = context;
  while (reads.size > 0) {
    const page = reads.takePage();
    run(context, SUBJECTS.eviction, { kind: "eviction", run: () => applyReads(state, page) });
    yield;
  }
}

/** Removes up to `limit` keys, as long as the data exceeds `maxmemory`. `projectionSteps` limit the work for their projections. */
export function* evict(context: CommandContext, seed: string, limit: number, projectionSteps: number): Steps {
  const eviction = new Eviction(context.state, new Random(seed), limit, projectionSteps);
  const task = { kind: "eviction", run: () => eviction.removeSome() };
  while (eviction.continues && run(context, SUBJECTS.eviction, task)) yield;
  eviction.end(context.state.suspensions.has(SUBJECTS.eviction));
}

/** Deletes up to about so many records. */
export function* reclaim(context: CommandContext, records: number): Steps {
  const { budget, garbage } = context.state;
  const left = garbage.begin(records, budget.writtenBytes);
  if (left === undefined) return;
  const task = { kind: "garbage", run: () => garbage.reclaim(left) };
  while (garbage.continues(left) && run(context, SUBJECTS.garbage, task)) yield;
  garbage.end(left);
}
