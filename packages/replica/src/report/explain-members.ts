// Diagnostics about the other members: those that are missing, behind, slow or Byzantine, whose links are dead, or whose clocks differ.
import type { Diagnostic, MemberReport, StatusReport } from "@quorate/client/api";
import { type StakeWords, stakeWords } from "@quorate/core";
import { CHANGE_BACKLOG_MS_MAX, stretchOf } from "@quorate/engine";
import { type ExplainInput, UNDECIDED_MS } from "./explain-input.ts";
import { printDuration } from "./print-duration.ts";

/** The lag from which a member is reported, with one open round. */
const BEHIND_ROUNDS = 64;
const CLOCK_NOTE_MS = 500;
const SLOW_RTT_MS = 50;
/** A member's link counts as slow if its round-trip time is at least this many times the median of the other members. */
const SLOW_RTT_FACTOR = 4;

export function findInMembers(input: ExplainInput): readonly Diagnostic[] {
  return [
    ...explainQuorum(input),
    ...explainVoters(input),
    ...explainBacklogs(input),
    ...explainDeadLinks(input),
    ...explainByzantine(input),
    ...explainPace(input),
    ...explainSlots(input),
    ...explainClocks(input),
  ];
}

/** Returns the members that have no link to this replica. */
export function downMembers(members: readonly MemberReport[]): readonly MemberReport[] {
  return members.filter(({ self, up }) => !self && !up);
}

function explainQuorum({ stalledMs = 0, status, since, linkProblems = {} }: ExplainInput): readonly Diagnostic[] {
  const { members, quorum, replica } = status;
  const down = downMembers(members);
  const longestSilenceMs = down.length === 0 ? undefined : Math.max(...down.map(({ silentMs }) => silentMs));
  const words = stakeWords(members);
  const { atLeast, atMost, print } = words;
  const rule = quorumRule(status, words);
  if (!quorum.reached) {
    const forMs = since?.withoutQuorumMs ?? longestSilenceMs;
    return [
      {
        kind: "no-quorum",
        severity: "critical",
        what: `no quorum: ${replica.name} reaches ${print(atMost(quorum.reachable))} of the ${atLeast(quorum.needed)} needed; ${describeDown(down, status, linkProblems)}`,
        rule,
        members: down.map(({ name }) => name),
        ...(forMs === undefined ? {} : { forMs }),
        todo: `${startEnough(down, quorum.needed - quorum.reachable)}; if they run, check the network between them and ${replica.name}, and their logs for refused connections`,
      },
    ];
  }
  // A member behind a dead link runs, and has its own diagnostic.
  const absent = down.filter(({ deadLinks }) => !deadLinks.includes(replica.name));
  if (absent.length === 0) return [];
  const absentNames = absent.map(({ name }) => name);
  const margin = marginOf(status);
  const outlook = stalledMs < UNDECIDED_MS ? `the cluster still commits, but ${margin}` : margin;
  return [
    {
      kind: "members-down",
      severity: "warning",
      what: `${describeDown(absent, status, linkProblems)}; ${outlook}`,
      rule,
      members: absentNames,
      forMs: Math.max(...absent.map(({ silentMs }) => silentMs)),
      todo: `start ${join(absentNames)} again, or check the network to ${absent.length === 1 ? "it" : "them"}; to run with fewer members, use quorate member remove`,
    },
  ];
}

/** Says how much more may fail. Only the members that could vote now count. */
function marginOf({ members, quorum }: StatusReport): string {
  const { atMost, print } = stakeWords(members);
  const spare = quorum.voting - quorum.needed;
  const mayFail = members.some(({ canVote, stake }) => canVote && stake <= spare);
  return mayFail ? `${print(atMost(spare))} more may fail` : "no further member may fail";
}

/** Returns a diagnostic for each member that is up and cannot vote, unless another diagnostic gives the reason. */
function explainVoters({ status }: ExplainInput): readonly Diagnostic[] {
  const { backlog, members, mode } = status;
  const isExplained = ({ isIgnored, self }: MemberReport): boolean =>
    isIgnored || (self && !backlog.isFull && (mode !== "normal" || !status.ready));
  return members
    .filter((member) => (member.self || member.up) && !member.canVote && !isExplained(member))
    .map(({ name, self }) => ({
      kind: "member-not-voting",
      severity: "warning",
      members: [name],
      what: `${name} is up, but does not vote${self && backlog.isFull ? ", because its backlog is full" : ""}; ${marginOf(status)}`,
      rule: "a member votes only while it has the recent blocks, and room on its disk for those that it has not applied yet",
      todo: self
        ? `give ${name} more CPU time, disk space or bandwidth, or reduce the load`
        : `wait, if ${name} has just started; otherwise run explain on ${name}`,
    }));
}

/** Returns a diagnostic for each member whose state is far behind its votes, with what that delays. */
function explainBacklogs({ status }: ExplainInput): readonly Diagnostic[] {
  const { learners, members, quorum, spares } = status;
  const isSlow = ({ backlogMs }: MemberReport): boolean => backlogMs > CHANGE_BACKLOG_MS_MAX;
  const current = members.reduce((sum, member) => sum + (member.canVote && !isSlow(member) ? member.stake : 0), 0);
  const joining = [...learners, ...(downMembers(members).length > 0 ? spares : [])].map(({ name }) => name);
  const seats = joining.length === 0 ? "" : `, and a seat for ${join(joining)}`;
  const delayed =
    current < quorum.needed
      ? `; the quorum needs it, so writes are slower, and it also delays receipts and each new epoch${seats}`
      : "";
  // A replica that refuses clients has a diagnostic with the reason for its backlog.
  const slow = members.filter((member) => isSlow(member) && !(member.self && status.mode !== "normal"));
  return slow.map(({ backlogMs, name, self }) => ({
    kind: "member-backlog",
    severity: "warning",
    members: [name],
    amount: backlogMs,
    what: `the state of ${name} is ${printDuration(backlogMs)} behind its votes, which delays its own clients${delayed}`,
    rule: "a vote needs only the block log; receipts and a change of the members or of the window need the states of a quorum",
    todo: self
      ? `wait, if ${name} was down before; otherwise give it more CPU time or a faster disk, and send its clients to other members`
      : `wait, if ${name} was down before; otherwise run explain on ${name}, and send its clients to other members`,
  }));
}

function explainDeadLinks({ linkProblems = {}, status }: ExplainInput): readonly Diagnostic[] {
  const { members, replica } = status;
  return members.flatMap(({ deadLinks, name }) =>
    deadLinks
      .filter((other) => name < other)
      .map((other): Diagnostic => {
        const ends = [name, other];
        const problem = ends.includes(replica.name) ? (linkProblems[name] ?? linkProblems[other]) : undefined;
        return {
          kind: "dead-link",
          severity: "warning",
          members: ends,
          what: `the link between ${name} and ${other} is dead, although both run${problem === undefined ? "" : ` (${problem})`}`,
          rule: "other members forward the blocks of both ends, but each end needs its own links to a quorum, and so tolerates one failure less",
          todo: `check the routes and firewalls between ${name} and ${other} in both directions, and their logs for refused connections`,
        };
      }),
  );
}

function explainByzantine({ status }: ExplainInput): readonly Diagnostic[] {
  const { atMost, print } = stakeWords(status.members);
  const rule = `${print(atMost(status.cluster.fault.byzantine))} may be Byzantine`;
  return status.members.flatMap(({ equivocations, isIgnored, name }) => {
    const offence = (kind: Diagnostic["kind"], what: string): Diagnostic => ({
      kind,
      severity: "warning",
      members: [name],
      what: `${name} ${what}`,
      rule,
      todo: `look for a second process with the key of ${name}; if there is none, take ${name} out of service and find out who controls it`,
    });
    const ignored = `sent an invalid signature, so ${status.replica.name} ignores its messages until it restarts`;
    return [
      ...(equivocations > 0 ? [offence("equivocation", "proposed different blocks for the same round")] : []),
      ...(isIgnored ? [offence("false-signature", ignored)] : []),
    ];
  });
}

function explainPace({ status }: ExplainInput): readonly Diagnostic[] {
  const others = status.members.filter(({ self }) => !self);
  const diagnostics: Diagnostic[] = [];
  for (const { name, round } of others.filter(({ backlogMs, up }) => up && backlogMs <= CHANGE_BACKLOG_MS_MAX)) {
    const rounds = status.round - round;
    if (rounds < stretchOf(status.cluster) * BEHIND_ROUNDS) continue;
    diagnostics.push({
      kind: "member-behind",
      severity: "warning",
      members: [name],
      amount: rounds,
      what: `${name} is connected, but ${rounds} rounds behind ${status.replica.name}`,
      todo: `check the disk, the CPU and the network of ${name}; the other members do not wait for it`,
    });
  }
  const rtts = others.flatMap(({ rttMs, up }) => (up && rttMs !== null ? [rttMs] : [])).toSorted((a, b) => a - b);
  const median = rtts[rtts.length >> 1] ?? 0;
  for (const { name, rttMs, up } of others) {
    if (!up || rttMs === null || rttMs < SLOW_RTT_MS || rttMs < median * SLOW_RTT_FACTOR) continue;
    diagnostics.push({
      kind: "slow-link",
      severity: "note",
      members: [name],
      amount: Math.round(rttMs),
      what: `the round trip to ${name} takes ${Math.round(rttMs)} ms; the median is ${median.toFixed(median < 10 ? 1 : 0)} ms`,
      todo: `nothing, if ${name} is far away; otherwise check its load and its network`,
    });
  }
  return diagnostics;
}

/**
 * Returns a diagnostic for each connected member that has lost its slots because its blocks were late. Members that are down have
 * their own diagnostic.
 */
function explainSlots({ status }: ExplainInput): readonly Diagnostic[] {
  return status.members
    .filter(({ ownsSlots, self, up }) => !ownsSlots && (self || up))
    .map(({ name }) => ({
      kind: "late-blocks",
      severity: "note",
      members: [name],
      what: `the blocks of ${name} were late, so commits do not wait for them`,
      rule: "a member owns slots again when enough of its blocks are in time",
      todo: `nothing, if ${name} was down before; otherwise check its disk, its load and its network`,
    }));
}

function explainClocks({ status }: ExplainInput): readonly Diagnostic[] {
  return status.members.flatMap(({ clockOffsetMs, name }) => {
    if (clockOffsetMs === null || Math.abs(clockOffsetMs) < CLOCK_NOTE_MS) return [];
    const direction = clockOffsetMs > 0 ? "ahead of" : "behind";
    return {
      kind: "clock-offset" as const,
      severity: "warning" as const,
      members: [name],
      amount: clockOffsetMs,
      what: `the clock of ${name} is ${Math.abs(clockOffsetMs)} ms ${direction} the clock of ${status.replica.name}`,
      rule: "log time follows the majority of the clocks, so a minority of wrong clocks cannot move it ahead",
      todo: "synchronize the clocks of all members with NTP or chrony",
    };
  });
}

function describeDown(
  down: readonly MemberReport[],
  { members, replica }: StatusReport,
  problems: NonNullable<ExplainInput["linkProblems"]>,
): string {
  const { isWeighted } = stakeWords(members);
  const uptimeMs = replica.uptimeSeconds * 1000;
  const descriptions = down.map(({ name, rttMs, stake, silentMs }) => {
    // A member that has ever answered has a round-trip time, even if that was just after the start.
    const hasNeverAnswered = rttMs === null && silentMs + 1_000 >= uptimeMs;
    const silence = `has been silent for ${printDuration(silentMs)}${hasNeverAnswered ? `, since ${replica.name} started` : ""}`;
    const problem = problems[name] === undefined ? "" : ` (${problems[name]})`;
    return `${name}${stake === 1 || !isWeighted ? "" : ` (stake ${stake})`} ${silence}${problem}`;
  });
  return join(descriptions);
}

/** Returns the advice to start the fewest members whose return restores the quorum: those with the largest stakes. */
function startEnough(down: readonly MemberReport[], missingStake: number): string {
  const largest = down.toSorted((left, right) => right.stake - left.stake);
  let count = 0;
  for (let stake = 0; stake < missingStake && count < largest.length; count++) stake += largest[count]!.stake;
  const names = largest.map(({ name }) => name);
  if (count === names.length) return `start ${join(names)}`;
  const isEqual = largest.every(({ stake }) => stake === largest[0]!.stake);
  if (isEqual) return `start ${count === 1 ? "one" : String(count)} of ${names.join(", ")}`;
  return `start ${join(names.slice(0, count))}, or others with stake ${missingStake} together`;
}

function quorumRule({ cluster }: StatusReport, { atLeast, atMost }: StakeWords): string {
  const total = atMost(cluster.stake);
  const quorum = atLeast(cluster.quorum);
  const byzantine = atMost(cluster.fault.byzantine);
  const crash = total - quorum - byzantine;
  return byzantine === 0
    ? `a quorum is n − c = ${total} − ${crash} = ${quorum}`
    : `a quorum is n − f − c = ${total} − ${byzantine} − ${crash} = ${quorum}`;
}

/** Joins words as in `a, b and c`. */
function join(words: readonly string[]): string {
  return words.length < 2 ? words.join("") : `${words.slice(0, -1).join(", ")} and ${words.at(-1)}`;
}
