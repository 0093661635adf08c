// Diagnostics about changes of the members: what a learner or a removed member waits for.

import type { Diagnostic } from "@quorate/client/api";
import { stakeWords } from "@quorate/core";
import { RECOVERED, RECOVERED_TODO } from "../transport/facts.ts";
import type { ExplainInput } from "./explain-input.ts";
import { downMembers } from "./explain-members.ts";
import { printTransfer } from "./print-transfer.ts";

type Description = Pick<Diagnostic, "kind" | "rule" | "todo" | "what">;

/**
 * Returns the diagnostic for a replica that does not take part in the newest epoch that it knows, such as a learner or a removed
 * member. Returns undefined if the replica takes part.
 */
export function findOutsideEpoch(input: ExplainInput): Diagnostic | undefined {
  const found = waitOf(input);
  const forMs = input.since?.notReadyMs;
  const members = [input.status.replica.name];
  return found && { severity: "critical", members, ...(forMs === undefined ? {} : { forMs }), ...found };
}

function waitOf(input: ExplainInput): (Description & Partial<Pick<Diagnostic, "severity">>) | undefined {
  const { status } = input;
  const { appliedIndex, epoch, quorum, replica, role } = status;
  const { atLeast, print } = stakeWords(status.members);
  if (role === "learner") return waitOfLearner(input);
  if (role === "spare")
    return {
      kind: "spare",
      severity: status.members.some(({ up }) => up) ? "note" : "critical",
      what: `${replica.name} is a spare, and follows the log, at commit ${appliedIndex}${describeMissing(input)}`,
      rule: "a spare serves no clients until it takes the seat of a dead member",
      todo: "send clients to the members; if the spare has no link, check the network, and that member list names it",
    };
  if (role === "retired")
    return {
      kind: "retired",
      what: `${replica.name} was removed from the cluster, and stops`,
      todo: "delete its data and its key",
    };
  if (role === "leaving")
    return {
      kind: "leaving",
      what: `${replica.name} was removed from the cluster, and waits until a quorum (${print(atLeast(quorum.needed))}) runs epoch ${epoch}${describeMissing(input)}`,
      rule: "a removed member stays until the new members do not need its state",
      todo: "send clients to other members, and start the members that are down; the replica then ends by itself",
    };
  return undefined;
}

function waitOfLearner(input: ExplainInput): Description {
  const { appliedIndex, members, mode, replica, transfer } = input.status;
  if (members.every(({ up }) => !up))
    return {
      kind: "unknown-key",
      what: `no epoch that ${replica.name} knows names its key, and no member has accepted it as a joining member${describeMissing(input)}`,
      todo: `if ${replica.name} is a member, give it the key of that member; if it is new, check that its invitation was not cancelled, and that peers.addresses names a current member`,
    };
  const progress =
    mode === "restoring"
      ? `fetches a snapshot${transfer ? `: ${printTransfer(transfer)}` : ""}`
      : `follows the log, at commit ${appliedIndex}`;
  return {
    kind: "learner",
    what: `${replica.name} is a joining member, and ${progress}${describeMissing(input)}`,
    rule: "a joining member gets its seat when it has caught up",
    todo: "wait; if the commit does not grow, run explain on a member, because the promotion needs a quorum",
  };
}

export function describeMissing({ linkProblems = {}, status }: ExplainInput): string {
  const down = downMembers(status.members).map(({ name }) =>
    linkProblems[name] === undefined ? name : `${name} (${linkProblems[name]})`,
  );
  return down.length === 0 ? "" : `; it has no link to ${down.join(", ")}`;
}

/**
 * Returns a diagnostic if another member says that it has left this cluster and continued as a new one, after `quorate recover`.
 * A Byzantine member can claim that falsely. So if this cluster still works in Byzantine mode, the diagnostic is only a warning,
 * and does not advise to stop the honest members.
 */
export function findSuccessor({ linkProblems = {}, status }: ExplainInput): Diagnostic | undefined {
  const name = Object.keys(linkProblems).find((member) => linkProblems[member]!.endsWith(RECOVERED));
  if (name === undefined) return undefined;
  if (status.cluster.fault.byzantine > 0 && (status.ready || status.quorum.reached))
    return {
      kind: "successor-claimed",
      severity: "warning",
      members: [name],
      what: `${name} says that it has continued as a new cluster, but this cluster works`,
      rule: "a Byzantine member can claim this falsely",
      todo: `if an operator has run quorate recover on ${name}, two clusters serve: stop one of them; otherwise run quorate member replace ${name}`,
    };
  return {
    kind: "successor",
    severity: "critical",
    members: [name],
    what: `${name} has continued as a new cluster after quorate recover, and ${status.replica.name} belongs to the old one`,
    rule: "members of two clusters never exchange data",
    todo: RECOVERED_TODO,
  };
}

export function findInLearners({ linkProblems = {}, status }: ExplainInput): readonly Diagnostic[] {
  return status.learners.map(({ name, up }) => ({
    kind: up ? "learner-catches-up" : "learner-down",
    severity: "note",
    members: [name],
    what: up
      ? `the joining member ${name} catches up, and does not count for the quorum yet`
      : `the joining member ${name} has no link to ${status.replica.name}${linkProblems[name] === undefined ? "" : ` (${linkProblems[name]})`}`,
    todo: up ? "nothing; it gets its seat by itself" : `start ${name}, or remove it with quorate member cancel`,
  }));
}

export function findInSpares({ status }: ExplainInput): readonly Diagnostic[] {
  return status.spares
    .filter(({ up }) => !up)
    .map(({ name }) => ({
      kind: "spare-down",
      severity: "warning",
      members: [name],
      what: `the spare ${name} has no link to ${status.replica.name}, so it cannot replace a dead member`,
      todo: `start ${name}, or remove it with quorate member cancel`,
    }));
}
