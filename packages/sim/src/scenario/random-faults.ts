// Random schedules of faults. Each fault with a duration has its own end, so that faults can overlap.
import type { AuthorIndex, Millis } from "@quorate/core";
import type { TraceEvent } from "@quorate/engine";
import type { Fault, FaultVerb, TimedFault } from "../fault/fault.ts";
import type { Rng } from "../rng.ts";

/**
 * The kinds of fault that a random schedule can begin. Verbs that only end a fault, such as `heal`, are excluded. `outlast` and
 * `reboot` are excluded because other functions schedule them. `truncate`, which cuts off the synced end of a block log, is
 * excluded because a member can notice that loss only while other members that have its last blocks are up.
 */
type Strike = Exclude<
  FaultVerb,
  "heal" | "release" | "restart" | "resume" | "truncate" | "outlast" | "reboot" | "change" | "window" | "cut"
>;

export const STRIKES: readonly Strike[] = [
  "partition",
  "hold",
  "lose",
  "crash",
  "crash-at",
  "blackout",
  "pause",
  "wipe",
  "corrupt",
  "fill",
  "skew",
  "jump",
  "slow",
  "aim",
];

/**
 * The trace events at which a random schedule can trigger a fault. Each marks a change of phase in a recovery, in a state
 * transfer or in the life of a proposal.
 */
const TARGETS: readonly TraceEvent[] = [
  "recovery-started",
  "recovery-resumed",
  "recovery-rejoining",
  "recovery-ended",
  "snapshot-requested",
  "snapshot-served",
  "snapshot-chosen",
  "snapshot-restored",
  "proposal-refused",
  "proposal-withdrawn",
];

/** A list of faults, each paired with its delay from a common start time. */
type Strikes = readonly (readonly [Millis, Fault])[];

export interface FaultPlan {
  readonly members: number;
  readonly count: number;
  /** The length of the period in which all faults start. */
  readonly withinMs: Millis;
  /** Longest duration of a fault. */
  readonly lastsMs: Millis;
}

export function randomFaults({ members, count, withinMs, lastsMs }: FaultPlan, rng: Rng): readonly TimedFault[] {
  const schedule: TimedFault[] = [];
  for (let made = 0; made < count; made++) {
    const at = rng.next() * withinMs;
    const lasts = 20 + rng.next() * lastsMs;
    for (const [delay, fault] of strike(rng.pick(STRIKES), { member: rng.integer(members), members }, lasts, rng)) {
      schedule.push({ at: Math.round(at + delay), fault });
    }
  }
  return inOrder(schedule);
}

/**
 * Returns a schedule of faults that isolates one member after another, for about `withinMs` in total. `durations` has several
 * lists of possible durations, which the isolations use in turn. Each isolation lasts about as long as a random entry of its
 * list.
 */
export function movingPartition(
  { members, withinMs }: Pick<FaultPlan, "members" | "withinMs">,
  durations: readonly (readonly Millis[])[],
  rng: Rng,
): readonly TimedFault[] {
  const schedule: TimedFault[] = [];
  const all = Array.from({ length: members }, (_, member) => member);
  let at = Math.round((rng.next() * withinMs) / 10);
  for (let away = rng.integer(members); at < withinMs; away = (away + 1 + rng.integer(members - 1)) % members) {
    const choices = durations[(schedule.length / 2) % durations.length]!;
    const end = Math.min(Math.ceil(withinMs), at + Math.round(rng.pick(choices) * (0.75 + rng.next() / 2)));
    const [start, stop]: readonly [Fault, Fault] = rng.chance(0.75)
      ? [{ verb: "partition", groups: [[away], all.filter((member) => member !== away)] }, { verb: "heal" }]
      : [
          { verb: "hold", from: [away] },
          { verb: "release", from: [away] },
        ];
    schedule.push({ at, fault: start }, { at: end, fault: stop });
    at = end;
  }
  return schedule;
}

/**
 * Returns a schedule in which one member loses its disk two or three times, and restarts during its recoveries. Another member
 * may be down meanwhile, so that the recovery takes longer.
 */
export function repeatedLosses(
  { lastsMs, members, withinMs }: Omit<FaultPlan, "count">,
  rng: Rng,
): readonly TimedFault[] {
  const member = rng.integer(members);
  const other = (member + 1 + rng.integer(members - 1)) % members;
  const losses = 2 + rng.integer(2);
  return Array.from({ length: losses }, (_, nth): TimedFault[] => {
    const at = Math.round(((nth + rng.next() / 2) * withinMs) / losses);
    const later = () => at + Math.round((rng.next() * withinMs) / losses / 2);
    const restarts = Array.from({ length: rng.integer(4) }, later).flatMap((time): TimedFault[] =>
      rng.chance(0.5)
        ? [{ at: time, fault: { verb: "reboot", member } }]
        : [
            { at: time, fault: { verb: "crash", member, power: false } },
            { at: time + 1, fault: { verb: "restart", member } },
          ],
    );
    const absence: TimedFault[] = [
      {
        at: rng.chance(0.5) ? at : Math.round(at - (rng.next() * at) / 2),
        fault: { verb: "crash", member: other, power: false },
      },
      { at: Math.round(Math.min(withinMs, later() + rng.next() * lastsMs)), fault: { verb: "restart", member: other } },
    ];
    const loss: TimedFault = { at, fault: { verb: "wipe", member, restartMs: 1 + rng.integer(20) } };
    const reboot: Strikes = [[rng.next() * rng.pick([0, 1, 10]), { verb: "reboot", member: 0 }]];
    const aim = { ...aimAt("recovery-rejoining", reboot), at };
    return [loss, ...(rng.chance(0.5) ? [aim] : []), ...restarts, ...(rng.chance(0.5) ? absence : [])];
  }).flat();
}

/**
 * Returns a schedule of faults that provokes races around the withdrawal of a proposal, in Byzantine mode. It repeatedly holds
 * back the frames of a random member in `delayed`, so that its proposal gets no signatures. It releases them at about the moment
 * at which that member gives up and withdraws the proposal.
 */
export function nearWithdrawals(
  { members, withinMs }: Pick<FaultPlan, "members" | "withinMs">,
  {
    delayed,
    gcDepth,
    roundMs,
  }: { readonly delayed: readonly AuthorIndex[]; readonly gcDepth: number; readonly roundMs: Millis },
  rng: Rng,
): readonly TimedFault[] {
  const crash = strike("crash", { member: 0, members }, roundMs, rng);
  const schedule = rng.chance(0.25) ? [aimAt("proposal-withdrawn", crash)] : [];
  for (let at = 0; at < withinMs; at += gcDepth * roundMs) {
    const moment = { rounds: gcDepth / 2 - 1, afterMs: (0.6 + 0.7 * rng.next()) * roundMs };
    schedule.push({ at: Math.round(at), fault: { verb: "outlast", member: rng.pick(delayed), ...moment } });
  }
  return schedule;
}

/** A fault that delays all frames of the first member to choose a snapshot, until that member has given up on its sources. */
export const STALLED_SNAPSHOT: TimedFault = aimAt("snapshot-chosen", [
  [0, { verb: "hold", from: [0] }],
  [5_500, { verb: "release", from: [0] }],
]);

function aimAt(event: TraceEvent, strikes: Strikes): TimedFault {
  return { at: 0, fault: { verb: "aim", event, times: 1, faults: strikes.map(([at, fault]) => ({ at, fault })) } };
}

/**
 * Returns `count` random faults that are triggered by trace events instead of by time. Each waits for its event from the start of
 * the run.
 */
export function randomAims({ count, lastsMs, members }: Omit<FaultPlan, "withinMs">, rng: Rng): readonly TimedFault[] {
  return Array.from({ length: count }, () => ({ at: 0, fault: randomAim(members, 20 + rng.next() * lastsMs, rng) }));
}

/**
 * Returns an `aim` fault that triggers a random fault directly after a random trace event, usually on the replica that reached
 * the event.
 */
function randomAim(members: number, lasts: Millis, rng: Rng): Fault {
  const verb = rng.pick(["crash", "crash", "crash-at", "crash-at", "wipe", "partition", "hold", "pause"] as const);
  const member = rng.chance(0.75) ? 0 : rng.integer(members);
  const delay = rng.pick([0, 0, 1, 10, 100]) * rng.next();
  const faults = strike(verb, { member, members }, lasts * rng.pick([0.05, 1]), rng).map(([at, fault]) => ({
    at: delay + at,
    fault,
  }));
  return { verb: "aim", event: rng.pick(TARGETS), times: 1 + rng.integer(3), faults };
}

/** Sorts faults by time. */
export function inOrder(schedule: readonly TimedFault[]): readonly TimedFault[] {
  return schedule.toSorted((left, right) => left.at - right.at);
}

/** Returns a fault in which a random one of `members` loses its disk at a random time. */
export function randomLoss(
  members: readonly AuthorIndex[],
  { lastsMs, withinMs }: Pick<FaultPlan, "lastsMs" | "withinMs">,
  rng: Rng,
): TimedFault {
  const at = Math.round(rng.next() * withinMs);
  const restartMs = Math.round(20 + rng.next() * lastsMs);
  return { at, fault: { verb: "wipe", member: rng.pick(members), restartMs } };
}

/**
 * Returns a random fault of the kind `verb`. If the fault does not end by itself, the result also has a second fault that ends
 * it, such as `heal` for `partition`. Each fault is paired with its delay from a common start time.
 */
function strike(
  verb: Strike,
  { member, members }: { readonly member: AuthorIndex; readonly members: number },
  lasts: Millis,
  rng: Rng,
): Strikes {
  const restartMs = Math.ceil(lasts);
  switch (verb) {
    case "aim":
      return [[0, randomAim(members, lasts, rng)]];
    case "partition":
      return [
        [0, { verb, groups: randomGroups(members, rng) }],
        [lasts, { verb: "heal" }],
      ];
    case "hold": {
      const from = someMembers(members, rng);
      return [
        [0, { verb, from }],
        [lasts, { verb: "release", from }],
      ];
    }
    case "lose":
      return [[0, { verb, share: 0.1 * rng.next() * rng.next(), forMs: lasts }]];
    case "crash":
      return [
        [0, { verb, member, power: rng.chance(0.5) }],
        [lasts, { verb: "restart", member }],
      ];
    case "crash-at":
      // Several crashes, so that the process can crash again during its recovery.
      return Array.from({ length: 1 + rng.integer(3) }, (_, nth): [Millis, Fault] => [
        nth * lasts * 0.5,
        { verb, member, action: 1 + rng.integer(60), restartMs: 1 + rng.integer(restartMs) },
      ]);
    case "blackout":
    case "wipe":
    case "corrupt":
    case "fill":
      return [[0, verb === "blackout" ? { verb, restartMs } : { verb, member, restartMs }]];
    case "pause":
      return [
        [0, { verb, member }],
        [lasts, { verb: "resume", member }],
      ];
    case "skew":
      return [[0, { verb, member, rate: 0.5 + rng.next() * 1.5 }]];
    case "jump":
      return [[0, { verb, member, by: Math.round((rng.next() - 0.5) * 4_000) }]];
    case "slow": {
      const factor = 1 + rng.integer(20);
      const iterationMs = rng.integer(10);
      const syncMs = rng.integer(30);
      return [[0, { verb, member, factor, iterationMs, syncMs, forMs: lasts }]];
    }
  }
}

function randomGroups(members: number, rng: Rng): AuthorIndex[][] {
  const order = rng.shuffle(Array.from({ length: members }, (_, member) => member));
  const groups: AuthorIndex[][] = Array.from({ length: 2 + rng.integer(2) }, () => []);
  for (const member of order) rng.pick(groups).push(member);
  const filled = groups.filter((group) => group.length > 0);
  // A single group is not a partition.
  return filled.length > 1 ? filled : [order.slice(0, 1), order.slice(1)];
}

function someMembers(members: number, rng: Rng): AuthorIndex[] {
  const count = 1 + rng.integer(Math.max(1, members - 1));
  return rng
    .shuffle(Array.from({ length: members }, (_, member) => member))
    .slice(0, count)
    .sort((left, right) => left - right);
}
