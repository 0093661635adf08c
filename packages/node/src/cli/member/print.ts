// The output of `quorate member`. It names stakes only if they differ.
import type {
  JoiningReport,
  MemberChanged,
  MemberChangeRequest,
  MemberPlan,
  MembersReport,
  ObserverReport,
  PlanStage,
} from "@quorate/client/api";
import { printTransfer } from "@quorate/replica";
import { columns, counted, memberColumns, printTime } from "../base/text.ts";

export function printMembers({ epoch, joining, members, observers, tolerance }: MembersReport): string {
  const hasStakes = tolerance.quorum.unit === "stake";
  const rows = [
    ["member", "stake", "state", "peers", "http"],
    ...members.map(({ address, name, stake, state, url }) => [name, String(stake), state, address ?? "-", url ?? "-"]),
    ...joining.map((replica) => [replica.name, "", joiningText(replica), replica.address ?? "-", "-"]),
    ...observers.map((observer) => [observer.name, "", observerText(observer), observer.address, "-"]),
  ];
  const { failuresLeft, tolerates } = tolerance;
  const left = failuresLeft < 0 ? "there is no quorum now" : `${failuresLeft} may fail now`;
  return [
    `epoch ${epoch}: ${counted(members.length, "member")}, quorum ${quorumText(tolerance)}; tolerates ${counted(tolerates, "failure")}, and ${left}`,
    "",
    ...memberColumns(rows, hasStakes),
    "",
  ].join("\n");
}

/**
 * Returns the text that describes the state of an observer. If other observers (its feeders) send it the commits, the text names
 * them instead of "up" or "down", because a member usually has no link to such an observer and does not know whether it runs.
 */
function observerText({ feeders, up }: ObserverReport): string {
  return `observer, ${feeders.length > 0 ? `fed by ${feeders.join(", ")}` : up ? "up" : "down"}`;
}

export function joiningText({ expiresAt, isObserver, replaces, spareAfterMs, transfer, up }: JoiningReport): string {
  if (transfer !== undefined) return `joining, copies the state: ${printTransfer(transfer)}`;
  if (isObserver) return `observer, invited until ${printTime(expiresAt!)}`;
  if (spareAfterMs !== null && expiresAt === null) return `spare after ${spareAfterMs / 1000} s, ${up ? "up" : "down"}`;
  const state = expiresAt === null ? `joining, ${up ? "catches up" : "down"}` : `invited until ${printTime(expiresAt)}`;
  return replaces === null ? state : `${state}, replaces ${replaces}`;
}

export function printPlan({ after, before, during, notes }: MemberPlan): readonly string[] {
  const row = (title: string, stage: PlanStage): readonly string[] => [
    title,
    stage.members.map((name) => (stage.failed.includes(name) ? `${name} (failed)` : name)).join(", "),
    quorumText(stage),
    String(stage.tolerates),
    stage.failuresLeft < 0 ? "no quorum" : String(stage.failuresLeft),
  ];
  return [
    ...columns([
      ["", "members", "quorum", "tolerates", "may still fail"],
      row("before", before),
      row("during", during),
      row("after", after),
    ]),
    "",
    ...notes.map(({ text }) => `note: ${text}`),
  ];
}

/** Returns the text that reports a change of the members. If there is a token, it is the last line. */
export function printChanged(
  change: MemberChangeRequest,
  { epoch, invitation, plan, vote }: MemberChanged,
  command: string,
): string {
  const { kind, name } = change;
  const isObserver = kind === "observe" || (kind === "remove" && !plan.before.members.includes(name));
  const lines = isObserver ? [] : [...printPlan(plan), ...plan.risks.map(({ text }) => `forced: ${text}`)];
  if (vote !== null) {
    const joining = `Afterwards, run on the machine of ${invitation?.name}: ${command} join TOKEN --dir ${invitation?.name}`;
    const check = `They must check that the vote names the key ${change.tokenKey}.`;
    const token =
      invitation === null
        ? []
        : [check, joining, "The token gives access to all data. It works once:", invitation.token];
    return [...lines, printVote(vote, command), ...token, ""].join("\n");
  }
  if (invitation === null) {
    const done = kind === "remove" ? "is removed. Its replica stops by itself" : "is changed";
    return [...lines, `Epoch ${epoch}: ${name} ${done}.`, ""].join("\n");
  }
  const leaves = kind === "replace" ? `, and the old ${name} leaves` : "";
  const spareAfterMs = change.kind === "add" ? change.spareAfterMs : undefined;
  const when = spareAfterMs === undefined ? "it has caught up" : `a member has been dead for ${spareAfterMs / 1000} s`;
  return [
    ...lines,
    isObserver
      ? `${name} is invited as an observer.`
      : `${invitation.name} is invited. When ${when}, it becomes a member${leaves}.`,
    `On its machine, run: ${command} join TOKEN --dir ${invitation.name}`,
    `The token gives access to all data. It works once, until ${printTime(invitation.expiresAt)}:`,
    invitation.token,
    "",
  ].join("\n");
}

export function printVote(vote: number, command: string): string {
  return `Nothing has changed yet. The operators must approve within a day: ${command} vote cast ${vote} yes --key FILE`;
}

function quorumText({ quorum: { needed, of, unit } }: PlanStage): string {
  return `${unit === "stake" ? "stake " : ""}${needed} of ${of}`;
}
