// Runs due deadlines as units of work. Each timer queue is a source of work (turns.ts). Its tenant pays for its deadlines. A
// deadline that fails is suspended.
import { invariant, type Millis } from "@quorate/core";
import { type Deadline, deadlineOf, type TimerQueue, type TimerQueueName } from "../accounts/deadlines.ts";
import { SUBJECTS } from "../accounts/suspensions.ts";
import type { ByteString } from "../base/byte-string.ts";
import { NO_MEMBER } from "../cluster/rate-limits.ts";
import { EXPIRY } from "../keys/keyspace.ts";
import type { KernelContext, RegisteredDeadline } from "./kernel-context.ts";
import type { Progress, Turn } from "./module.ts";
import { pacedAt } from "./pace.ts";
import { billOneOf } from "./scheduled-work.ts";
import { measure, type Source } from "./turns.ts";

/**
 * How long a clock update waits for a commit that has steps left for it. Then it runs without any, only to advance its clock. Without this
 * wait, each tenant with a backlog would cost every commit a clock update.
 */
const CLOCK_PATIENCE_MS = 50;
/** The steps for each item of a turn. An item deletes records at a random place of the store, which its writes do not cover. */
const ITEM_STEPS = 20;

export function kindOf({ commands }: KernelContext, { kind }: TimerQueueName): RegisteredDeadline {
  const found = commands.deadlines.get(kind);
  invariant(
    found !== undefined,
    () => `the state has a deadline of the kind ${kind}; start the replica with its module`,
  );
  return found;
}

/** Whether skips have suspended the kind of a timer queue, or the user whose commands it runs. */
function isSuspended(context: KernelContext, timerQueue: TimerQueue): boolean {
  const { suspensions } = context;
  if (suspensions.hasKind(timerQueue.kind, timerQueue.tenant)) return true;
  return suspensions.hasUser(timerQueue.owner) && kindOf(context, timerQueue).runsCommands === true;
}

/**
 * Returns the log time from which the deadlines of a timer queue may run. Deadlines that run commands wait until the tenant's
 * step quota and the rate limits allow that. Other deadlines do not wait. The result is `Infinity` if the queue's tenant was
 * removed, if its module, kind or user is suspended, and for the expiry of keys in import mode.
 */
function readyAt(context: KernelContext, timerQueue: TimerQueue): Millis {
  const { rateLimits, suspensions, tenants } = context;
  const { module, payersOf, runsCommands } = kindOf(context, timerQueue);
  // The release of a removed tenant deletes its deadlines.
  if (!tenants.exists(timerQueue.tenant) || suspensions.has(SUBJECTS.module(module))) return Infinity;
  if (isSuspended(context, timerQueue)) return Infinity;
  if (context.meta.isImporting !== 0 && timerQueue.kind === EXPIRY && timerQueue.tenant === 0) return Infinity;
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
 *
 * A deadline of a suspended kind or user does not run, but still gets its commit. Otherwise log time would stand still in an idle
 * cluster, and the next command would find an expired key, lock or vote alive.
 */
export function nextDeadline(context: KernelContext): Millis {
  const { deadlines, meta } = context;
  let next = Infinity;
  for (const timerQueue of deadlines.timerQueues) {
    if (timerQueue.next >= next) continue;
    const at = isSuspended(context, timerQueue)
      ? timerQueue.nextAfter(meta.time)
      : pacedAt(meta, Math.max(timerQueue.next, readyAt(context, timerQueue)));
    next = Math.min(next, at);
  }
  return next;
}

/** Returns the timer queues that have due deadlines, in an order that differs between replicas. */
export function dueQueues({ deadlines, time }: KernelContext): TimerQueue[] {
  const queues: TimerQueue[] = [];
  for (const timerQueue of deadlines.timerQueues) if (timerQueue.next <= time) queues.push(timerQueue);
  return queues;
}

/**
 * Returns the sources that run the due deadlines of these timer queues. Expired keys and leases are invisible to commands even
 * before their deadlines have run; other work, such as timers, runs late.
 */
export function deadlineSources(context: KernelContext, timerQueues: readonly TimerQueue[]): DeadlineSource[] {
  if (timerQueues.length === 0) return [];
  const added = new Set<ByteString>();
  return timerQueues.flatMap((each) => (each.next <= context.time ? new DeadlineSource(context, each, added) : []));
}

class DeadlineSource implements Source {
  readonly name: ByteString;
  readonly since: Millis;
  isUrgent: boolean;
  readonly #context: KernelContext;
  readonly #timerQueue: TimerQueue;
  readonly #kind: RegisteredDeadline;
  /** The deadlines that these sources have added. They have to wait, so that a deadline that sets itself again does not loop. */
  readonly #added: Set<ByteString>;
  /** The keys of the next due deadlines, in reverse order. `#last` is the end of their page. */
  #keys: ByteString[] = [];
  #last: ByteString | undefined;

  constructor(context: KernelContext, timerQueue: TimerQueue, added: Set<ByteString>) {
    this.#context = context;
    this.#timerQueue = timerQueue;
    this.#kind = kindOf(context, timerQueue);
    this.#added = added;
    this.name = timerQueue.kind + timerQueue.prefix;
    this.since = timerQueue.next;
    this.isUrgent = this.#kind.isClockUpdate === true && context.time >= this.since + CLOCK_PATIENCE_MS;
  }

  hasWork(): boolean {
    const { deadlines, rateLimits, time } = this.#context;
    const at = readyAt(this.#context, this.#timerQueue);
    // A timer queue that waits only for the shared rate limit keeps its claim to the next turn.
    if (at === Infinity || (at > time && rateLimits.readyAt(NO_MEMBER) <= time)) return false;
    for (; ; this.#keys.pop()) {
      if (this.#keys.length === 0) {
        this.#keys = this.#timerQueue.due(time, this.#last).reverse();
        this.#last = this.#keys[0] ?? this.#last;
      }
      const key = this.#keys.at(-1);
      // Earlier work of this commit may have removed this deadline.
      if (key === undefined || (!this.#added.has(key) && deadlines.has(key))) return key !== undefined;
    }
  }

  run(stepsMax: number): boolean {
    const context = this.#context;
    if (readyAt(context, this.#timerQueue) > context.time) return false;
    const key = this.#keys.pop()!;
    this.isUrgent = false;
    context.deadlines.added = this.#added;
    const progress = runDeadline(context, key, this.#kind, stepsMax);
    context.deadlines.added = undefined;
    if (progress?.hasMore === true && this.#added.delete(key)) this.#keys.push(key);
    return true;
  }
}

function turnOf({ budget }: KernelContext, stepsMax: number): Turn {
  const measured = measure(budget);
  let items = 0;
  return {
    takeItem() {
      const isTaken = stepsMax > 0 && (items++ === 0 || measured() + budget.ownSteps < stepsMax);
      if (isTaken) budget.step(ITEM_STEPS);
      return isTaken;
    },
  };
}

function runDeadline(context: KernelContext, key: ByteString, kind: RegisteredDeadline, stepsMax: number): Progress {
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
    owner: kind.runsCommands === true ? deadline.owner : undefined,
    run() {
      deadlines.remove(deadline);
      const at = kind.payersOf === undefined ? 0 : billOneOf(context, kind.payersOf(context, deadline));
      if (at > context.time) deadlines.add({ ...deadline, at });
      else result.progress = kind.run(context, deadline, turnOf(context, stepsMax));
      if (result.progress?.hasMore === true) deadlines.add(deadline);
    },
  });
  if (outcome.kind === "done") return result.progress;
  deadlines.remove(deadline);
  suspensions.add({ subject: key, kind: kind.name, tenant, commit: context.index, error: outcome.reply });
  return undefined;
}
