// Metrics that are read at each scrape: of the process, the status, the state, the disk and the links to other members.

import { readdirSync, statfsSync, statSync } from "node:fs";
import { join } from "node:path";
import type { MemberReport, StatusReport, TransferReport } from "@quorate/client/api";
import type { Stats } from "@quorate/machine";
import { type Instruments, type ServerTls, type SetValue, validUntil } from "@quorate/server";
import { areBackupsMissing } from "../backup/due-reports.ts";
import { type PeerFacts, peersByName, type TransportFacts } from "../transport/facts.ts";
import { eventLoopLag } from "./event-loop-lag.ts";

/**
 * Registers the metrics of the process: event loop delay, memory and CPU time. Replicas in the same process report the same
 * values.
 */
export function addProcessMetrics({ gauge, counterOf }: Instruments): void {
  // The first call starts the measurement.
  eventLoopLag();
  gauge(
    "event_loop_lag_seconds",
    "Delay of the event loop in the last seconds.",
    (set) => {
      const { p50Ms, p99Ms, maxMs } = eventLoopLag();
      set(p50Ms / 1000, { of: "median" });
      set(p99Ms / 1000, { of: "p99" });
      set(maxMs / 1000, { of: "max" });
    },
    ["of"],
  );
  gauge("process_resident_memory_bytes", "Resident memory of the process.", (set) => set(process.memoryUsage.rss()));
  gauge("process_heap_bytes", "Used heap of the process.", (set) => set(process.memoryUsage().heapUsed));
  counterOf("process_cpu_seconds_total", "CPU time of the process, user and system.", (set) => {
    const { user, system } = process.cpuUsage();
    set((user + system) / 1e6);
  });
}

/** Registers the metrics of the replicated state. `stats` returns undefined while there is no state. */
export function addStateMetrics({ counterOf, gauge }: Instruments, stats: () => Stats | undefined): void {
  const of = (read: (stats: Stats) => number) => (set: SetValue) => {
    const current = stats();
    if (current !== undefined) set(read(current));
  };
  const count = (name: string, help: string, read: (stats: Stats) => number): void => gauge(name, help, of(read));
  count("keys", "Keys of all types.", ({ keys }) => keys);
  count("data_bytes", "Size of the keys and values, as `maxmemory` counts it.", ({ data }) => data.bytes);
  count("data_limit_bytes", "The setting `maxmemory`; 0 without a limit.", ({ data }) => data.bytesMax);
  count("import_mode", "1 while `import-mode` suspends expiry and eviction.", ({ isImporting }) => Number(isImporting));
  count(
    "backups_missing",
    "1 if the cluster expects scheduled backups, but has made none since a restore, or none for two hours after one was due.",
    ({ backupDueAt }) => Number(areBackupsMissing(backupDueAt, Date.now())),
  );
  const total = (name: string, help: string, read: (stats: Stats) => number): void => counterOf(name, help, of(read));
  total("keys_evicted_total", "Keys that the whole cluster has removed at `maxmemory`.", ({ data }) => data.evicted);
  total("keys_expired_total", "Keys that have expired.", ({ keyCounts }) => keyCounts.expired);
  total("key_hits_total", "Keys that reads of this replica have found.", ({ keyCounts }) => keyCounts.hits);
  total("key_misses_total", "Keys that reads of this replica have not found.", ({ keyCounts }) => keyCounts.misses);
  for (const [add, name, field, help] of [
    [
      gauge,
      "cache_bytes",
      "bytes",
      "Size to which a cache has grown. At its limit, many misses mean that it is too small.",
    ],
    [gauge, "cache_limit_bytes", "bytesMax", "A cache's part of the setting `cache.memory`."],
    [counterOf, "cache_hits_total", "hits", "Lookups that a cache has answered."],
    [
      counterOf,
      "cache_misses_total",
      "misses",
      "Existing records that a cache lacked, and that were read from the state file.",
    ],
  ] as const) {
    const read = (set: SetValue): void => {
      for (const [cache, figures] of Object.entries(stats()?.caches ?? {})) set(figures[field], { cache });
    };
    add(name, help, read, ["cache"]);
  }
  count(
    "upgrade_open",
    "1 while the members run different versions, so that the counters are off. Commands are then limited only by their declared steps.",
    ({ isUpgrading }) => Number(isUpgrading),
  );
  count("leases", "Locks, semaphores and elections that are held or waited for.", ({ leases }) => leases);
  count("sessions", "Open client sessions.", ({ sessions }) => sessions);
  count(
    "work_suspended",
    "Entries of `WORK.LIST`: work that has failed, and the commands, users and kinds of work that skips have suspended.",
    ({ suspended }) => suspended,
  );
  total(
    "work_skipped_total",
    "Skips of work that has ended the replicas, since the cluster began.",
    ({ skips }) => skips.count,
  );
  count("indexes", "Search indexes of all databases.", ({ derivedIndexes }) => derivedIndexes.count);
  count("index_bytes", "Size of the search indexes.", ({ derivedIndexes }) => derivedIndexes.bytes);
  count(
    "feeds",
    "Feeds of all databases.",
    ({ captures = [] }) => captures.filter(({ isInternal }) => !isInternal).length,
  );
  count(
    "feeds_stopped",
    "Feeds that have stopped and missed a change.",
    ({ captures = [] }) => captures.filter(({ isStopped }) => isStopped).length,
  );
  count("feed_entries", "Entries that the existing feeds have recorded since their creation.", ({ captures = [] }) =>
    captures.reduce((sum, { changeRecords }) => sum + changeRecords, 0),
  );
  count("panels", "Panels of voters.", ({ polls }) => polls.panels);
  count("votes_open", "Open votes.", ({ polls }) => polls.open);
  count(
    "signed_command_mode",
    "1 if the cluster is in signed-command mode: every replica checks that a member may act for the user of a command.",
    ({ refusedCommands }) => Number(refusedCommands !== undefined),
  );
  counterOf(
    "unauthorized_commands_total",
    "Commands that a member has written for a user that it may not act for.",
    (set) => {
      for (const [member, commands] of stats()?.refusedCommands ?? []) set(commands, { member });
    },
    ["member"],
  );
  gauge(
    "rate_limit_wait_seconds",
    "In Byzantine mode: how long the commands of a member wait for its step or byte rate limit.",
    (set) => {
      for (const [member, ms] of stats()?.rateLimitWaitMs ?? []) set(ms / 1000, { member });
    },
    ["member"],
  );
  counterOf(
    "votes_ended_total",
    "Votes that have ended in the whole cluster, by their state.",
    (set) => {
      for (const [state, votes] of Object.entries(stats()?.polls.ended ?? {})) set(votes, { state });
    },
    ["state"],
  );
  for (const [unit, help] of [
    ["keys", "Keys of a tenant."],
    ["bytes", "Size of the keys, values, scripts, timers and votes of a tenant."],
  ] as const) {
    const read = (set: SetValue): void => {
      for (const tenant of stats()?.tenants ?? []) set(tenant[unit], { tenant: tenant.name });
    };
    gauge(`tenant_${unit}`, help, read, ["tenant"]);
  }
  const ofTrails = (name: string, help: string, read: (kept: Stats["audit"]["admin"]) => number): void => {
    counterOf(
      name,
      help,
      (set) => {
        for (const [trail, kept] of Object.entries(stats()?.audit ?? {})) set(read(kept), { trail });
      },
      ["trail"],
    );
  };
  ofTrails("audit_entries_total", "Entries that the whole cluster has added to the audit log.", ({ last }) => last);
  ofTrails(
    "audit_trimmed_total",
    "Entries that the audit log has dropped at its size limit.",
    ({ first }) => first - 1,
  );
}

export function addCertificateMetrics({ gauge }: Instruments, certificates: ReadonlyMap<string, ServerTls>): void {
  gauge(
    "certificate_expiry_time_seconds",
    "Expiry time of a server's certificate, in seconds since 1970.",
    (set) => {
      for (const [server, tls] of certificates) set(Date.parse(validUntil(tls)) / 1000, { server });
    },
    ["server"],
  );
}

export function addDiskMetrics({ gauge }: Instruments, directory: string): void {
  gauge("store_bytes", "Size of the state on disk.", (set) => ignoreErrors(() => set(storeBytes(directory))));
  gauge("disk_free_bytes", "Free space on the file system of the data directory.", (set) => {
    const bytes = freeBytesIn(directory);
    if (bytes !== undefined) set(bytes);
  });
}

/** Returns the free space on a directory's file system, or undefined if the disk fails. */
export function freeBytesIn(directory: string): number | undefined {
  try {
    const { bavail, bsize } = statfsSync(directory);
    return bavail * bsize;
  } catch {
    return undefined;
  }
}

/**
 * Reads a disk metric and ignores its errors, because a failing disk must not hide the other metrics. The replica logs the
 * failure elsewhere.
 */
function ignoreErrors(read: () => void): void {
  try {
    read();
  } catch {}
}

/**
 * Returns the total size of the state's files. It sums all `state-` folders, because the number in the folder's name changes when
 * the state is rebuilt.
 */
function storeBytes(directory: string): number {
  let bytes = 0;
  for (const entry of readdirSync(directory, { withFileTypes: true })) {
    const { name } = entry;
    // The marker file of a state has the same prefix.
    if (!name.startsWith("state-") || entry.isFile()) continue;
    for (const file of readdirSync(join(directory, name))) {
      bytes += statSync(join(directory, name, file), { throwIfNoEntry: false })?.size ?? 0;
    }
  }
  return bytes;
}

const MODES: readonly StatusReport["mode"][] = ["normal", "recovering", "restoring", "suspicious", "halted"];
const ROLES: readonly StatusReport["role"][] = ["member", "learner", "spare", "observer", "leaving", "retired"];
const PRESSURES: readonly StatusReport["storage"]["pressure"][] = ["none", "soft", "hard"];

export function addStatusMetrics({ counterOf, gauge }: Instruments, status: () => StatusReport): void {
  gauge(
    "info",
    "Version and configuration. Always 1.",
    (set) => {
      const { version, cluster, replica } = status();
      const { name: member, durability } = replica;
      set(1, { version, cluster: cluster.id, member, durability });
    },
    ["version", "cluster", "member", "durability"],
  );
  gauge("server_ready", "1 if the replica is ready for linearizable reads and writes.", (set) =>
    set(Number(status().ready)),
  );
  gauge(
    "mode",
    "1 for the current mode of the replica.",
    (set) => {
      const { mode } = status();
      for (const each of MODES) set(Number(each === mode), { mode: each });
    },
    ["mode"],
  );
  gauge("incarnation", "Number of data directories that the member has had.", (set) =>
    set(status().replica.incarnation),
  );
  gauge("uptime_seconds", "Time since the start of the replica.", (set) => set(status().replica.uptimeSeconds));

  gauge(
    "members",
    "Members that are up or down, as this replica sees them. This replica counts as up.",
    (set) => {
      const { members } = status();
      const up = members.filter((member) => member.self || member.up).length;
      set(up, { state: "up" });
      set(members.length - up, { state: "down" });
    },
    ["state"],
  );
  gauge("level", "Level to which the cluster is upgraded.", (set) => set(status().level.current));
  gauge("level_possible", "Highest level to which all members can be upgraded.", (set) => set(status().level.possible));
  gauge("level_build", "Highest level that this replica's version supports.", (set) => set(status().level.build));
  gauge("epoch", "Number of changes of the members that the replica knows.", (set) => set(status().epoch));
  gauge(
    "role",
    "1 for the current role of the replica.",
    (set) => {
      const { role } = status();
      for (const each of ROLES) set(Number(each === role), { role: each });
    },
    ["role"],
  );
  const transferGauge = (name: string, help: string, read: (transfer: TransferReport) => number | null): void =>
    gauge(
      `transfer_${name}`,
      `While a replica copies a snapshot: ${help}.`,
      (set) => {
        // A replica without a state serves no metrics, so the members show what it reports.
        const { learners, members, replica, spares, transfer } = status();
        for (const each of [{ name: replica.name, transfer }, ...members, ...learners, ...spares]) {
          const value = each.transfer === undefined ? null : read(each.transfer);
          if (value !== null) set(value, { replica: each.name });
        }
      },
      ["replica"],
    );
  transferGauge("bytes", "its size, when that is known", ({ bytes }) => bytes);
  transferGauge("done_bytes", "the bytes that are written", ({ doneBytes }) => doneBytes);
  transferGauge("fetched_bytes", "the bytes that came from other members", ({ fetchedBytes }) => fetchedBytes);
  transferGauge("bytes_per_second", "the mean rate", ({ bytesPerSecond }) => bytesPerSecond);
  transferGauge("sources", "the number of its sources", ({ sources }) => sources.length);
  transferGauge(
    "remaining_seconds",
    "the estimated time until its end",
    ({ remainingMs }) => remainingMs && remainingMs / 1000,
  );
  gauge("learners", "Replicas that are catching up to become members.", (set) => set(status().learners.length));
  gauge("spares_up", "Spares that have a link.", (set) => set(status().spares.filter(({ up }) => up).length));
  gauge("observers", "Observers that have a link to this replica, and follow it.", (set) =>
    set(status().observers.length),
  );
  gauge("observer_age_seconds", "On an observer: time since its state was last known to be up to date.", (set) => {
    const { ageMs } = status();
    if (ageMs !== null) set(ageMs / 1000);
  });
  gauge("quorum_size", "Stake of a quorum.", (set) => set(status().quorum.needed));
  gauge("reachable_weight", "Stake that this replica can reach, including its own.", (set) =>
    set(status().quorum.reachable),
  );
  // Only members get the keep-alives that say who can vote. The count of another replica would keep the alert silent.
  gauge("voting_weight", "On a member: stake of the members that could vote now, including this one.", (set) => {
    if (status().role === "member") set(status().quorum.voting);
  });
  gauge("largest_voting_weight", "On a member: largest stake of one member that could vote now.", (set) => {
    const { members, role } = status();
    if (role === "member") set(Math.max(0, ...members.map(({ canVote, stake }) => (canVote ? stake : 0))));
  });

  gauge("window", "Number of open rounds in the current epoch.", (set) => set(status().cluster.window));
  gauge("round", "Highest accepted round.", (set) => set(status().round));
  gauge("own_round", "Round of this replica's newest block.", (set) => set(status().ownRound));
  gauge("undecided_round", "Oldest round with an undecided slot.", (set) => set(status().undecidedRound));
  gauge("decided_slot", "Index of the last decided commit.", (set) => set(status().commitIndex));
  gauge("applied_slot", "Index of the last applied commit.", (set) => set(status().appliedIndex));
  gauge("backlog_bytes", "Size of the backlog: the decided commits that are not applied yet.", (set) =>
    set(status().backlog.bytes),
  );
  gauge("backlog_seconds", "Log time that the backlog spans, or the time to apply it if that is longer.", (set) =>
    set((status().members.find(({ self }) => self)?.backlogMs ?? 0) / 1000),
  );
  gauge("flushed_slot", "Index of the last commit whose state is on disk.", (set) =>
    set(status().storage.flushedIndex),
  );
  gauge("log_time_seconds", "Log time in seconds since 1970.", (set) => set(status().logTime / 1000));

  gauge("wal_bytes", "Size of the block log on disk, including prepared segments.", (set) =>
    set(status().storage.logBytes),
  );
  gauge(
    "encrypted",
    "1 if the data directory is encrypted, and no file may hold plain text or need an earlier key.",
    (set) => set(Number(status().storage.encryption?.remaining.length === 0)),
  );
  gauge(
    "disk_pressure",
    "1 for the current level. At soft, servers refuse commands that add data. At hard, the replica stops.",
    (set) => {
      const { pressure } = status().storage;
      for (const level of PRESSURES) set(Number(level === pressure), { level });
    },
    ["level"],
  );
  gauge(
    "client_connections",
    "Open client connections, by server.",
    (set) => {
      for (const { name, connections } of status().servers) set(connections, { server: name });
    },
    ["server"],
  );

  const ofPeers = (read: (peer: MemberReport) => number | null) => (set: SetValue) => {
    for (const member of status().members) {
      const value = member.self ? null : read(member);
      if (value !== null) set(value, { peer: member.name });
    }
  };
  const peerGauge = (name: string, help: string, read: (peer: MemberReport) => number | null) =>
    gauge(name, help, ofPeers(read), ["peer"]);
  peerGauge("peer_up", "1 if the member is up: this replica has a working link to it.", ({ up }) => Number(up));
  peerGauge("peer_can_vote", "1 if the member is up, has the recent blocks, and takes further ones.", ({ canVote }) =>
    Number(canVote),
  );
  peerGauge("peer_silent_seconds", "Time since the last message of the member.", ({ silentMs }) => silentMs / 1000);
  peerGauge("peer_rtt_seconds", "Round-trip time to the member, if measured.", ({ rttMs }) =>
    rttMs === null ? null : rttMs / 1000,
  );
  peerGauge("peer_round", "Newest known round of the member.", ({ round }) => round);
  peerGauge(
    "peer_clock_offset_seconds",
    "Clock of the member minus the clock of this replica, if measured.",
    ({ clockOffsetMs }) => (clockOffsetMs === null ? null : clockOffsetMs / 1000),
  );
  peerGauge("peer_owns_slots", "0 if commits do not wait for the member, because it was late.", ({ ownsSlots }) =>
    Number(ownsSlots),
  );
  peerGauge("peer_diverged", "1 if the member's log or state differs from this replica's.", ({ hasOtherState }) =>
    Number(hasOtherState),
  );
  peerGauge("peer_ignored", "1 if the member sent an invalid signature.", ({ isIgnored }) => Number(isIgnored));
  counterOf(
    "peer_equivocations_total",
    "Blocks of the member that contradict one that this replica had signed.",
    ofPeers(({ equivocations }) => equivocations),
    ["peer"],
  );
  peerGauge(
    "peer_link_dead",
    "1 if the member has no link to this replica or to another member, although both ends run.",
    ({ deadLinks }) => Number(deadLinks.length > 0),
  );
  counterOf(
    "peer_detour_blocks_total",
    "Blocks of the member that a detour through another member has delivered first.",
    ofPeers(({ detourBlocks }) => detourBlocks),
    ["peer"],
  );
  counterOf(
    "peer_forwarded_bytes_total",
    "Bytes of the copies of other members' blocks that this replica has forwarded to the member.",
    ofPeers(({ forwardedBytes }) => forwardedBytes),
    ["peer"],
  );
}

/** Registers the metrics of the links to other replicas. `facts` returns undefined while no transport is open. */
export function addTransportMetrics({ gauge, counterOf }: Instruments, facts: () => TransportFacts | undefined): void {
  const forPeers = (read: (peer: PeerFacts, set: SetValue) => void) => (set: SetValue) => {
    for (const [name, peer] of peersByName(facts()))
      read(peer, (value, labels) => set(value, { peer: name, ...labels }));
  };
  counterOf(
    "peer_frames_total",
    "Frames exchanged with the member, by direction.",
    forPeers(({ framesIn, framesOut }, set) => {
      set(framesIn, { direction: "in" });
      set(framesOut, { direction: "out" });
    }),
    ["peer", "direction"],
  );
  counterOf(
    "peer_bytes_total",
    "Bytes of the frames exchanged with the member, by direction.",
    forPeers(({ bytesIn, bytesOut }, set) => {
      set(bytesIn, { direction: "in" });
      set(bytesOut, { direction: "out" });
    }),
    ["peer", "direction"],
  );
  gauge(
    "peer_lanes",
    "Open lanes of the link with the member.",
    forPeers(({ lanes }, set) => set(lanes)),
    ["peer"],
  );
  counterOf(
    "peer_lane_frames_total",
    "Frames of the member that a lane has delivered first. They show lost packets, but also jitter.",
    forPeers(({ laneFramesFirst }, set) => set(laneFramesFirst)),
    ["peer"],
  );
  counterOf(
    "peer_lane_bytes_total",
    "Bytes of the copies on the lanes of the link with the member, by direction.",
    forPeers(({ laneBytesIn, laneBytesOut }, set) => {
      set(laneBytesIn, { direction: "in" });
      set(laneBytesOut, { direction: "out" });
    }),
    ["peer", "direction"],
  );
  counterOf(
    "peer_lanes_ended_total",
    "Lanes that ended while the link with the member stayed up, by reason.",
    forPeers(({ lanesEnded }, set) => {
      for (const [reason, count] of Object.entries(lanesEnded)) set(count, { reason });
    }),
    ["peer", "reason"],
  );
  gauge(
    "peer_queued_bytes",
    "Bytes waiting to be sent to the member, by channel.",
    forPeers(({ queuedBytes }, set) => {
      for (const [channel, bytes] of Object.entries(queuedBytes)) set(bytes, { channel });
    }),
    ["peer", "channel"],
  );
  counterOf(
    "peer_links_total",
    "Links established with the member. All but the first are reconnections.",
    forPeers(({ links }, set) => set(links)),
    ["peer"],
  );
  counterOf(
    "peer_links_ended_total",
    "Ended links with the member, by reason.",
    forPeers(({ ended }, set) => {
      for (const [reason, count] of Object.entries(ended)) set(count, { reason });
    }),
    ["peer", "reason"],
  );
  counterOf(
    "peer_failed_dials_total",
    "Failed attempts to connect to the member.",
    forPeers(({ failedDials }, set) => set(failedDials)),
    ["peer"],
  );
  counterOf(
    "peer_refused_connections_total",
    "Refused connections between members, by reason.",
    (set) => {
      for (const [reason, count] of Object.entries(facts()?.refused ?? {})) set(count, { reason });
    },
    ["reason"],
  );
}
