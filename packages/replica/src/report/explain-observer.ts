// Diagnostics of an observer. It has no quorum and no rounds: it is ready while a source keeps it up to date.
import type { Diagnostic } from "@quorate/client/api";
import { CURRENT_MS, STALL_MS } from "@quorate/engine";
import type { ExplainInput } from "./explain-input.ts";
import { printDuration } from "./print-duration.ts";

export function findInObserver({ linkProblems = {}, stalledMs = 0, status }: ExplainInput): readonly Diagnostic[] {
  const { ageMs, feeders, members, replica } = status;
  // A stalled observer is not ready, although it is up to date.
  const ready = status.ready || (stalledMs >= STALL_MS && (ageMs ?? 0) < CURRENT_MS);
  const missing = (ready ? feeders : [...feeders, ...members]).filter(({ up }) => !up).map(({ name }) => name);
  const links = missing.map((name) => (linkProblems[name] === undefined ? name : `${name} (${linkProblems[name]})`));
  const noLink = `has no link to ${links.join(", ")}`;
  if (ready && missing.length === 0) return [];
  if (ready) {
    const todo = "start the feeder, or check the network; without any feeder, the observer follows the members";
    return [
      {
        kind: "feeder-down",
        severity: "warning",
        members: missing,
        what: `the observer ${replica.name} ${noLink}`,
        todo,
      },
    ];
  }
  return [
    {
      kind: "observer-stale",
      severity: "critical",
      members: [replica.name],
      amount: ageMs ?? 0,
      what: `the observer ${replica.name} was last up to date ${printDuration(ageMs ?? 0)} ago${missing.length > 0 ? `, and ${noLink}` : ""}`,
      rule: "an observer that is not up to date answers only stale reads",
      todo: `check the network; run explain on a member, and check that quorate member list still has ${replica.name}`,
    },
  ];
}
