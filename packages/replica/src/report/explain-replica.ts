// Diagnostics about the replica itself: its mode, its disk, and the load of its process.

import type { Diagnostic, StatusReport } from "@quorate/client/api";
import { stakeWords, thresholds } from "@quorate/core";
import { catchUpMs } from "@quorate/engine";
import { CONTINUE_FROM_ONE } from "../ports/divergence.ts";
import type { Details, ExplainInput } from "./explain-input.ts";
import { downMembers } from "./explain-members.ts";
import { printDuration } from "./print-duration.ts";

const BEHIND_COMMITS = 256;
const LAG_P99_MS = 100;
/** How long `explain` reports that a client was closed. */
const OVERLOAD_MS = 600_000;
const OVERLOAD_CAUSES = {
  memory: "the memory for clients was full",
  strangers: "clients that had not signed in were too many or sent too much",
  tls: "the TLS connections needed too much memory",
  "key-updates": "it updated its keys of TLS too often",
  heap: "the memory of the process was short",
};
const DUMP_CHARS_MAX = 400;
const NEW_CLUSTER_TODO = "in a new cluster, start every member with the data directory that quorate init created";
const RECOVERY_RULE = "a member that lost its log must not make a block before it knows its earlier blocks";

export function findInReplica(input: ExplainInput): readonly Diagnostic[] {
  return [
    ...explainMode(input),
    ...explainLostLogs(input),
    ...explainSpace(input),
    ...explainApplying(input),
    ...explainLogTime(input),
    ...explainLag(input),
    ...explainOverload(input),
    ...explainDurability(input),
  ];
}

/**
 * Returns a diagnostic if so many members have lost their block logs that none of them can recover. A recovery needs replies from
 * enough members that still have their logs.
 */
export function explainLostLogs({ status, recovering = [] }: ExplainInput): readonly Diagnostic[] {
  const { needed } = recoveryStake(status, recovering);
  const intact = status.members.reduce((sum, { name, stake }) => sum + (recovering.includes(name) ? 0 : stake), 0);
  if (recovering.length === 0 || intact >= needed || status.ready) return [];
  const { atLeast, atMost, print } = stakeWords(status.members);
  return [
    {
      kind: "logs-lost",
      severity: "critical",
      members: recovering,
      what: `too many members have lost their logs (${recovering.join(", ")}): a recovery needs replies of ${print(atLeast(needed))}, but the others are only ${print(atMost(intact))}`,
      rule: RECOVERY_RULE,
      todo: `if this lasts, keep the data directories and stop all members; run quorate recover plan on each, then quorate recover apply on the newest survivor; ${NEW_CLUSTER_TODO}`,
    },
  ];
}

function explainMode(input: ExplainInput): readonly Diagnostic[] {
  const { status, since, dump, notReadyBecause } = input;
  const { mode, replica, members } = status;
  const forMs = since?.modeMs;
  const common = { members: [replica.name], ...(forMs === undefined ? {} : { forMs }) };
  const reason = dump === undefined ? "" : `: ${shorten(dump)}`;
  const down = downMembers(members);
  const downNames = down.length === 0 ? "" : ` (${down.map(({ name }) => name).join(", ")})`;
  switch (mode) {
    // `findWait` explains a recovery.
    case "recovering":
    case "restoring":
    case "normal":
      return [];
    case "halted":
      return [
        {
          kind: "halted",
          severity: "critical",
          ...common,
          what: `${replica.name} has stopped itself to avoid wrong results${reason}`,
          todo: "keep its log and its data directory, and report the problem; then start it with an empty data directory, from which it recovers",
        },
      ];
    case "suspicious":
      return [
        {
          kind: "suspicious",
          severity: "critical",
          ...common,
          what: `${replica.name} answers nothing, because another member reports a different state for the same commit${notReadyBecause === undefined ? reason : `: ${notReadyBecause}`}`,
          rule: "it continues when more members agree with it than differ, and stops when a majority differs",
          todo: `start the members that are down, so that a majority can decide${downNames}; if no majority agrees, ${CONTINUE_FROM_ONE}`,
        },
      ];
  }
}

/** Says how many replies a member with a lost disk still needs. */
export function missingReplies({ recovering = [], status }: ExplainInput): Details {
  const { needed, reachable } = recoveryStake(status, recovering);
  const { atLeast, atMost, print } = stakeWords(status.members);
  const down = downMembers(status.members).map(({ name }) => name);
  const downNames = down.length === 0 ? "" : ` (${down.join(", ")})`;
  return {
    what: `it needs replies of ${print(atLeast(needed))}, and reaches ${print(atMost(reachable))}`,
    rule: RECOVERY_RULE,
    todo:
      needed > reachable
        ? `start ${print(atLeast(needed - reachable))} or more${downNames}; ${NEW_CLUSTER_TODO}`
        : "wait until it has recovered",
  };
}

export function explainSpace({ status, since }: ExplainInput): readonly Diagnostic[] {
  const { pressure } = status.storage;
  if (pressure === "none") return [];
  const forMs = since?.pressureMs;
  const common = { members: [status.replica.name], ...(forMs === undefined ? {} : { forMs }) };
  return pressure === "hard"
    ? [
        {
          kind: "disk-full",
          severity: "critical",
          ...common,
          what: `the disk of ${status.replica.name} is full`,
          todo: "free space on its file system, then start it again",
        },
      ]
    : [
        {
          kind: "disk-nearly-full",
          severity: "warning",
          ...common,
          what: `the disk of ${status.replica.name} is nearly full: its servers refuse commands that add data`,
          todo: "free space on its file system, or delete keys",
        },
      ];
}

function explainApplying({ status }: ExplainInput): readonly Diagnostic[] {
  const behind = status.commitIndex - status.appliedIndex;
  if (behind < BEHIND_COMMITS) return [];
  return [
    {
      kind: "applying-behind",
      severity: "warning",
      members: [status.replica.name],
      amount: behind,
      what: `${status.replica.name} has ${behind} decided commits that are not applied yet`,
      todo: `wait, if ${status.replica.name} was down or cut off before; otherwise look for commands that take long, and check the disk of the state`,
    },
  ];
}

function explainLogTime({ logTimeAheadMs = 0 }: ExplainInput): readonly Diagnostic[] {
  if (logTimeAheadMs === 0) return [];
  return [
    {
      kind: "log-time-ahead",
      severity: "warning",
      amount: logTimeAheadMs,
      what: `log time is ${printDuration(logTimeAheadMs)} ahead of the clocks: it jumped while most clocks were ahead, or most clocks are behind now`,
      rule: `log time never goes back; it runs 5 % slower until it meets the clocks in ${printDuration(catchUpMs(logTimeAheadMs))}, and meanwhile keys, locks and timers last 5 % longer`,
      todo: "correct the clocks with NTP or chrony, and find out why they were wrong; keys and locks may have expired early at the jump",
    },
  ];
}

function explainLag({ status, eventLoopLagMs }: ExplainInput): readonly Diagnostic[] {
  if (eventLoopLagMs === undefined || eventLoopLagMs.p99 < LAG_P99_MS) return [];
  const { p99, max } = eventLoopLagMs;
  return [
    {
      kind: "event-loop-lag",
      severity: "warning",
      members: [status.replica.name],
      amount: Math.round(p99),
      what: `the event loop of ${status.replica.name} is late by ${Math.round(p99)} ms (99th percentile; maximum ${Math.round(max)} ms)`,
      todo: "look for other load on its CPU, very large commands, and slow modules",
    },
  ];
}

/** The diagnostic names no address and no user, because every user may read it. */
function explainOverload({ status, lastOverload }: ExplainInput): readonly Diagnostic[] {
  if (lastOverload === undefined || lastOverload.agoMs > OVERLOAD_MS) return [];
  const { agoMs, reason, server, total } = lastOverload;
  return [
    {
      kind: "clients-closed",
      severity: "warning",
      members: [status.replica.name],
      amount: total,
      what: `${status.replica.name} closed a client of its ${server} server ${printDuration(agoMs)} ago, because ${OVERLOAD_CAUSES[reason]} (${total} closed since the start)`,
      todo: 'find its address and user in the log line "closed a client because of an overload"; if its load is intended, raise the heap and clients.memory',
    },
  ];
}

function explainDurability({ status }: ExplainInput): readonly Diagnostic[] {
  const { durability, name } = status.replica;
  if (durability === "fsync") return [];
  const risk =
    durability === "os"
      ? "acknowledged commands can be lost if a quorum loses power at the same time"
      : "all data are lost if a quorum stops at the same time";
  return [
    {
      kind: "low-durability",
      severity: "note",
      members: [name],
      what: `${name} runs with durability ${durability}: ${risk}`,
      todo: "nothing, if this is intended; otherwise set durability to fsync",
    },
  ];
}

function recoveryStake(
  { members, cluster }: StatusReport,
  recovering: readonly string[],
): { readonly needed: number; readonly reachable: number } {
  const stakes = members.map(({ stake }) => stake);
  const replying = members.filter(({ name, self, up }) => !self && up && !recovering.includes(name));
  const reachable = replying.reduce((sum, { stake }) => sum + stake, 0);
  return { needed: thresholds(stakes, cluster.fault).readQuorum, reachable };
}

function shorten(text: string): string {
  const line = text.split("\n")[0]!;
  return line.length <= DUMP_CHARS_MAX ? line : `${line.slice(0, DUMP_CHARS_MAX)}…`;
}
