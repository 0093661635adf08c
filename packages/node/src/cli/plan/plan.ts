// Computes everything that follows from the stakes and fault bounds of a committee. `quorate plan --json` prints the result.
import {
  activeStakeMin,
  authorName,
  availability,
  type Committee,
  chooseWindow,
  countMinimalQuorums,
  createCommittee,
  defaultCrash,
  delaysBetween,
  type ExpectedLatency,
  expectedLatency,
  honestStake,
  type MemberCount,
  minimalQuorums,
  type RegionName,
  type Thresholds,
  tolerance,
} from "@quorate/core";

/** The committee that `quorate plan` evaluates. Each list has one entry for each member. */
export interface PlanRequest {
  readonly stakes: readonly number[];
  readonly crash: number;
  readonly byzantine: number;
  readonly regions: readonly RegionName[] | undefined;
  readonly reliabilities: readonly number[] | undefined;
}

export interface PlannedMember {
  readonly name: string;
  readonly stake: number;
  readonly region?: RegionName;
  readonly reliability?: number;
  readonly latency: {
    /** The latencies as a number of one-way message delays, assuming equal distances between all members. */
    readonly delays: ExpectedLatency;
    /** The latencies in milliseconds, with the plan's window. Missing unless the members' regions are known. */
    readonly ms?: ExpectedLatency;
    /** The same with one open round. Missing unless the plan has a window. */
    readonly msWithoutWindow?: ExpectedLatency;
  };
}

/**
 * The amounts of stake that the protocol needs for its decisions, such as to commit a block or to answer a read. The fields are
 * in the order in which they apply to a command.
 */
export interface PlannedThresholds {
  readonly quorum: number;
  readonly readQuorum: number;
  readonly skip: number;
  readonly link: number;
  readonly active: number;
  readonly client: number;
}

export interface Plan {
  readonly total: number;
  readonly fault: { readonly crash: number; readonly byzantine: number };
  /** The number of open rounds that `quorate init` chooses for these regions; 1 without regions. */
  readonly window: number;
  readonly thresholds: PlannedThresholds;
  readonly reasons: Readonly<Record<keyof PlannedThresholds, string>>;
  readonly tolerance: {
    readonly stopped: MemberCount;
    readonly byzantine: MemberCount;
    readonly stoppedWithByzantine: MemberCount;
    readonly critical: readonly string[];
    /** The members that no quorum needs, or `null` if the stakes have too many different sums to compute this. */
    readonly powerless: readonly string[] | null;
  };
  readonly quorums: {
    /** The number of minimal quorums, or `null` if the stakes have too many different sums to count them. */
    readonly count: number | null;
    /** The minimal quorums as lists of names, or `null` if there are more than `QUORUMS_LIST_MAX`. */
    readonly minimal: readonly (readonly string[])[] | null;
  };
  /**
   * The share of the time in which a quorum is up. It is `null` if the reliabilities of the members were not given, or if the
   * stakes have too many different sums to compute it.
   */
  readonly availability: number | null;
  readonly members: readonly PlannedMember[];
  readonly notes: readonly string[];
}

export const QUORUMS_LIST_MAX = 128;

/**
 * Computes the thresholds, fault tolerance, availability and latency of a committee. Throws a `ConfigurationError` if no such
 * committee can exist.
 */
export function makePlan({ stakes, crash, byzantine, regions, reliabilities }: PlanRequest): Plan {
  const committee = createCommittee({
    members: stakes.map((stake, index) => ({ name: authorName(index), stake, publicKey: new Uint8Array() })),
    fault: { crash, byzantine },
  });
  const { thresholds, members } = committee;
  const nameOf = (member: number) => members[member]!.name;
  const tolerated = tolerance(stakes, thresholds);
  const minimal = minimalQuorums(stakes, { needed: thresholds.quorum, listMax: QUORUMS_LIST_MAX });
  const window = regions === undefined ? 1 : chooseWindow(committee, delaysBetween(regions));
  const plan = {
    total: thresholds.total,
    fault: committee.fault,
    window,
    thresholds: planThresholds(thresholds),
    reasons: REASONS,
    tolerance: {
      ...tolerated,
      critical: tolerated.critical.map(nameOf),
      powerless: tolerated.powerless?.map(nameOf) ?? null,
    },
    quorums: {
      count: countMinimalQuorums(stakes, thresholds.quorum) ?? null,
      minimal: minimal?.map((quorum) => quorum.map(nameOf)) ?? null,
    },
    availability: planAvailability(committee, reliabilities),
    members: planMembers(committee, window, { regions, reliabilities }),
  };
  return { ...plan, notes: notesOn(plan).map(({ text }) => text) };
}

function planThresholds(thresholds: Thresholds): PlannedThresholds {
  const { link, readQuorum, quorum, skip } = thresholds;
  return { quorum, readQuorum, skip, link, active: activeStakeMin(thresholds), client: honestStake(thresholds) };
}

// Letters as in docs/protocol.md: n total stake, c crash bound, f Byzantine bound.
const REASONS: Plan["reasons"] = {
  quorum: "n − f − c: parents of a block, and votes that commit it",
  readQuorum: "2f + c + 1: replies to a linearizable read, and to a member that lost its disk",
  skip: "2(f + c) + 1 blames skip a slot: fewer than a link of votes can exist then",
  link: "n − 2(f + c) votes seen by a later anchor commit: it sees that many of every committed block",
  active: "at least this many keep their slots, even if they are slow",
  client: "equal answers for a client that does not trust a single replica",
};

function planAvailability(
  { stakes, thresholds }: Committee,
  reliabilities: PlanRequest["reliabilities"],
): Plan["availability"] {
  if (reliabilities === undefined) return null;
  return availability(stakes, { reliabilities, needed: thresholds.quorum }) ?? null;
}

function planMembers(
  committee: Committee,
  window: number,
  { regions, reliabilities }: Pick<PlanRequest, "regions" | "reliabilities">,
): readonly PlannedMember[] {
  const delays = expectedLatency(committee, () => 1);
  const ms = regions && expectedLatency({ ...committee, window }, delaysBetween(regions));
  const without = regions && window > 1 ? expectedLatency(committee, delaysBetween(regions)) : undefined;
  return committee.members.map(({ name, stake }, member) => ({
    name,
    stake,
    ...(regions && { region: regions[member]! }),
    ...(reliabilities && { reliability: reliabilities[member]! }),
    latency: {
      delays: rounded(delays[member]!),
      ...(ms && { ms: rounded(ms[member]!) }),
      ...(without && { msWithoutWindow: rounded(without[member]!) }),
    },
  }));
}

/** Rounds latencies to three decimals, to remove floating-point noise. */
function rounded({ idle, loaded, read }: ExpectedLatency): ExpectedLatency {
  const round = (value: number) => Math.round(value * 1000) / 1000;
  return { idle: round(idle), loaded: round(loaded), read: round(read) };
}

/** Whether each member has the stake 1, so that all amounts of stake are numbers of members. */
export const countsMembers = ({ members, total }: Pick<Plan, "members" | "total">): boolean => total === members.length;

/**
 * A warning or a piece of advice about a planned committee. `text` is in English; the web console uses `kind` to show the note in
 * the user's language.
 */
export interface PlanNote {
  readonly kind: "critical" | "unrecoverable" | "powerless" | "low-bound" | "even";
  readonly members: readonly string[];
  readonly text: string;
}

/** Returns the warnings and advice about a planned committee, most important first. */
export function notesOn(plan: Omit<Plan, "notes">): readonly PlanNote[] {
  const { fault, members, thresholds, tolerance, total } = plan;
  const { byzantine, crash } = fault;
  const notes: PlanNote[] = [];
  const noteOn = (kind: PlanNote["kind"], names: readonly string[], print: (names: string) => string): void => {
    if (names.length > 0) notes.push({ kind, members: names, text: print(names.join(", ")) });
  };
  const them = tolerance.critical.length === 1 ? "it" : "them";
  noteOn("critical", tolerance.critical, (names) => `Without ${names} nothing commits: every quorum contains ${them}.`);
  const lack = countsMembers(plan) ? "they are too few" : "they have too little stake";
  noteOn(
    "unrecoverable",
    members.filter(({ stake }) => total - stake < thresholds.readQuorum).map(({ name }) => name),
    (names) => `If ${names} loses its disk, the other members cannot restore it: ${lack}.`,
  );
  noteOn(
    "powerless",
    tolerance.powerless ?? [],
    (names) => `No quorum needs ${names}: every quorum that contains them is one without them.`,
  );
  const crashMax = defaultCrash(total, byzantine);
  if (crash < crashMax) {
    const text = `These members allow a crash bound of ${crashMax}; ${crash} gives larger quorums.`;
    notes.push({ kind: "low-bound", members: [], text });
  }
  if (byzantine === 0 && total === 2 * crash + 2 && countsMembers(plan)) {
    const text = `${total - 1} members tolerate as many crashes as ${total}: ${crash}.`;
    notes.push({ kind: "even", members: [], text });
  }
  return notes;
}
