// The texts of `quorate stake`.
import type { CandidateReport, StakeReport } from "@quorate/ledger/stake";
import { columns, counted, printTime } from "../text.ts";

const AWAITS_USERS =
  "No selection changes the seats until an administrator has a key, and each other user has a key or is bound to a member; see docs/stake.md";

/** With at most six decimals. */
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
    each.stake === 0 ? "-" : `${((100 * each.stake) / total).toFixed(1)} %`,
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
    "",
    ...columns([["candidate", "state", "bonded", "weight", "stake", "next seat", "account"], ...rows]),
    ...(votes.length === 0 ? [] : ["", ...columns([["proposal", "state", "for", "against"], ...votes])]),
  ];
}
