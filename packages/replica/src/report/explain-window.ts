// Advises another window if the measured round trips clearly call for one.
//
// A replica measures only its own links. The delay between two other members lies between the difference and the sum of their delays
// to this replica. So the replica chooses a window for both extremes and for a value between them, and advises only a change on which
// all three agree. A member that is far from all others cannot tell whether they are near each other, and stays silent instead of
// contradicting them.
import type { Diagnostic } from "@quorate/client/api";
import { chooseWindow, thresholds } from "@quorate/core";
import type { ExplainInput } from "./explain-input.ts";

/** The round trip between two members, from this replica's round trips to them: a middle value, the least and the greatest. */
const ESTIMATES: readonly ((one: number, other: number) => number)[] = [
  Math.max,
  (one, other) => Math.abs(one - other),
  (one, other) => one + other,
];

export function findInWindow({ areMembersSelected, status, typicalTripsMs }: ExplainInput): readonly Diagnostic[] {
  const { cluster, members, replica } = status;
  const { fault, window } = cluster;
  const trips = members.flatMap(({ number, self }) => (self ? 0 : (typicalTripsMs?.get(number) ?? [])));
  if (areMembersSelected === true || status.role !== "member" || trips.length < members.length) return [];
  const stakes = members.map(({ stake }) => stake);
  const committee = { fault, stakes, thresholds: thresholds(stakes, fault), window };
  const choices: number[] = [];
  for (const between of ESTIMATES) {
    choices.push(chooseWindow(committee, (from, to) => between(trips[from]!, trips[to]!) / 2));
    // Each choice takes some milliseconds.
    if (choices.includes(window)) return [];
  }
  // The choice that is nearest to the present window; that window itself if it lies between two choices.
  const advised = Math.min(Math.max(...choices), Math.max(Math.min(...choices), window));
  if (advised === window) return [];
  const longest = `the round trips from ${replica.name} take up to ${Math.round(Math.max(...trips))} ms`;
  const effect =
    advised === 1
      ? `writes would be quicker without the window of ${window} rounds`
      : window === 1
        ? `a busy cluster would answer sooner with a window of ${advised} rounds`
        : `the window of ${window} rounds is too ${advised > window ? "small" : "large"}`;
  return [
    {
      kind: "other-window",
      severity: "note",
      amount: advised,
      what: `${longest}, so ${effect}`,
      rule: "a window is a preview; it pays between distant regions, needs 100 syncs a second, and needs lanes on links that drop packets",
      todo: `read docs/regions.md, and run as an administrator: quorate call MEMBER.WINDOW ${advised}`,
    },
  ];
}
