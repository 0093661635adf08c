// `explain`: finds out what is slow or stuck, from the status of one replica.
//
// Guarantees: a replica that is not ready has a diagnostic with the reason, every member without a link is named, the most severe
// diagnostic comes first, and each diagnostic says what to do.

import type { Diagnostic, ExplainReport, StatusReport } from "@quorate/client/api";
import { findInBackups } from "./explain-backups.ts";
import { findInLearners, findInSpares, findOutsideEpoch, findSuccessor } from "./explain-change.ts";
import { findInEncryption } from "./explain-encryption.ts";
import { findSkippedWork } from "./explain-fatal-work.ts";
import type { ExplainInput } from "./explain-input.ts";
import { findInLevel } from "./explain-level.ts";
import { findInMembers } from "./explain-members.ts";
import { findInObserver } from "./explain-observer.ts";
import { explainSpace, findInReplica } from "./explain-replica.ts";
import { findInSnapshot } from "./explain-snapshot.ts";
import { findInStepRate } from "./explain-step-rate.ts";
import { findInWindow } from "./explain-window.ts";
import { findWait, isHeld } from "./waits.ts";

const ORDER: Readonly<Record<Diagnostic["severity"], number>> = { critical: 0, warning: 1, note: 2 };

export function explainReport(input: ExplainInput): ExplainReport {
  // The mode and the links mean nothing before the data are read.
  const found = input.isOpening === true ? [] : [...find(input), ...findInEncryption(input)];
  const { status } = input;
  const shouldBeReady = status.role !== "spare";
  if (shouldBeReady && !status.ready && !found.some(({ severity }) => severity === "critical"))
    found.push(explainUnready(input));
  const diagnostics = found.toSorted((left, right) => ORDER[left.severity] - ORDER[right.severity]);
  const healthy = diagnostics.every(({ severity }) => severity === "note");
  return { healthy, summary: summarize(status, diagnostics), diagnostics, waiting: input.waiting ?? [] };
}

function find(input: ExplainInput): Diagnostic[] {
  const successor = findSuccessor(input);
  // The other diagnostics would advise to start the old members, and so a second history.
  if (successor?.severity === "critical") return [successor, ...explainSpace(input)];
  // The other diagnostics would describe a recovery that is not under way.
  if (isHeld(input.wait)) return [...findWait(input), ...findInSnapshot(input), ...explainSpace(input)];
  return [...(successor === undefined ? [] : [successor]), ...findInSnapshot(input), ...findInOwnCluster(input)];
}

function findInOwnCluster(input: ExplainInput): Diagnostic[] {
  if (input.status.role === "observer") return [...findWait(input), ...findInObserver(input), ...explainSpace(input)];
  const outside = findOutsideEpoch(input);
  if (outside !== undefined) return [outside, ...explainSpace(input)];
  // A member that runs no epoch knows no rounds and no quorum.
  if (input.wait === "epoch-state" && !input.status.ready) return [...findWait(input), ...explainSpace(input)];
  const inCluster = [findWait, findInReplica, findInMembers, findInWindow, findInLearners, findInSpares, findInLevel];
  const inState = [findInUsers, findImport, findInBackups, findInWork, findSkippedWork, findInFeeds, findInStepRate];
  return [...inCluster, ...inState].flatMap((findIn) => findIn(input));
}

/**
 * Returns a warning if units of work have failed and are suspended.
 *
 * Stopped feeds are not part of this warning. `findInFeeds` reports them with the lower severity `note`, and without their names.
 * The reason is that a tenant can stop its own feed, which must not make the cluster look unhealthy to other users.
 */
function findInWork({ suspendedWork = 0 }: ExplainInput): readonly Diagnostic[] {
  if (suspendedWork === 0) return [];
  return [
    {
      kind: "work-suspended",
      severity: "warning",
      amount: suspendedWork,
      what: `${suspendedWork} ${suspendedWork === 1 ? "unit of work has failed, and is" : "units of work have failed, and are"} suspended`,
      rule: "a deadline or a hook that fails is undone, and does not run again by itself; a skip also suspends the repeats of its work",
      todo: "run WORK.LIST as an administrator; repair the cause, and run WORK.RETRY or WORK.DROP",
    },
  ];
}

function findInFeeds({ stoppedFeeds = 0 }: ExplainInput): readonly Diagnostic[] {
  if (stoppedFeeds === 0) return [];
  return [
    {
      kind: "feed-stopped",
      severity: "note",
      amount: stoppedFeeds,
      what: `${stoppedFeeds} ${stoppedFeeds === 1 ? "feed has" : "feeds have"} stopped recording changes`,
      rule: "a feed stops if its owner loses a permission",
      todo: "find the reason with FEED.LIST and FEED.INFO in each database; then run FEED.RESTART or FEED.DROP",
    },
  ];
}

function findImport({ isImporting }: ExplainInput): readonly Diagnostic[] {
  if (isImporting !== true) return [];
  return [
    {
      kind: "import-mode",
      severity: "warning",
      what: "the cluster is in import mode: it evicts no key, and only the keys of tenants expire",
      rule: "while quorate import --follow runs or can be resumed, only the commands of its source remove keys",
      todo: "finish the import; to give it up, run CONFIG SET import-mode no as an administrator",
    },
  ];
}

function findInUsers({ isOpenDespiteUsers }: ExplainInput): readonly Diagnostic[] {
  if (isOpenDespiteUsers !== true) return [];
  return [
    {
      kind: "default-user-open",
      severity: "warning",
      what: "clients need not sign in, although the cluster has users: the user default has no password",
      rule: "as in Redis, ACL SETUSER of another user does not lock out existing clients",
      todo: "when all clients sign in, run ACL SETUSER default off as an administrator",
    },
  ];
}

function explainUnready({ status, notReadyBecause, since }: ExplainInput): Diagnostic {
  const forMs = since?.notReadyMs;
  const reason = notReadyBecause === undefined || notReadyBecause === "" ? "" : `: ${notReadyBecause}`;
  return {
    kind: "not-ready",
    severity: "critical",
    members: [status.replica.name],
    ...(forMs === undefined ? {} : { forMs }),
    what: `${status.replica.name} is not ready for linearizable operations${reason}`,
    todo: "wait a moment if it has just started; otherwise check its log, and run explain on the other members",
  };
}

function summarize(status: StatusReport, diagnostics: readonly Diagnostic[]): string {
  const up = status.members.filter(({ self, up }) => self || up).length;
  const links =
    status.role === "observer" ? "this observer is up to date" : `${up} of ${status.members.length} members are up`;
  const members = `${links}, commit ${status.appliedIndex} is applied`;
  const first = diagnostics[0];
  if (first?.severity === "critical") return `${status.ready ? "Ready, but at risk" : "Not ready"}: ${first.what}.`;
  const warnings = diagnostics.filter(({ severity }) => severity === "warning").length;
  // Only a spare can be not ready without a critical diagnostic.
  const condition = status.ready ? "Ready" : "Standing by";
  if (warnings > 0) return `${condition}, with ${warnings} ${warnings === 1 ? "warning" : "warnings"}: ${members}.`;
  return `${condition}: ${members}.`;
}
