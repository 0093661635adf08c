// Runs due deadlines as units of work. The tenant of a timer queue pays for them. A deadline that fails is suspended.
//
// Timer queues take turns: the queue that has used the fewest steps runs next. While deadlines are late, a record keeps those steps for the
// next commit. So a queue with cheap deadlines never waits behind a second large deadline of another queue.
//
// A tick is a deadline that advances a module's clock, such as that of etcd's leases. Ticks have a separate limit, because they could
// otherwise wait for seconds behind other queues, and the module would mistake that delay for an outage.
import { invariant, type Millis } from "@quorate/core";
import { type Deadline, deadlineOf, type TimerQueue, type TimerQueueName } from "../accounts/deadlines.ts";
import { SUBJECTS } from "../accounts/suspensions.ts";
import { type ByteString, compareByteStrings } from "../base/byte-string.ts";
import { sized, Unpacker, varint } from "../base/packing.ts";
import { NO_MEMBER } from "../cluster/rate-limits.ts";
import type { KernelContext, RegisteredDeadline } from "./kernel-context.ts";
import type { Progress } from "./module.ts";
import { pacedAt } from "./pace.ts";
import { billOneOf } from "./scheduled-work.ts";

export interface Pass {
  /**
   * The maximum number of due deadlines to process in one pass. It applies only to deadlines that run no commands, such as the
   * expiry of keys. One such deadline can process many items, such as the expired fields of a hash; the total number of items has
   * the same limit.
   */
  readonly count: number;
  /**
   * The steps that the due deadlines may use to update derived indexes. The limit applies to the deadlines that run no commands,
   * such as the expiry of keys.
   */
  readonly indexSteps: number;
  /**
   * The maximum number of due deadlines that run commands, such as timers, to process. All other deadlines have the limit
   * `count`, which the kernel lowers to slow down its background work. It does not lower this limit, because the commit budget
   * and the rate limits already limit the commands of these deadlines.
   */
  readonly timerCount: number;
  /** The maximum number of ticks (`isTick`) that run in addition to `count`. Further ticks wait like other deadlines. Default: 0. */
  readonly tickCount?: number;
  /** Is asked before each deadline, with its kind. If it returns false, that timer queue waits for a later pass. */
  readonly admits?: (kind: RegisteredDeadline) => boolean;
}

/**
 * The work that `runDueDeadlines` has done for deadlines that run no commands, such as expiries. `count` is the number of these
 * deadlines or, if that is higher, the number of items that they have processed, such as expired hash fields. `indexSteps` is the
 * number of steps that they have used to update derived indexes.
 */
export type Done = Pick<Pass, "count" | "indexSteps">;

const NOTHING: Done = { count: 0, indexSteps: 0 };
/**
 * How long a tick waits for a commit that has items left for it. Then it runs without any, only to advance its clock. Without this
 * wait, each tenant with a backlog would cost every commit a tick.
 */
const TICK_PATIENCE_MS = 50;

/**
 * The progress of one timer queue while a commit processes its due deadlines. A timer queue holds the deadlines that have the
 * same tenant, owner and kind.
 */
interface DueQueue {
  readonly timerQueue: TimerQueue;
  readonly kind: RegisteredDeadline;
  /**
   * The time at which the earliest deadline of this queue became due. It is read once, when the commit begins to process
   * deadlines. If two queues have used the same number of steps, the one with the earlier time runs first.
   */
  readonly since: Millis;
  steps: number;
  /** The keys of the queue's next due deadlines, in reverse order, so that `pop` returns the first one. */
  keys: ByteString[];
  last: ByteString | undefined;
}

export function kindOf({ commands }: KernelContext, { kind }: TimerQueueName): RegisteredDeadline {
  const found = commands.deadlines.get(kind);
  invariant(
    found !== undefined,
    () => `the state has a deadline of the kind ${kind}; start the replica with its module`,
  );
  return found;
}

/**
 * Returns the log time from which the deadlines of a timer queue may run. Deadlines that run commands wait until the tenant's
 * step quota and the rate limits allow that. Other deadlines do not wait. The result is `Infinity` if the queue's tenant was
 * removed or its module is suspended.
 */
function readyAt(context: KernelContext, timerQueue: TimerQueue): Millis {
  const { rateLimits, suspensions, tenants } = context;
  const { module, payersOf, runsCommands } = kindOf(context, timerQueue);
  // The release of a removed tenant deletes its deadlines.
  if (!tenants.exists(timerQueue.tenant) || suspensions.has(SUBJECTS.module(module))) return Infinity;
  if (runsCommands !== true) return 0;
  const tenant = tenants.at(timerQueue.tenant);
  return Math.max(
    payersOf === undefined ? rateLimits.readyAt(NO_MEMBER) : 0,
    tenant === undefined ? 0 : tenants.readyAt(tenant, false),
  );
}

/**
 * The log time at which a deadline next needs a commit; `Infinity` if there is none. Each timer queue is paced by itself, so that
 * an overdue queue, which waits for the end of a gap, does not hide a lock that ends within that gap.
 */
export function nextDeadline(context: KernelContext): Millis {
  let next = Infinity;
  for (const timerQueue of context.deadlines.timerQueues)
    if (timerQueue.next < next)
      next = Math.min(next, pacedAt(context.meta, Math.max(timerQueue.next, readyAt(context, timerQueue))));
  return next;
}

/**
 * Runs due deadlines, up to the limits in `pass`. The next commit continues with the rest. Expired keys and leases are invisible
 * to commands even before their deadlines have run; other work, such as timers, runs late.
 */
export function* runDueDeadlines(context: KernelContext, pass: Pass): Generator<undefined, Done> {
  const { budget, config, deadlines, derivedIndexes } = context;
  const queues = dueQueues(context);
  if (queues.length === 0) return NOTHING;
  const steps = readTurns(context);
  for (const queue of queues) queue.steps = steps.get(queue.timerQueue.prefix) ?? 0;
  queues.sort(nextLast);
  const late: DueQueue[] = [];
  // The commit keeps the records of its deadlines in memory.
  let [timerCount, bytes, indexWork] = [0, 0, 0];
  const ticks = { count: 0, items: 0 };
  const others = { count: 0, items: 0 };
  const added = new Set<ByteString>();
  for (let queue = queues.pop(); queue !== undefined; queue = queues.pop()) {
    const isTick = queue.kind.isTick === true && queue.last === undefined && ticks.count < (pass.tickCount ?? 0);
    const used = isTick ? ticks : others;
    const key = nextKey(context, queue, added);
    if (key === undefined) continue;
    const isTimer = queue.kind.runsCommands === true;
    // After a large deadline has used the items, each of the others gets one, up to the same number again.
    const itemsMax = used.items < 2 * pass.count ? Math.max(1, pass.count - used.items) : 0;
    let isAtLimit: boolean;
    if (isTimer) isAtLimit = timerCount >= pass.timerCount || budget.isSpent;
    else if (isTick) isAtLimit = itemsMax === 0 && context.time < queue.since + TICK_PATIENCE_MS;
    else isAtLimit = others.count >= pass.count || indexWork >= pass.indexSteps;
    if (isAtLimit || bytes >= config.writtenBytesPerCommit || pass.admits?.(queue.kind) === false) late.push(queue);
    else if (readyAt(context, queue.timerQueue) > context.time) {
      // A timer queue that waits only for the shared rate limit keeps its claim to the next turn.
      if (context.rateLimits.readyAt(NO_MEMBER) > context.time) late.push(queue);
    } else {
      const [{ recordBytes, stepsUsed }, indexSteps] = [budget, derivedIndexes.steps];
      deadlines.added = added;
      const progress = runDeadline(context, key, queue.kind, itemsMax);
      deadlines.added = undefined;
      if (progress?.hasMore === true && added.delete(key)) queue.keys.push(key);
      if (isTimer) timerCount++;
      else used.count++;
      used.items += progress?.items ?? 0;
      bytes += budget.recordBytes - recordBytes;
      if (!isTimer) indexWork += derivedIndexes.steps - indexSteps;
      steps.set(queue.timerQueue.prefix, (queue.steps += 1 + budget.stepsUsed - stepsUsed));
      // A tick that could process no items counts as late, so that it gets its turn before the ticks that have done work.
      if (isTick && itemsMax === 0) late.push(queue);
      else queues.splice(placeOf(queues, queue), 0, queue);
      yield;
    }
  }
  writeTurns(context, steps, late);
  return { count: Math.max(ticks.count + others.count, ticks.items + others.items), indexSteps: indexWork };
}

function dueQueues(context: KernelContext): DueQueue[] {
  const queues: DueQueue[] = [];
  for (const timerQueue of context.deadlines.timerQueues)
    if (timerQueue.next <= context.time)
      queues.push({
        timerQueue,
        kind: kindOf(context, timerQueue),
        since: timerQueue.next,
        steps: 0,
        keys: [],
        last: undefined,
      });
  return queues;
}

const nextLast = (one: DueQueue, other: DueQueue): number =>
  other.steps - one.steps ||
  other.since - one.since ||
  compareByteStrings(other.kind.name, one.kind.name) ||
  compareByteStrings(other.timerQueue.prefix, one.timerQueue.prefix);

function placeOf(queues: readonly DueQueue[], queue: DueQueue): number {
  let [low, high] = [0, queues.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (nextLast(queues[middle]!, queue) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

function nextKey(
  { deadlines, time }: KernelContext,
  queue: DueQueue,
  added: ReadonlySet<ByteString>,
): ByteString | undefined {
  for (;;) {
    if (queue.keys.length === 0) queue.keys = queue.timerQueue.due(time, queue.last).reverse();
    const key = (queue.last = queue.keys.pop());
    // An earlier deadline of this commit may have removed this one.
    if (key === undefined || (!added.has(key) && deadlines.has(key))) return key;
  }
}

function runDeadline(context: KernelContext, key: ByteString, kind: RegisteredDeadline, itemsMax: number): Progress {
  const { deadlines, suspensions } = context;
  const deadline: Deadline = deadlineOf(key);
  const { tenant } = deadline;
  const result: { progress?: Progress } = {};
  const outcome = context.runTask({
    kind: kind.name,
    via: kind.isBuiltIn ? "cluster" : "module",
    database: tenant,
    tenant,
    payer: kind.runsCommands === true ? NO_MEMBER : undefined,
    run() {
      deadlines.remove(deadline);
      const at = kind.payersOf === undefined ? 0 : billOneOf(context, kind.payersOf(context, deadline));
      if (at > context.time) deadlines.add({ ...deadline, at });
      else result.progress = kind.run(context, deadline, itemsMax);
      if (result.progress?.hasMore === true) deadlines.add(deadline);
    },
  });
  if (outcome.kind === "done") return result.progress;
  deadlines.remove(deadline);
  suspensions.add({ subject: key, kind: kind.name, tenant, commit: context.index, error: outcome.reply });
  return undefined;
}

/**
 * Returns the steps that each timer queue has used in earlier commits, by the queue's key prefix. The queue with the fewest steps
 * runs next, so that queues take turns across commits. The numbers are only relative to each other: before `writeTurns` stores
 * them, it subtracts the lowest number among the queues that still have due timers.
 */
function readTurns({ deadlines }: KernelContext): Map<ByteString, number> {
  const steps = new Map<ByteString, number>();
  for (const from = new Unpacker(deadlines.turns); !from.done; ) steps.set(from.sized(), from.varint());
  return steps;
}

function writeTurns(
  { deadlines }: KernelContext,
  steps: ReadonlyMap<ByteString, number>,
  late: readonly DueQueue[],
): void {
  const least = late.reduce((min, queue) => Math.min(min, queue.steps), Infinity);
  let record = "";
  // A late queue that has had a turn stays one step ahead of a queue that becomes due later.
  for (const [prefix, used] of steps)
    if (used >= least) record += sized(prefix) + varint(Math.max(1, Math.ceil(used - least)));
  deadlines.turns = record;
}
