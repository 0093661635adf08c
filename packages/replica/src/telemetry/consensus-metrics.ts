// Metrics of consensus: duration and number of its iterations, syncs and commits, and the outcomes of commands and reads.

import type { Instruments, Outcome, SetValue } from "@quorate/server";
import { LATENCY_BUCKETS } from "./instruments.ts";
import type { ReplicaObserver } from "./observer.ts";

const OUTCOMES: Readonly<Record<Outcome["kind"], string>> = {
  reply: "committed",
  refused: "rejected",
  indeterminate: "indeterminate",
};

export function consensusMetrics({ counter, counterOf, gauge, histogram }: Instruments): ReplicaObserver {
  /** Creates a plain counter for frequent events. Its metric reads the count at every scrape. */
  const total = (name: string, help: string): { count: number } => {
    const counted = { count: 0 };
    counterOf(name, help, (set) => set(counted.count));
    return counted;
  };
  const byOutcome = (name: string, help: string): Record<Outcome["kind"], number> => {
    const counts = { reply: 0, refused: 0, indeterminate: 0 };
    const read = (set: SetValue): void => {
      for (const [kind, outcome] of Object.entries(OUTCOMES)) set(counts[kind as Outcome["kind"]], { outcome });
    };
    counterOf(name, help, read, ["outcome"]);
    return counts;
  };
  const iterations = histogram(
    "engine_iteration_seconds",
    "Duration of one iteration of the engine, which blocks the event loop.",
    LATENCY_BUCKETS,
  );
  const syncs = histogram("wal_fsync_seconds", "Duration of a sync of the block log.", LATENCY_BUCKETS);
  const riders = total(
    "riders_total",
    "Riders that this member has sent: blocks whose commands leave before a slow sync.",
  );
  const commits = total("commits_total", "Applied commits.");
  const blocks = total("committed_blocks_total", "Blocks in applied commits.");
  const commands = total("committed_commands_total", "Commands in applied commits, of all members.");
  const applying = histogram("apply_seconds", "Duration of applying a commit.", LATENCY_BUCKETS);
  const proposals = byOutcome("proposals_total", "Commands of this replica's clients, by outcome.");
  const latency = histogram(
    "propose_to_commit_seconds",
    "Time from a command's arrival to its reply. Committed commands only.",
    LATENCY_BUCKETS,
  );
  const reads = byOutcome("reads_total", "Linearizable reads of this replica's clients, by outcome.");
  const reading = histogram("read_seconds", "Time from a read's arrival to its reply.", LATENCY_BUCKETS);
  const long = counter("long_commands_total", "Commands and reads that used more than 100,000 steps.");
  const exceeded = { ops: 0, bytes: 0 };
  counterOf(
    "runaway_commands_total",
    "Commands, reads and background work that have exceeded a limit of the counters: of work (ops), or of allocation (bytes).",
    (set) => {
      for (const [name, count] of Object.entries(exceeded)) set(count, { limit: name });
    },
    ["limit"],
  );
  const raised = counter(
    "raised_costs_total",
    "Commands and background work that have used more steps than their module has declared.",
  );
  const postponed = counter(
    "postponed_commands_total",
    "Times that the replica submitted a command again, because it or an earlier one exceeded the commit budget or the member's rate limit.",
  );
  let heldCount = 0;
  gauge(
    "held_commands",
    "Commands that wait for their turn to enter the log, because of the member's rate limit, large commands or a full queue.",
    (set) => set(heldCount),
  );
  const overdue = total(
    "overdue_commands_total",
    "Commands that the replica has refused with `OVERLOADED`, because their turn did not come within half of their time-out.",
  );
  const rebuilds = counter("state_rebuilds_total", "Times that the replica has discarded a state that it cannot use.");
  let stalledMs = 0;
  gauge(
    "stalled_seconds",
    "Time for which commands have waited without any commit. At 30 s or more, the replica is not ready.",
    (set) => set(stalledMs / 1000),
  );
  return {
    iterated: ({ tookMs }) => iterations.observe(tookMs / 1000),
    synced: ({ tookMs }) => syncs.observe(tookMs / 1000),
    sentRider: () => void riders.count++,
    committed(facts) {
      commits.count += 1;
      blocks.count += facts.blocks;
      commands.count += facts.commands;
      applying.observe(facts.tookMs / 1000);
    },
    answered(kind, tookMs) {
      proposals[kind] += 1;
      if (kind === "reply") latency.observe(tookMs / 1000);
    },
    read(kind, tookMs) {
      reads[kind] += 1;
      if (kind === "reply") reading.observe(tookMs / 1000);
    },
    ranLong: () => long.inc(),
    counterExceeded: (name) => void exceeded[name]++,
    costRaised: () => raised.inc(),
    postponed: () => postponed.inc(),
    held(count) {
      heldCount = count;
    },
    refusedOverdue(count) {
      overdue.count += count;
      proposals.refused += count;
    },
    stalled(forMs) {
      stalledMs = forMs;
    },
    discardedState: () => rebuilds.inc(),
  };
}
