// The texts of `quorate stake`.
import type { CandidateReport, StakeAlert, StakeReport } from "@quorate/ledger/stake";
import { columns, counted, printTime } from "../base/text.ts";

const AWAITS_USERS =
  "No selection changes the seats until an administrator has a key, and each other user has a key or is bound to a member; see docs/reference/stake.md";

const ALERTS: Readonly<Record<StakeAlert["kind"], string>> = {
  "can-stop": "alone can stop the cluster; bond more to other candidates",
  "can-certify": "alone can stop the cluster and certify any header; bond more to other candidates",
  "slashed-until-selection": "is slashed, and keeps its seat until the selection ends",
  "slashed-too-few-candidates": "is slashed, but keeps its seat: fewer than four other candidates answer",
  "slashed-too-few-answers": "is slashed, but keeps its seat: a third of the stake does not answer the roll call",
  "slashed-awaits-users": "is slashed, but keeps its seat: the users keep the cluster in crash mode",
};

const percent = (share: number): string => `${(100 * share).toFixed(1)} %`;

/** Formats an amount of wei as ether, with at most six decimals. */
export function ether(wei: bigint | string): string {
  const digits = String(wei).padStart(19, "0");
  const text = `${digits.slice(0, -18)}.${digits.slice(-18, -12)}`.replace(/\.?0*$/, "");
  return text === "0" && BigInt(wei) > 0n ? "< 0.000001" : text;
}

function stateOf({ isActive, isReady, isSlashed, role }: CandidateReport): string {
  const remark = isSlashed ? "slashed" : !isActive ? "leaving" : isReady ? "" : "not ready";
  return [role === "none" ? "no replica" : role, remark].filter(Boolean).join(", ");
}

export function printStake(report: StakeReport): readonly string[] {
  const { candidates, committee, nextSelectionAt, owner, parameters, proposals } = report;
  const total = committee.stakes.reduce((sum, stake) => sum + stake, 0);
  const rows = candidates.map((each) => [
    each.name,
    stateOf(each),
    ether(each.bonded),
    ether(each.weight),
    ...(each.stake === 0 ? ["-", "-"] : [percent(each.seatedShare), percent(each.stake / total)]),
    `${Math.round(100 * each.chance)} %`,
    each.account,
  ]);
  const votes = proposals.map(({ state, title, votesAgainst, votesFor }) => [
    JSON.stringify(title),
    state,
    ether(votesFor),
    ether(votesAgainst),
  ]);
  const rule = parameters.isLottery
    ? `draws ${parameters.seats} candidates`
    : `takes the ${parameters.seats} heaviest candidates`;
  return [
    `term ${committee.term}: ${counted(committee.stakes.length, "member")}; the selection at ${printTime(1000 * Number(nextSelectionAt))} ${rule}`,
    `owner: ${owner}`,
    ...(report.awaitsUsers ? [AWAITS_USERS] : []),
    ...report.alerts.map(({ kind, member }) => `alert: ${member} ${ALERTS[kind]}`),
    "",
    ...columns([["candidate", "state", "bonded", "weight", "seated", "stake", "next seat", "account"], ...rows]),
    ...(votes.length === 0 ? [] : ["", ...columns([["proposal", "state", "for", "against"], ...votes])]),
  ];
}
