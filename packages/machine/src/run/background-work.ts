// The sources of background work other than deadlines, and the work at the end of a commit. Each step is a unit of work. Work that
// fails would fail in each later commit, so it is suspended.

import { SUBJECTS } from "../accounts/suspensions.ts";
import { type ByteString, compareByteStrings } from "../base/byte-string.ts";
import { tenantOf } from "../base/database-names.ts";
import { errors } from "../base/errors.ts";
import type { ChangeRecord } from "../keys/change-record.ts";
import { dataBytes } from "../keys/databases.ts";
import { isCapture, isDue } from "../keys/derived-indexes.ts";
import { applyReads, Eviction, fittingBytes } from "../keys/eviction.ts";
import { deadlineSources, dueQueues, kindOf } from "./due-deadlines.ts";
import type { BuiltInModule, KernelContext } from "./kernel-context.ts";
import { runTurn } from "./scheduled-work.ts";
import { CAPTURE } from "./stages/tenant.ts";
import { moduleOfDerivedIndex } from "./table.ts";
import type { Task } from "./task.ts";
import type { Source } from "./turns.ts";
import { refusal } from "./work.ts";

type Steps = Generator<undefined, void>;

/**
 * The fixed steps for each call that continues the scheduled background work of a derived index. They pay for clearing the
 * scheduled time and for calling the index's module.
 */
const TURN_STEPS = 100;
/** The steps of the first turn in which eviction removes expired fields. */
const FIRST_EXPIRY_STEPS = 1600;
const NONE: readonly Source[] = [];
const CHANGE_RECORDS_PER_STEP = 1024;
/** The most memory that the delivery of several change records to a module may need. A larger record is delivered alone. */
const DELIVERY_BYTES_MAX = 16 * 1024 * 1024;
/** The memory that a feed allocates to store one byte of a change record, and in addition for each word. */
const DELIVERY_BYTES_PER_BYTE = 4;
const DELIVERY_BYTES_PER_WORD = 300;
/**
 * The name under which reports and the list of suspended (failed) work show one kind of background work: passing the key changes
 * of a commit to the module that records them, for example in a feed.
 */
const CHANGE_RECORDS = "change-records";
const DERIVED_INDEX = "derived-index";

/**
 * Returns the kinds of work that can be suspended as a whole. Eviction, garbage and hooks need no such suspension, because their
 * first failure suspends all their work.
 */
export const suspendableKinds = ({ commands }: KernelContext): readonly string[] => [
  ...commands.deadlines.keys(),
  DERIVED_INDEX,
  CAPTURE,
  CHANGE_RECORDS,
];

/**
 * Runs a piece of background work. If it fails, it is suspended: it does not run again until an administrator retries it.
 * `subject` identifies the work for that purpose. Returns false if the work is suspended, now or since an earlier commit.
 */
function run(context: KernelContext, subject: ByteString, task: Task): boolean {
  const { suspensions } = context;
  if (suspensions.has(subject)) return false;
  const { database = 0, kind } = task;
  const tenant = tenantOf(database);
  // An index or a feed whose kind of work is suspended gets its own suspension, because its retry must make up for that work.
  const outcome = suspensions.hasKind(kind, tenant) ? refusal(errors.skipped.reply()) : context.runTask(task);
  if (outcome.kind === "done") return true;
  suspensions.add({ subject, kind, tenant, commit: context.index, error: outcome.reply });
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

/** Runs the hook `begin`. A suspension from a backup ends first, because the module must learn that the cluster is new. */
export function beginModule(context: KernelContext, module: BuiltInModule): void {
  context.suspensions.remove(SUBJECTS.module(module.name));
  runHook(context, module, "begin");
}

/** Returns a source for each derived index whose scheduled work is due. */
export function indexSources(context: KernelContext): readonly Source[] {
  const { budget, commands, databases, derivedIndexes, time } = context;
  if (derivedIndexes.dueAt > time) return NONE;
  return databases
    .derivedIndexesWhere((each) => isDue(each, time))
    .map(({ database, dueAt, id, type }) => ({
      name: SUBJECTS.derivedIndex(id),
      since: dueAt,
      hasWork: () =>
        context.tenants.exists(database) &&
        databases.visit(database, () => derivedIndexes.all.some((each) => each.id === id && isDue(each, time))),
      run(stepsMax) {
        const taken = databases.visit(database, () => derivedIndexes.takeDue(id))!;
        const module = moduleOfDerivedIndex(commands, taken);
        run(context, SUBJECTS.derivedIndex(id), {
          kind: type === "all" ? CAPTURE : DERIVED_INDEX,
          database,
          tenant: tenantOf(database),
          run() {
            budget.step(TURN_STEPS);
            const work = (isCapture(taken) ? module.captures! : module).nextWork?.(context, taken);
            if (work !== undefined) runTurn(context, taken, work, Math.min(stepsMax, derivedIndexes.stepsPerTurn));
          },
        });
        return true;
      },
    }));
}

export function garbageSources(context: KernelContext): readonly Source[] {
  const { garbage, suspensions, time } = context;
  if (garbage.empty) return NONE;
  const source: Source = {
    name: SUBJECTS.garbage,
    since: time,
    hasWork: () => garbage.isDue && !suspensions.has(SUBJECTS.garbage),
    run(stepsMax) {
      run(context, SUBJECTS.garbage, { kind: "garbage", run: () => garbage.reclaim(stepsMax) });
      return true;
    },
  };
  return [source];
}

/**
 * Passes the key changes that feeds have recorded in this commit to their modules. The changes of a feed that was dropped, or is
 * suspended after a failure, are lost.
 *
 * The changes are final, so no legal input may make a delivery exceed a limit. Each delivery therefore gets the memory for its
 * records on top of the usual limit. That limit remains for the old entries that the feed reads, which are a few MiB and a few
 * elements of the largest size.
 */
export function* deliverChangeRecords(context: KernelContext): Steps {
  const { budget, commands } = context;
  const changeRecordsById = context.derivedIndexes.takeChangeRecords();
  for (const { database, id } of context.databases.derivedIndexesWhere((each) => changeRecordsById.has(each.id))) {
    const changeRecords = changeRecordsById.get(id)!;
    for (let from = 0; from < changeRecords.length;) {
      const { bytes, to } = nextDelivery(changeRecords, from);
      const delivered = changeRecords.slice(from, to);
      const deliver = (): void => {
        const capture = context.derivedIndexes.all.find((each) => each.id === id)!;
        moduleOfDerivedIndex(commands, capture).captures!.onChangeRecords(
          context,
          capture,
          delivered,
          changeRecords[to],
        );
        // New records would wait in memory for the next commit, so a replica that restarts would lose them.
        if (context.derivedIndexes.changeRecordCount > 0) throw errors.capturedOutput();
      };
      // The commands that emitted the change records have paid for them.
      budget.withAllocation(bytes, () =>
        run(context, SUBJECTS.derivedIndex(id), { kind: CHANGE_RECORDS, database, run: deliver }),
      );
      from = to;
      yield;
    }
  }
}

/** Returns the end of the change records that a module gets together with the one at `from`, and the memory that they need. */
function nextDelivery(changeRecords: readonly ChangeRecord[], from: number): { to: number; bytes: number } {
  const end = Math.min(changeRecords.length, from + CHANGE_RECORDS_PER_STEP);
  let to = from;
  let bytes = 0;
  for (; to < end; to++) {
    const { total, wordCount } = changeRecords[to]!;
    const size = total - (to === 0 ? 0 : changeRecords[to - 1]!.total);
    const needed = DELIVERY_BYTES_PER_BYTE * size + DELIVERY_BYTES_PER_WORD * wordCount;
    if (to > from && bytes + needed > DELIVERY_BYTES_MAX) break;
    bytes += needed;
  }
  return { to, bytes };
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
 * Removes data while they exceed `maxmemory`. Expired keys, fields and locks count as data until their deadlines have run, and
 * those may be far behind. So they go first: no live key is evicted while such a deadline is due.
 */
export class EvictionSource {
  readonly #context: KernelContext;
  readonly #eviction: Eviction;
  /** The size of the data before the commit, minus the part that was removed since because it exceeded the limit. */
  #oldBytes: number;

  constructor(context: KernelContext, seed: string) {
    this.#context = context;
    this.#eviction = new Eviction(context, seed);
    this.#oldBytes = context.meta.dataBytesMax > 0 ? dataBytes(context.meta) : Infinity;
  }

  /** The source that removes data that exceeded the limit before the commit added any, for example because the limit was lowered. */
  get forOldData(): readonly Source[] {
    const { meta } = this.#context;
    if (meta.dataBytesMax === 0) return NONE;
    const excess = (): number => Math.min(this.#oldBytes, dataBytes(meta)) - fittingBytes(meta);
    if (excess() <= 0) return NONE;
    return [this.#source(excess, (bytes) => (this.#oldBytes -= bytes))];
  }

  /** The source that makes room for the data that the commit has added. */
  get forAddedData(): Source {
    const { meta } = this.#context;
    return this.#source(() => dataBytes(meta) - Math.max(this.#oldBytes, fittingBytes(meta)));
  }

  /** Decides whether the following commands may add data. */
  end(): void {
    const { meta } = this.#context;
    const isOver = dataBytes(meta) > fittingBytes(meta);
    if (!isOver) meta.evictionFailures = 0;
    meta.isFull = isOver && (this.#isSuspended || this.#eviction.hasGivenUp) ? 1 : 0;
  }

  get #isSuspended(): boolean {
    return this.#context.suspensions.has(SUBJECTS.eviction);
  }

  #source(excess: () => number, onRemoved?: (bytes: number) => void): Source {
    const context = this.#context;
    const { meta } = context;
    let expiries = [] as Source[];
    let expirySteps = FIRST_EXPIRY_STEPS / 2;
    let mayHaveExpiries = true;
    const nextExpiry = (): Source | undefined => {
      while (expiries.length > 0 && !expiries.at(-1)!.hasWork()) expiries.pop();
      if (expiries.length > 0 || !mayHaveExpiries) return expiries.at(-1);
      // A hash with further expired fields has set its deadline again. The sizes of fields are unknown, so the turns double.
      const queues = dueQueues(context).filter((queue) => kindOf(context, queue).freesData === true);
      expiries = deadlineSources(context, queues).filter((source) => source.hasWork());
      expiries.sort((one, other) => compareByteStrings(other.name, one.name));
      mayHaveExpiries = expiries.length > 0;
      expirySteps *= 2;
      return expiries.at(-1);
    };
    return {
      name: SUBJECTS.eviction,
      since: context.time,
      hasWork: () => excess() > 0 && (nextExpiry() !== undefined || (this.#eviction.mayTry && !this.#isSuspended)),
      run: (stepsMax) => {
        const bytes = dataBytes(meta);
        const expiry = expiries.at(-1);
        const evict = (): void => this.#eviction.removeSome(bytes - excess(), stepsMax);
        if (expiry !== undefined) expiry.run(Math.min(stepsMax, expirySteps));
        else run(context, SUBJECTS.eviction, { kind: "eviction", run: evict });
        onRemoved?.(bytes - dataBytes(meta));
        return true;
      },
    };
  }
}
