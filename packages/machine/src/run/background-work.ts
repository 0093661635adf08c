// The background work after the commands of a commit: projections, the hooks of modules, eviction and garbage. Each step is a unit of work. Work
// that fails would fail in each later commit, so it is suspended.

import type { Projection } from "../accounts/meta.ts";
import { SUBJECTS } from "../accounts/suspensions.ts";
import type { ByteString } from "../base/byte-string.ts";
import { tenantOf } from "../base/database-names.ts";
import { Random } from "../base/random.ts";
import { applyReads, Eviction } from "../keys/eviction.ts";
import { isDue, isJournal } from "../keys/projections.ts";
import type { BuiltInModule, KernelContext } from "./kernel-context.ts";
import { runTurn } from "./scheduled-work.ts";
import { JOURNAL } from "./stages/tenant.ts";
import { moduleOfProjection } from "./table.ts";
import type { Task } from "./task.ts";

type Steps = Generator<undefined, void>;

/** To end a schedule, and to call a module. */
const TURN_STEPS = 100;
const NOTES_PER_STEP = 1024;
/** The kind of the work that hands the notes of a commit to a journal. */
const NOTES = "notes";

/** Returns false if the work is suspended, now or since an earlier commit. */
function run(context: KernelContext, subject: ByteString, task: Task): boolean {
  const { suspensions } = context;
  if (suspensions.has(subject)) return false;
  const outcome = context.runTask(task);
  if (outcome.kind === "done") return true;
  const { database = 0, kind } = task;
  suspensions.add({ subject, kind, tenant: tenantOf(database), commit: context.index, error: outcome.reply });
  return false;
}

export type Hook = "begin" | "endCommit";

export const hookTask = (context: KernelContext, module: BuiltInModule, hook: Hook): Task => ({
  kind: `${module.name}.${hook}`,
  via: "module",
  database: 0,
  run: () => module[hook]?.(context),
});

/** A module cannot continue without its hook, so a failure suspends all its writes and deadlines. */
export function runHook(context: KernelContext, module: BuiltInModule, hook: Hook): void {
  run(context, SUBJECTS.module(module.name), hookTask(context, module, hook));
}

/** Runs the work that projections have scheduled. The projection that has waited longest comes first. The last turn can exceed `stepsMax`. */
export function* continueProjections(context: KernelContext, stepsMax: number): Steps {
  const { commands, projections, time } = context;
  const due = context.databases
    .projectionsWhere((each) => isDue(each, time))
    .sort((one, other) => one.dueAt - other.dueAt);
  const end = projections.steps + stepsMax;
  for (const { database, id, type } of due) {
    const takeDue = (): Projection | undefined => context.databases.visit(database, () => projections.takeDue(id));
    for (let projection = takeDue(); projection !== undefined; projection = takeDue()) {
      const [taken, module, left] = [projection, moduleOfProjection(commands, projection), end - projections.steps];
      run(context, SUBJECTS.projection(id), {
        kind: type === "all" ? JOURNAL : "projection",
        database,
        tenant: tenantOf(database),
        run() {
          const work = (isJournal(taken) ? module.journals! : module).nextWork?.(context, taken);
          const steps = work === undefined ? 0 : runTurn(context, taken, work, left);
          projections.steps += TURN_STEPS + steps;
        },
      });
      yield;
      if (projections.steps >= end) return;
    }
  }
}

/** Hands the notes of the commit to their modules. A journal that was dropped or is suspended loses its notes. */
export function* deliverNotes(context: KernelContext): Steps {
  const { commands } = context;
  const notesById = context.projections.takeNotes();
  for (const { database, id } of context.databases.projectionsWhere((each) => notesById.has(each.id))) {
    const notes = notesById.get(id)!;
    for (let from = 0; from < notes.length; from += NOTES_PER_STEP) {
      const to = from + NOTES_PER_STEP;
      // The commands that left the notes have paid for them.
      run(context, SUBJECTS.projection(id), {
        kind: NOTES,
        database,
        run() {
          const journal = context.projections.all.find((each) => each.id === id)!;
          moduleOfProjection(commands, journal).journals!.onNotes(context, journal, notes.slice(from, to), notes[to]);
        },
      });
      yield;
    }
  }
}

/** Adds the reads of a commit to the uses of their keys. */
export function* countUses(context: KernelContext): Steps {
  const { reads } = context;
  while (reads.size > 0) {
    const page = reads.takePage();
    run(context, SUBJECTS.eviction, { kind: "eviction", run: () => applyReads(context, page) });
    yield;
  }
}

/** Removes up to `limit` keys, as long as the data exceeds `maxmemory`. `projectionSteps` limit the work for their projections. */
export function* evict(context: KernelContext, seed: string, limit: number, projectionSteps: number): Steps {
  const eviction = new Eviction(context, new Random(seed), limit, projectionSteps);
  const task = { kind: "eviction", run: () => eviction.removeSome() };
  while (eviction.continues && run(context, SUBJECTS.eviction, task)) yield;
  eviction.end(context.suspensions.has(SUBJECTS.eviction));
}

/** Deletes up to about so many records. */
export function* reclaim(context: KernelContext, records: number): Steps {
  const { budget, garbage } = context;
  const left = garbage.begin(records, budget.writtenBytes);
  if (left === undefined) return;
  const task = { kind: "garbage", run: () => garbage.reclaim(left) };
  while (garbage.continues(left) && run(context, SUBJECTS.garbage, task)) yield;
  garbage.end(left);
}
