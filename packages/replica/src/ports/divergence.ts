// What a replica says when its log or state differs from that of other members.
import type { Committee } from "@quorate/core";
import type { Divergence } from "@quorate/engine";

export const CONTINUE_FROM_ONE =
  "stop all members, choose one, run quorate backup --config quorate.yaml chosen.backup there, and create a new cluster with quorate restore chosen.backup";

export function describeDivergence({ differences }: Divergence, { members }: Pick<Committee, "members">): string {
  const names = differences.map(({ member }) => members[member]!.name).join(", ");
  const commit = Math.min(...differences.map((difference) => difference.commit));
  return `the log or the state differs from that of ${names} at commit ${commit}`;
}

/** The error for a replica whose log or state differs from that of more than half of the stake. */
export class DivergenceError extends Error {
  override readonly name: string = "DivergenceError";
  readonly code: "corruption" = "corruption";

  constructor(description: string) {
    super(
      `${description}. If the other members are still ready, start this replica with --rebuild. ` +
        `If no majority agrees, ${CONTINUE_FROM_ONE}`,
    );
  }
}
