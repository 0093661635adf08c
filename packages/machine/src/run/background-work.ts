// The background work after the commands of a commit: derived indexes, the hooks of modules, eviction and garbage. Each step is a
// unit of work. Work that fails would fail in each later commit, so it is suspended.

import type { DerivedIndex } from "../accounts/meta.ts";
import { SUBJECTS } from "../accounts/suspensions.ts";
import type { ByteString } from "../base/byte-string.ts";
import { tenantOf } from "../base/database-names.ts";
import { Random } from "../base/random.ts";
import { dataBytes } from "../keys/databases.ts";
import { isCapture, isDue } from "../keys/derived-indexes.ts";
import { applyReads, Eviction, type EvictionLimits } from "../keys/eviction.ts";
import { runDueDeadlines } from "./due-deadlines.ts";
import type { BuiltInModule, KernelContext } from "./kernel-context.ts";
import { runTurn } from "./scheduled-work.ts";
import { CAPTURE } from "./stages/tenant.ts";
import { moduleOfDerivedIndex } from "./table.ts";
import type { Task } from "./task.ts";

type Steps = Generator<undefined, void>;

/**
 * The fixed steps for each call that continues the scheduled background work of a derived index. They pay for clearing the
 * scheduled time and for calling the index's module.
 */
const TURN_STEPS = 100;
const FIRST_EXPIRY_PASS = 32;
const CHANGE_RECORDS_PER_STEP = 1024;
/**
 * The name under which reports and the list of suspended (failed) work show one kind of background work: passing the key changes
 * of a commit to the module that records them, for example in a feed.
 */
const CHANGE_RECORDS = "change-records";

/**
 * Runs a piece of background work. If it fails, it is suspended: it does not run again until an administrator retries it.
 * `subject` identifies the work for that purpose. Returns false if the work is suspended, now or since an earlier commit.
 */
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

/**
 * Runs a module's hook. A module cannot work correctly without its hook. So if the hook fails, the module is suspended: its
 * writes and deadlines do not run until an administrator retries it.
 */
export function runHook(context: KernelContext, module: BuiltInModule, hook: Hook): void {
  run(context, SUBJECTS.module(module.name), hookTask(context, module, hook));
}

/**
 * Runs the background work that derived indexes have scheduled, starting with the index that has waited longest. It stops when
 * the work has used `stepsMax` steps; the last piece of work can exceed that. It also stops when the written records reach the
 * commit's limit for bytes, because they stay in memory until the commit ends.
 */
export function* continueDerivedIndexes(context: KernelContext, stepsMax: number): Steps {
  const { budget, commands, config, derivedIndexes, time } = context;
  const due = context.databases
    .derivedIndexesWhere((each) => isDue(each, time))
    .sort((one, other) => one.dueAt - other.dueAt);
  const end = derivedIndexes.steps + stepsMax;
  const writtenBytes = (): number => budget.usedBytes + derivedIndexes.changeRecordBytes;
  const bytesEnd = writtenBytes() + config.writtenBytesPerCommit;
  for (const { database, id, type } of due) {
    const takeDue = (): DerivedIndex | undefined => context.databases.visit(database, () => derivedIndexes.takeDue(id));
    for (let derivedIndex = takeDue(); derivedIndex !== undefined; derivedIndex = takeDue()) {
      const [taken, module, left] = [
        derivedIndex,
        moduleOfDerivedIndex(commands, derivedIndex),
        Math.min(end - derivedIndexes.steps, derivedIndexes.stepsPerCommit),
      ];
      run(context, SUBJECTS.derivedIndex(id), {
        kind: type === "all" ? CAPTURE : "derived-index",
        database,
        tenant: tenantOf(database),
        run() {
          const work = (isCapture(taken) ? module.captures! : module).nextWork?.(context, taken);
          const steps = work === undefined ? 0 : runTurn(context, taken, work, left);
          derivedIndexes.steps += TURN_STEPS + steps;
        },
      });
      yield;
      if (derivedIndexes.steps >= end || writtenBytes() >= bytesEnd) return;
    }
  }
}

/**
 * Passes the key changes that feeds and other change captures have recorded in this commit to their modules. The changes of a
 * capture that was dropped, or is suspended after a failure, are lost.
 */
export function* deliverChangeRecords(context: KernelContext): Steps {
  const { commands } = context;
  const changeRecordsById = context.derivedIndexes.takeChangeRecords();
  for (const { database, id } of context.databases.derivedIndexesWhere((each) => changeRecordsById.has(each.id))) {
    const changeRecords = changeRecordsById.get(id)!;
    for (let from = 0; from < changeRecords.length; from += CHANGE_RECORDS_PER_STEP) {
      const to = from + CHANGE_RECORDS_PER_STEP;
      // The commands that emitted the change records have paid for them.
      run(context, SUBJECTS.derivedIndex(id), {
        kind: CHANGE_RECORDS,
        database,
        run() {
          const capture = context.derivedIndexes.all.find((each) => each.id === id)!;
          moduleOfDerivedIndex(commands, capture).captures!.onChangeRecords(
            context,
            capture,
            changeRecords.slice(from, to),
            changeRecords[to],
          );
        },
      });
      yield;
    }
  }
}

/** Adds the reads of a commit to the usage statistics of their keys, for eviction. */
export function* countUses(context: KernelContext): Steps {
  const { reads } = context;
  while (reads.size > 0) {
    const page = reads.takePage();
    run(context, SUBJECTS.eviction, { kind: "eviction", run: () => applyReads(context, page) });
    yield;
  }
}

/**
 * Makes room for an eviction by removing expired keys, fields and locks. They count as data until their deadlines have run, and
 * expiry may be behind because of its pace. Without this step, the cluster would evict live keys, or refuse writes, although all
 * live keys fit.
 *
 * The sizes of the fields of a hash are unknown in advance, so the passes begin small and double. Returns false if the commit's
 * memory has ended the work.
 */
function* expireForRoom(context: KernelContext, eviction: Eviction): Generator<undefined, boolean> {
  const { budget, config, meta } = context;
  const recordBytesEnd = budget.recordBytes + config.writtenBytesPerCommit;
  for (let size = FIRST_EXPIRY_PASS; ; size *= 2) {
    const { portion } = eviction;
    if (portion === undefined) return true;
    const { count } = yield* runDueDeadlines(context, {
      count: Math.min(size, portion.keys),
      indexSteps: portion.indexSteps,
      timerCount: 0,
      admits: (kind) =>
        kind.freesData === true && dataBytes(meta) > portion.untilBytes && budget.recordBytes < recordBytesEnd,
    });
    if (count === 0) return budget.recordBytes < recordBytesEnd;
    eviction.countRemoved(count);
  }
}

/**
 * Removes keys while the data exceeds `maxmemory`, up to the limits for this commit. Returns the number of keys and fields that
 * it has removed after making room for the commit's own data, because only those lengthen the following gap.
 */
export function* evict(context: KernelContext, seed: string, limits: EvictionLimits): Generator<undefined, number> {
  const eviction = new Eviction(context, new Random(seed), limits);
  const mayEvict = yield* expireForRoom(context, eviction);
  const task = { kind: "eviction", run: () => eviction.removeSome() };
  while (mayEvict && eviction.continues && run(context, SUBJECTS.eviction, task)) yield;
  eviction.end(context.suspensions.has(SUBJECTS.eviction));
  return eviction.removedInShare;
}

/**
 * Deletes up to about `records` records of removed collections and values, which wait in the garbage list. Returns the number
 * that it has deleted.
 */
export function* reclaim(context: KernelContext, records: number): Generator<undefined, number> {
  const { budget, garbage } = context;
  const left = garbage.begin(records, budget.writtenBytes);
  if (left === undefined) return 0;
  const task = { kind: "garbage", run: () => garbage.reclaim(left) };
  while (garbage.continues(left) && run(context, SUBJECTS.garbage, task)) yield;
  garbage.end(left);
  return records - left.records;
}
