// Names the slot and the members for which a stalled replica waits.
import type { Details, ExplainInput } from "./explain-input.ts";
import { downMembers } from "./explain-members.ts";

export const ASK_OTHERS = "run explain on the other members, because only they see links that fail in one direction";

export function missingVotes({ status, waiting }: ExplainInput): Details {
  const oldest = waiting?.[0];
  const slot = oldest?.because.find(isUndecided) ?? oldest?.because[0];
  const behind = status.members.filter(({ round, self, up }) => !self && up && round < status.round);
  const down = downMembers(status.members).map(({ name }) => name);
  const causes = [
    `round ${oldest?.round ?? status.undecidedRound} is the oldest undecided one${slot === undefined ? "" : `: ${slot}`}`,
    ...behind.map(({ name, round }) => `${name} is connected, but has sent no block since round ${round}`),
    ...down.map((name) => `${name} is down`),
  ];
  const start = down.length === 0 ? "" : `start ${down.join(", ")}; `;
  return {
    members: [...behind.map(({ name }) => name), ...down],
    what: causes.join("; "),
    todo: `${start}${ASK_OTHERS}; then check the network`,
  };
}

/**
 * Whether the text that describes a slot says that the slot is undecided. Callers use it to pick the undecided slots from the
 * descriptions of a round.
 */
export function isUndecided(slot: string): boolean {
  return / is undecided: /.test(slot);
}
