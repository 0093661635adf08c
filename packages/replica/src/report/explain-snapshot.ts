// The diagnostic of a replica that needs a snapshot, and has found none that it can take.
import type { Diagnostic } from "@quorate/client/api";
import type { SnapshotProblem } from "@quorate/engine";
import type { ExplainInput } from "./explain-input.ts";
import { downMembers } from "./explain-members.ts";

const REASONS: Readonly<Record<SnapshotProblem["why"], string>> = {
  "no-offer": "no connected member offers one; those members are further behind, or cannot vouch for their states",
  unfit: "it refuses each offer, because the offered state is too old or lacks its position in the log",
  "too-few": "too few members offer one, and they might all be Byzantine",
  different: "the members offer different states",
};

export function findInSnapshot({ snapshotProblem, status }: ExplainInput): readonly Diagnostic[] {
  // A replica that serves has only looked for a quicker way through its backlog.
  if (snapshotProblem === undefined || (status.role === "member" && status.mode === "normal")) return [];
  const { name } = status.replica;
  const down = downMembers(status.members).map((member) => member.name);
  const start = down.length === 0 ? "" : `start ${down.join(", ")}; `;
  return [
    {
      kind: "restoring",
      severity: "critical",
      members: [name, ...down],
      what: `${name} needs a snapshot with commit ${snapshotProblem.indexMin} or a later one, but ${REASONS[snapshotProblem.why]}`,
      todo: `${start}run explain on the other members; if no member has such a state any more, continue with quorate recover`,
    },
  ];
}
