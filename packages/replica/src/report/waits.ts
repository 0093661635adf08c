// The text and the advice for each wait that the engine reports. `/readyz`, `explain`, the console and the log all use this table.
import type { Diagnostic, DiagnosticKind } from "@quorate/client/api";
import type { Wait } from "@quorate/engine";
import { describeMissing } from "./explain-change.ts";
import { missingPromises } from "./explain-fatal-work.ts";
import { type Details, type ExplainInput, UNDECIDED_MS } from "./explain-input.ts";
import { downMembers } from "./explain-members.ts";
import { explainLostLogs, missingReplies } from "./explain-replica.ts";
import { ASK_OTHERS, missingVotes } from "./explain-stall.ts";
import { printDuration } from "./print-duration.ts";
import { printTransfer } from "./print-transfer.ts";

interface WaitText {
  /** The kind of the diagnostic while the replica refuses clients. Default: `recovering`. */
  readonly kind?: DiagnosticKind;
  /** A sentence about the replica, without its subject. */
  readonly does: string;
  readonly todo: string;
  /** Returns facts that follow the sentence, and advice that fits the situation better. */
  readonly details?: (input: ExplainInput) => Details;
}

const CHECK_DISK = "check its disk; send its clients to other replicas";
const NO_STATE = "if no other member has a state, stop this one and run quorate recover plan, or restore a backup";
const ROLL_BACK = "if all members run, start them with the previous version, and then upgrade one at a time";

export const WAITS: Readonly<Record<Wait, WaitText>> = {
  "log-replay": { does: "is reading its log", todo: "wait" },
  "lost-disk": {
    does: "has lost its disk, and answers nothing until other members report its earlier blocks",
    todo: "start the members that are down",
    details: missingReplies,
  },
  "new-log": {
    does: "has a new block log, and waits until the cluster has committed that",
    todo: "wait; start the members that are down; after a skip, check WORK.LIST for MEMBER.DIRECTORY",
  },
  snapshot: {
    kind: "restoring",
    does: "fetches a snapshot, because it has lost its state, or cannot apply the commits that it missed in time",
    todo: "wait until it has the snapshot; the other members serve clients",
    details: ({ status: { members, transfer } }) => ({
      ...(transfer && { what: printTransfer(transfer) }),
      ...(downMembers(members).length === members.length - 1 && { todo: `start another member; ${NO_STATE}` }),
    }),
  },
  "old-level": {
    does: "needs a snapshot, because its version no longer runs the feature level of the first commits",
    todo: "start the other members; in a new cluster, use a genesis that this version has made",
  },
  "epoch-state": {
    kind: "epoch-behind",
    does: "fetches the state with which the newest epoch begins",
    todo: `wait if it has links; otherwise start the other members, or check the network; ${NO_STATE}`,
    details: (input) => ({
      what: `it has commit ${input.status.appliedIndex} of ${input.epochStart ?? 0}${describeMissing(input)}`,
    }),
  },
  "weak-epoch": {
    does: "answers nothing, because the newest epoch that it knows tolerates less Byzantine stake than minimum.byzantine",
    todo: "check its links to the members; if the cluster has lowered its fault model, lower minimum.byzantine and restart the replica",
  },
  "fatal-work": {
    kind: "work-fatal",
    does: "does not apply its next commit until the members agree on a skip",
    todo: "start the members that are down, or run quorate explain",
    details: missingPromises,
  },
  "counter-skip": {
    does: "waits until all members agree to turn the counters off for a new version",
    todo: "start the members that are down, or run quorate explain",
    details: missingPromises,
  },
  vouchers: {
    does: "has changed its version, and no member can tell it whether the previous one has refused a command of the next commit",
    todo: `start the members that are down; ${ROLL_BACK}`,
    details({ status }) {
      const down = downMembers(status.members).map(({ name }) => name);
      return {
        todo: down.length === 0 ? ROLL_BACK : `start ${down.join(", ")}; if that is not possible, or ${ROLL_BACK}`,
      };
    },
  },
  "upgrade-flush": { does: "waits until it has written the state with which an upgrade begins", todo: CHECK_DISK },
  "state-flush": { does: "waits until it has written its state to its disk", todo: CHECK_DISK },
  "log-sync": { does: "waits for a sync of its block log", todo: CHECK_DISK },
  "epoch-end": {
    does: "has ended its epoch for a change of the members, and no quorum has signed its last state",
    todo: `start the members that are down; check the disks of the others, which must first write that state; ${ASK_OTHERS}`,
  },
  sources: { does: "gets no commit from its sources", todo: "run explain on the members" },
  blocks: { does: "waits for the blocks of other members", todo: "run quorate explain", details: missingVotes },
};

/** Whether the replica has promised not to apply its next commit. */
export const isHeld = (wait: Wait | undefined): boolean => wait === "fatal-work" || wait === "counter-skip";

export const printWait = (wait: Wait): string => `it ${WAITS[wait].does}; ${WAITS[wait].todo}`;

/** Returns the diagnostic of the replica's wait, if the replica refuses clients because of it, or if commands have waited long. */
export function findWait(input: ExplainInput): readonly Diagnostic[] {
  const { since, snapshotProblem, stalledMs = 0, status, wait } = input;
  if (wait === undefined) return [];
  // Another diagnostic then says why the wait cannot end.
  if (wait === "snapshot" ? snapshotProblem !== undefined : wait === "lost-disk" && explainLostLogs(input).length > 0)
    return [];
  // An observer has these waits in any mode, so the duration of its mode says nothing.
  if (wait === "weak-epoch" || isHeld(wait)) return [describe(wait, input)];
  if (status.mode === "recovering" || status.mode === "restoring")
    return [{ ...describe(wait, input), ...(since?.modeMs !== undefined && { forMs: since.modeMs }) }];
  // Without a quorum, or in another mode, other diagnostics name the cause.
  const isConnected = status.role === "observer" || status.quorum.reached;
  if (stalledMs < UNDECIDED_MS || !isConnected || status.mode !== "normal") return [];
  const found = describe(wait, input);
  const what = `commands wait, and nothing was committed for ${printDuration(stalledMs)}: ${found.what}`;
  return [{ ...found, kind: "undecided", forMs: stalledMs, what }];
}

function describe(wait: Wait, input: ExplainInput): Diagnostic {
  const { details, does, kind = "recovering", todo } = WAITS[wait];
  const { name } = input.status.replica;
  const { what: facts, ...rest } = details?.(input) ?? {};
  const what = `${name} ${does}${facts === undefined ? "" : `: ${facts}`}`;
  return { kind, wait, severity: "critical", members: [name], what, todo, ...rest };
}
