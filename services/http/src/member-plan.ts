// What a cluster tolerates before, during and after a change of its members. The command line and the console show this plan.
import type { MemberChange, MemberPlan, PlanRemark, PlanStage } from "@quorate/client/api";
import {
  applyChange,
  type Change,
  type Composition,
  ConfigurationError,
  countWithin,
  createCommittee,
  type EpochMember,
  lowersTolerance,
  stakeWords,
  toleranceOf,
} from "@quorate/core";
import { problem } from "./problem.ts";

export interface Situation extends Composition {
  /** The numbers of the members that are down or recovering. */
  readonly failed: ReadonlySet<number>;
  readonly observers?: readonly { readonly name: string }[];
}

/** The placeholder for the number of a member that has not joined yet. */
const NEW = Number.MAX_SAFE_INTEGER;

/**
 * Computes what the cluster tolerates before, during and after a change of its members. Throws an `HttpProblem` if the change is
 * impossible.
 */
export function planChange(now: Situation, change: MemberChange): MemberPlan {
  if (
    change.kind === "observe" ||
    (change.kind === "remove" && now.observers?.some(({ name }) => name === change.name))
  ) {
    const stage = stageOf(now);
    return { before: stage, during: stage, after: stage, risks: [], notes: [] };
  }
  const next = { ...committeeAfter(now, change), failed: now.failed };
  const before = stageOf(now);
  const after = stageOf(next);
  // The current members decide until the change is committed, and the hand-over needs a quorum of both committees.
  const during = { ...before, failuresLeft: Math.min(before.failuresLeft, after.failuresLeft) };
  return { before, during, after, risks: risksOf(now, next), notes: notesOf(before, after) };
}

export function stageOf({ failed, ...composition }: Situation): PlanStage {
  const { members } = composition;
  const { quorum, total } = createCommittee(composition).thresholds;
  const stakes = members.filter(({ number }) => !failed.has(number)).map(({ stake }) => stake);
  const { atLeast, atMost, isWeighted } = stakeWords(members);
  const spare = stakes.reduce((sum, stake) => sum + stake, 0) - quorum;
  return {
    members: members.map(({ name }) => name),
    failed: members.filter(({ number }) => failed.has(number)).map(({ name }) => name),
    quorum: { unit: isWeighted ? "stake" : "members", needed: atLeast(quorum), of: atMost(total) },
    tolerates: toleranceOf(composition).stopped.any,
    failuresLeft: spare < 0 ? -1 : countWithin(stakes, spare).any,
  };
}

type CommitteeChange = Exclude<MemberChange, { readonly kind: "observe" }>;

function committeeAfter(now: Composition, change: CommitteeChange): Composition {
  if (change.kind === "remove" && now.members.length === 1 && memberNamed(now, change.name))
    throw problem("ERR", "the last member cannot be removed; add another one first");
  if (change.kind === "add" && change.spareAfterMs !== undefined) {
    if (change.stake !== undefined) throw problem("ERR", "a spare takes the stake of the dead member; give no stake");
    return now;
  }
  try {
    return applyChange(now, changeOf(now, change));
  } catch (error) {
    throw error instanceof ConfigurationError ? problem("ERR", error.message) : error;
  }
}

function changeOf(now: Composition, change: CommitteeChange): Change {
  if (change.kind === "add")
    return { kind: "put", member: newMember(now, change.name, change.stake ?? usualStake(now)) };
  const member = memberNamed(now, change.name);
  if (change.kind === "remove") return { kind: "remove", number: member.number };
  const { stake = member.stake } = change;
  if (change.kind === "set") return { kind: "put", member: { ...member, stake } };
  const others = { ...now, members: now.members.filter((other) => other !== member) };
  return { kind: "put", member: newMember(others, change.successor ?? member.name, stake), replaces: member.number };
}

/** Returns the default stake of a new member: the smallest stake of any member, so that equal members stay equal. */
export function usualStake({ members }: Composition): number {
  return Math.min(...members.map(({ stake }) => stake));
}

function memberNamed({ members }: Composition, name: string): EpochMember {
  const member = members.find((other) => other.name === name);
  if (member !== undefined) return member;
  throw problem(
    "NOTFOUND",
    `there is no member ${name}; the members are ${members.map(({ name }) => name).join(", ")}`,
  );
}

function newMember({ members }: Composition, name: string, stake: number): EpochMember {
  if (members.some((other) => other.name === name))
    throw problem("ERR", `${name} is a member already; choose another name, or replace that member`);
  return { name, number: NEW, stake, publicKey: new Uint8Array(), address: "", directory: "" };
}

function risksOf(now: Situation, next: Situation): readonly PlanRemark[] {
  const before = stageOf(now);
  const after = stageOf(next);
  const members = after.failed;
  if (after.failuresLeft < 0) {
    const text = `after the change, the cluster has no quorum without ${listed(members)}; start or replace ${listed(members)} first`;
    return [{ kind: "loses-quorum", members, text }];
  }
  if (lowersTolerance(now, next)) {
    const text = `the change lowers the number of members that may fail from ${before.tolerates} to ${after.tolerates}; to keep it, replace a member or add one first`;
    return [{ kind: "lowers-tolerance", members: [], text }];
  }
  if (after.failuresLeft >= before.failuresLeft) return [];
  const text = `the change lowers the number of further members that may fail now from ${before.failuresLeft} to ${after.failuresLeft}; start or replace the failed members first`;
  return [{ kind: "lowers-tolerance", members, text }];
}

function notesOf({ failed, failuresLeft, members, quorum }: PlanStage, after: PlanStage): readonly PlanRemark[] {
  if (failuresLeft < 0) {
    const text = `no change is possible without a quorum; start ${listed(failed)}, or ask a replica that reaches a quorum`;
    return [{ kind: "no-quorum", members: failed, text }];
  }
  const notes: PlanRemark[] = [];
  const working = members.filter((name) => !failed.includes(name));
  if (failuresLeft === 0 && failed.length > 0 && quorum.unit === "members") {
    const needed = `${working.length === 2 ? "both" : "all of"} ${listed(working)}`;
    const text = `the change needs ${needed}: if one of them fails first, the cluster stops until it returns`;
    notes.push({ kind: "needs-all", members: working, text });
  }
  if (after.members.length === 2 && after.tolerates === 0)
    notes.push({ kind: "two-members", members: [], text: "two members tolerate no failure; three tolerate one" });
  return notes;
}

function listed(names: readonly string[]): string {
  return names.length < 2 ? names.join("") : `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}
