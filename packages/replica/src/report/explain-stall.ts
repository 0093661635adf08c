// The diagnostic of a replica whose commands wait although it has a quorum, or as an observer a source. It names what they wait for.
import type { Diagnostic } from "@quorate/client/api";
import { type ExplainInput, UNDECIDED_MS } from "./explain-input.ts";
import { downMembers } from "./explain-members.ts";
import { printDuration } from "./print-duration.ts";

const ASK_OTHERS = "run explain on the other members, because only they see links that fail in one direction";

interface Cause extends Pick<Diagnostic, "members" | "todo"> {
  readonly cause: string;
}

/**
 * Whether to report a stall: commands have waited too long although the replica is connected and in normal mode. Without a
 * quorum, or in another mode, other diagnostics name the cause.
 */
function isStalled({ stall, status }: ExplainInput): boolean {
  const isConnected = status.role === "observer" || status.quorum.reached;
  return stall !== undefined && stall.forMs >= UNDECIDED_MS && isConnected && status.mode === "normal";
}

export function findInStall(input: ExplainInput): readonly Diagnostic[] {
  if (!isStalled(input)) return [];
  const { forMs } = input.stall!;
  const { cause, ...rest } = causeOf(input);
  const what = `commands wait, and nothing was committed for ${printDuration(forMs)}: ${cause}`;
  return [{ kind: "undecided", severity: "critical", forMs, what, ...rest }];
}

function causeOf(input: ExplainInput): Cause {
  const { epoch, replica } = input.status;
  const ownDisk = {
    members: [replica.name],
    todo: `check the disk of ${replica.name}; send its clients to other replicas`,
  };
  switch (input.stall!.waitsFor) {
    case "log":
      return { ...ownDisk, cause: `a sync of the block log of ${replica.name} does not end` };
    case "state":
      return { ...ownDisk, cause: `decided commits wait until ${replica.name} has written its state to its disk` };
    case "end":
      return {
        cause: `a change of the members has ended epoch ${epoch}, and no quorum has signed its last state`,
        todo: `start the members that are down; check the disks of the others, which must first write that state; ${ASK_OTHERS}`,
      };
    case "sources":
      return {
        cause: `the sources of the observer ${replica.name} supply no commit`,
        todo: "run explain on the members",
      };
    case "members":
      return missingVotes(input);
  }
}

function missingVotes({ status, waiting }: ExplainInput): Cause {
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
    cause: causes.join("; "),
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
