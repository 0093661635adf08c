// Checks leases (locks, elections, semaphores): the number of holders never exceeds the permits, tokens only grow, released and
// expired tokens are refused, the queue keeps its order, and no lease ends early.
//
// An expired token never becomes valid again. Therefore a token was valid from when its owner received it to the start of its last
// accepted use. This needs no clock.
import type { Millis } from "@quorate/core";
import { LockModel, type LockOperation, printLock } from "./lock-model.ts";
import { type Interval, search } from "./search.ts";
import type { Verdict } from "./types.ts";

/**
 * One client's attempt to acquire a lease. Each attempt has its own `owner` name. `start`, `queued` and `learned` (when the
 * client received its token) are not times, but positions in the order of all events of the history.
 */
export interface Acquisition {
  readonly lease: string;
  readonly permits: number;
  readonly owner: string;
  readonly start: number;
  readonly startAt: Millis;
  readonly leaseMs: Millis;
  /** The position in the history at which the client learned that it is waiting in the lease's queue. */
  queued?: number;
  /**
   * The fencing token that the client received, or undefined if it received none. Even then, the cluster may have granted it the
   * lease.
   */
  token?: number;
  learned?: number;
  learnedAt?: Millis;
  /** Whether this request for a lease is known never to have been granted. */
  refused?: boolean;
  /**
   * Whether the client that requested the lease has since tried to leave the lease's queue or to release the lease. The attempt
   * may or may not have taken effect.
   */
  left?: boolean;
}

/**
 * An operation on a lease in a client history: a use or release with a fencing token, a refusal of that token, or an attempt to
 * acquire the lease that found it taken (`busy`).
 */
export interface LeaseUse extends Interval {
  readonly lease: string;
  readonly f: "use" | "release" | "refused" | "busy";
  readonly token: number;
  readonly endAt: Millis;
  /**
   * Whether a client that found the lease taken (`busy`) was put into the lease's queue. If so, it may get the lease later
   * without learning of it.
   */
  readonly queued?: boolean;
}

export interface LeaseHistory {
  readonly acquisitions: readonly Acquisition[];
  readonly uses: readonly LeaseUse[];
  /**
   * Whether no fault changed a clock in the run. Only then does the checker require that a lease lasts its full duration, as
   * measured by its holder.
   */
  readonly clocksRight: boolean;
  /** The maximum number of steps of the search for a valid order of the operations on one lease. */
  readonly budget: number;
}

export function checkLeases(history: LeaseHistory): Verdict<string> {
  const { acquisitions, budget, uses } = history;
  const undecided: string[] = [];
  for (const lease of new Set(acquisitions.map((acquisition) => acquisition.lease))) {
    const asked = acquisitions.filter((acquisition) => acquisition.lease === lease);
    const used = uses.filter((use) => use.lease === lease);
    const fault = checkLease(asked, used, history.clocksRight);
    if (fault !== undefined) return { kind: "violated", evidence: fault, report: `${lease}: ${fault}` };
    if (asked[0]?.permits !== 1) continue;
    const operations = lockOperations(asked, used);
    const result = search(operations, new LockModel(operations), budget);
    if (result.kind === "exhausted")
      undecided.push(`${lease}: ${operations.length} operations, gave up after ${result.steps} steps`);
    if (result.kind === "impossible") {
      const report = `${lease}: no order of these operations is possible for a lock: ${operations.map(printLock).join("; ")}`;
      return { kind: "violated", evidence: report, report };
    }
  }
  if (undecided.length > 0) return { kind: "unknown", report: undecided.join("\n") };
  return { kind: "holds", checked: acquisitions.length + uses.length };
}

type Granted = Acquisition & { readonly token: number; readonly learned: number };

function checkLease(
  asked: readonly Acquisition[],
  used: readonly LeaseUse[],
  clocksRight: boolean,
): string | undefined {
  const granted = asked.filter((one): one is Granted => one.token !== undefined && one.learned !== undefined);
  const byToken = new Map<number, Granted>();
  for (const one of granted) {
    const other = byToken.get(one.token);
    if (other !== undefined) return `${other.owner} and ${one.owner} both have token ${one.token}`;
    byToken.set(one.token, one);
  }
  return (
    outOfOrder(granted, clocksRight) ??
    tooMany(granted, used) ??
    misused(byToken, used) ??
    (clocksRight ? endedEarly(byToken, used) : undefined)
  );
}

/**
 * Returns a description of a violation if fencing tokens do not grow, or if a client overtook an earlier one in the queue.
 * Otherwise returns undefined. A client that waited longer than its lease lasts does not count as overtaken, because it may have
 * got the lease and lost it without learning of it.
 */
function outOfOrder(granted: readonly Granted[], clocksRight: boolean): string | undefined {
  for (const early of granted) {
    for (const late of granted) {
      if (early.token < late.token) continue;
      if (early.learned < late.start)
        return `${late.owner} asked after ${early.owner} had token ${early.token}, and got ${late.token}`;
      const { learnedAt = Number.POSITIVE_INFINITY, leaseMs, queued = Number.POSITIVE_INFINITY, startAt } = early;
      if (clocksRight && early.left !== true && queued < late.start && learnedAt - startAt < leaseMs)
        return `${late.owner} asked when ${early.owner} stood in line, and came before it`;
    }
  }
  return undefined;
}

function tooMany(granted: readonly Granted[], used: readonly LeaseUse[]): string | undefined {
  const spans = granted.map(({ learned, owner, permits, token }) => {
    const ok = used.filter((use) => use.token === token && (use.f === "use" || use.f === "release"));
    return { owner, permits, from: learned, to: ok.reduce((last, { start }) => Math.max(last, start), learned) };
  });
  for (const { from, permits } of spans) {
    const holders = spans.filter((span) => span.from <= from && from <= span.to);
    if (holders.length > permits)
      return `${holders.map(({ owner }) => owner).join(", ")} held it at once, and ${permits} may`;
  }
  return undefined;
}

function misused(byToken: ReadonlyMap<number, Granted>, used: readonly LeaseUse[]): string | undefined {
  for (const { end, f, start, token } of used) {
    if (f !== "use" && f !== "release") continue;
    const own = byToken.get(token);
    if (own === undefined) return `token ${token} was used and never given`;
    const released = used.find((use) => use.token === token && use.f === "release" && use.end < start);
    if (released !== undefined) return `${own.owner} used token ${token} (moment ${start}) after giving it up`;
    const refused = used.find((use) => use.token === token && use.f === "refused" && use.end < start);
    if (refused !== undefined) return `token ${token} was refused (moment ${refused.end}) and then good again (${end})`;
  }
  return undefined;
}

/**
 * Returns a description of a lease that expired too early, or undefined if there is none. With correct clocks, a lease lasts at
 * least `leaseMs` from the start of its acquisition.
 */
function endedEarly(byToken: ReadonlyMap<number, Granted>, used: readonly LeaseUse[]): string | undefined {
  for (const { endAt, f, start, token } of used) {
    const own = byToken.get(token);
    if (f !== "refused" || own === undefined || endAt >= own.startAt + own.leaseMs) continue;
    const givenUp = used.some((use) => use.token === token && use.f === "release" && use.start < start) || own.left;
    if (!givenUp) return `token ${token} was refused at ${endAt} ms, and lasts until ${own.startAt + own.leaseMs} ms`;
  }
  return undefined;
}

function lockOperations(
  asked: readonly Acquisition[],
  used: readonly LeaseUse[],
): readonly (LockOperation & Interval)[] {
  const grants = asked.flatMap(({ learned, refused, start, token }): (LockOperation & Interval)[] => {
    if (token !== undefined && learned !== undefined) return [{ f: "grant", token, start, end: learned }];
    // An owner without a reply may have held the lease for some time.
    return refused === true ? [] : [{ f: "grant", token: undefined, start, end: Number.POSITIVE_INFINITY }];
  });
  const rest = used.flatMap(({ end, f, queued, start, token }): (LockOperation & Interval)[] => {
    if (f !== "busy") return [{ f, token, start, end }];
    const turn = { f: "grant", token: undefined, start, end: Number.POSITIVE_INFINITY } as const;
    return queued === true ? [{ f, start, end }, turn] : [{ f, start, end }];
  });
  return [...grants, ...rest];
}
