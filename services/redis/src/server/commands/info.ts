// INFO: the sections and fields of Redis, and a section `quorate`. Fields of features that Quorate does not have contain what
// an ordinary Redis server reports, because some programs refuse to work without them.

import { DATABASES, databaseAt, type Stats, utf8 } from "@quorate/machine";
import { type RunningReplica, systemMemoryBytes } from "@quorate/server";
import { REDIS_VERSION } from "../../module/version.ts";
import { readLimit } from "../replicated-parameters.ts";
import type { CommandCall, ServerCommand, ServerView } from "../server-command.ts";
import { modeOf } from "./cluster.ts";
import { modulesOf } from "./modules.ts";

/** The fields of one INFO section, by name. A list value produces several lines with the same name. */
type Fields = Readonly<Record<string, string | number | readonly string[]>>;
type Section = (server: ServerView, call: CommandCall) => Fields;

const PERCENTILES = [50, 99, 99.9];

const flag = (is: boolean): number => (is ? 1 : 0);

const server: Section = ({ replica, port }, { client }) => {
  const { version, replica: self } = replica.status();
  return {
    redis_version: REDIS_VERSION,
    redis_git_sha1: "00000000",
    redis_git_dirty: 0,
    redis_build_id: version,
    redis_mode: modeOf(client),
    os: process.platform,
    arch_bits: 64,
    multiplexing_api: "libuv",
    process_id: process.pid,
    process_supervised: "no",
    run_id: replica.genesis.clusterId.padEnd(40, "0"),
    tcp_port: port,
    server_time_usec: replica.unixTime() * 1000,
    uptime_in_seconds: self.uptimeSeconds,
    uptime_in_days: Math.floor(self.uptimeSeconds / 86_400),
    hz: 10,
    configured_hz: 10,
    executable: process.execPath,
    config_file: "",
    quorate_version: version,
  };
};

const clients: Section = ({ clients: connected, limits, tracking }) => ({
  connected_clients: connected.size,
  cluster_connections: 0,
  maxclients: limits.clientsMax,
  blocked_clients: [...connected.values()].filter(({ blocking }) => blocking.isWaiting).length,
  tracking_clients: tracking.counts.clients,
});

const human = (bytes: number): string =>
  bytes < 1024 ** 2 ? `${(bytes / 1024).toFixed(2)}K` : `${(bytes / 1024 ** 2).toFixed(2)}M`;

/**
 * The `memory` section of INFO. Programs compare `used_memory` with `maxmemory`, so it has the bytes that this limit counts. These
 * are on disk, and only partly in the memory of the process. So there is no `mem_fragmentation_ratio`.
 */
const memory: Section = ({ replica, statistics }) => {
  const limit = readLimit(replica);
  const stats = replica.stats();
  const { bytes = 0, bytesPeak = 0 } = stats?.data ?? {};
  const rss = process.memoryUsage.rss();
  const total = systemMemoryBytes();
  return {
    used_memory: bytes,
    used_memory_human: human(bytes),
    used_memory_rss: rss,
    used_memory_rss_human: human(rss),
    used_memory_peak: bytesPeak,
    used_memory_peak_human: human(bytesPeak),
    mem_clients_normal: statistics.heldBytes,
    used_memory_dataset: bytes,
    total_system_memory: total,
    total_system_memory_human: human(total),
    number_of_cached_scripts: stats?.scripts ?? 0,
    maxmemory: limit.maxmemory,
    maxmemory_human: limit.maxmemory === "0" ? "0B" : human(Number(limit.maxmemory)),
    maxmemory_policy: limit["maxmemory-policy"],
    mem_allocator: "libc",
    active_defrag_running: 0,
    lazyfree_pending_objects: 0,
  };
};

/** Returns the latest revision, which is the number of changes so far. */
function revisionOf(replica: RunningReplica): number {
  const last = replica.changes.last();
  return last.kind === "revision" ? last.revision : 0;
}

const persistence: Section = ({ replica }) => {
  const { mode } = replica.status();
  return {
    // Redis reports loading while it cannot answer commands.
    loading: flag(mode === "recovering" || mode === "restoring"),
    async_loading: 0,
    rdb_changes_since_last_save: revisionOf(replica),
    rdb_bgsave_in_progress: 0,
    rdb_last_save_time: Math.floor(replica.unixTime() / 1000),
    rdb_last_bgsave_status: "ok",
    aof_enabled: flag(replica.status().replica.durability === "fsync"),
    aof_rewrite_in_progress: 0,
    aof_last_bgrewrite_status: "ok",
    aof_last_write_status: "ok",
  };
};

const keyFields = (stats: Stats | undefined): Fields => ({
  expired_keys: stats?.keyCounts.expired ?? 0,
  evicted_keys: stats?.data.evicted ?? 0,
  keyspace_hits: stats?.keyCounts.hits ?? 0,
  keyspace_misses: stats?.keyCounts.misses ?? 0,
});

const stats: Section = ({ replica, statistics, subscriptions, tracking: { counts } }, { client }) => ({
  total_connections_received: statistics.connectionsReceived,
  total_commands_processed: statistics.commandsProcessed,
  instantaneous_ops_per_sec: statistics.commandsPerSecond,
  total_net_input_bytes: statistics.inputBytes,
  total_net_output_bytes: statistics.outputBytes,
  rejected_connections: statistics.connectionsRejected,
  total_error_replies: statistics.errors.get(client.connection.tenant)?.replies ?? 0,
  ...keyFields(replica.stats()),
  pubsub_channels: subscriptions.nameCount("channel"),
  pubsub_patterns: subscriptions.nameCount("pattern"),
  tracking_total_keys: counts.keys,
  tracking_total_items: counts.items,
  tracking_total_prefixes: counts.prefixes,
});

/** Every replica accepts writes. The only replicas in the sense of Redis are the clients that have sent SYNC or PSYNC. */
const replication: Section = ({ replica, syncReaders }, { client }) => {
  const readers =
    client.connection.tenant !== 0 ? [] : [...syncReaders].filter(([, { state }]) => state !== "handshake");
  const lines = readers.map(([{ activeAt, address }, { acknowledged = 0, port, state }], at) => {
    const lag = Math.floor((performance.now() - activeAt) / 1000);
    const ip = address.slice(0, address.lastIndexOf(":"));
    return [`slave${at}`, `ip=${ip},port=${port},state=${state},offset=${acknowledged},lag=${lag}`] as const;
  });
  return {
    role: "master",
    connected_slaves: readers.length,
    ...Object.fromEntries(lines),
    master_failover_state: "no-failover",
    master_replid: readers.at(-1)?.[1].id ?? replica.genesis.clusterId.padEnd(40, "0"),
    master_repl_offset: readers.length === 0 ? replica.appliedIndex : Math.max(...readers.map(([, { end }]) => end)),
  };
};

const cpu: Section = () => {
  const { user, system } = process.cpuUsage();
  return { used_cpu_sys: (system / 1e6).toFixed(6), used_cpu_user: (user / 1e6).toFixed(6) };
};

/** The `commandstats` section of INFO. A command counts only at the replica that has received it. */
const commandStats: Section = ({ routes }) => {
  const fields: Record<string, string> = {};
  for (const { name, statistics } of routes) {
    const { calls, failed, microseconds, rejected } = statistics;
    if (calls + rejected === 0) continue;
    const average = (calls === 0 ? 0 : microseconds / calls).toFixed(2);
    fields[`cmdstat_${name}`] =
      `calls=${calls},usec=${microseconds},usec_per_call=${average},rejected_calls=${rejected},failed_calls=${failed}`;
  }
  return fields;
};

/** The `latencystats` section of INFO: the latency percentiles of each command, in microseconds. */
const latencyStats: Section = ({ routes }) => {
  const fields: Record<string, string> = {};
  for (const { name, statistics } of routes) {
    const { histogram } = statistics;
    if (histogram === undefined) continue;
    const values = PERCENTILES.map((percent) => `p${percent}=${histogram.percentile(percent).toFixed(3)}`);
    fields[`latency_percentiles_usec_${name}`] = values.join(",");
  }
  return fields;
};

const errorStats: Section = ({ statistics }, { client }) => {
  const codes = statistics.errors.get(client.connection.tenant)?.codes ?? [];
  return Object.fromEntries([...codes].map(([code, count]) => [`errorstat_${code}`, `count=${count}`]));
};

const modules: Section = (server) => ({
  module: modulesOf(server).map(
    ({ name, version }) => `name=${name},ver=${version},api=1,filters=0,usedby=[],using=[],options=[]`,
  ),
});

const cluster: Section = (_, { client }) => ({ cluster_enabled: flag(modeOf(client) === "cluster") });

/**
 * The `keyspace` section of INFO, with the number of keys in each database. `avg_ttl` is 0, as in Redis before it has an estimate.
 * Users without the permission for DBSIZE get an empty section.
 */
const keyspace: Section = ({ replica }, { client, mayRun }) => {
  if (!mayRun("dbsize")) return {};
  const fields: Record<string, string> = {};
  const databases = replica.stats()?.databases;
  for (let index = 0; index < DATABASES; index++) {
    const database = databaseAt(client.connection.database, index);
    if (database === undefined) break;
    const { keyCount = 0, expiringCount = 0 } = databases?.get(database) ?? {};
    if (keyCount > 0) fields[`db${index}`] = `keys=${keyCount},expires=${expiringCount},avg_ttl=0`;
  }
  return fields;
};

const quorate: Section = ({ replica }) => {
  const status = replica.status();
  const { fault, id } = status.cluster;
  return {
    quorate_version: status.version,
    cluster_id: id,
    replica: status.replica.name,
    quorate_role: status.role,
    mode: status.mode,
    ready: flag(status.ready),
    quorum_reached: flag(status.quorum.reached),
    quorum_reachable: status.quorum.reachable,
    quorum_needed: status.quorum.needed,
    members: status.members.length,
    members_up: status.members.filter(({ up }) => up).length,
    faults_crash: fault.crash,
    faults_byzantine: fault.byzantine,
    durability: status.replica.durability,
    commit_index: status.commitIndex,
    applied_index: status.appliedIndex,
    log_time: status.logTime,
    storage_pressure: status.storage.pressure,
    reads: "linearizable, except after READ.MODE STALE",
    trust:
      fault.byzantine === 0
        ? "no member is expected to be Byzantine; a client can rely on every replica"
        : "a client of this protocol trusts the one replica that it is connected to; @quorate/client compares several",
  };
};

const SECTIONS: ReadonlyMap<string, Section> = new Map([
  ["Server", server],
  ["Clients", clients],
  ["Memory", memory],
  ["Persistence", persistence],
  ["Stats", stats],
  ["Replication", replication],
  ["CPU", cpu],
  ["Modules", modules],
  ["Commandstats", commandStats],
  ["Errorstats", errorStats],
  ["Latencystats", latencyStats],
  ["Cluster", cluster],
  ["Keyspace", keyspace],
  ["Quorate", quorate],
]);

/** The sections that INFO leaves out by default, and returns only if its arguments ask for them. */
const ON_REQUEST: ReadonlySet<string> = new Set(["commandstats", "latencystats"]);

function infoText(call: CommandCall): string {
  const wanted = new Set(call.args.map((word) => word.toLowerCase()));
  const wantsAll = wanted.has("all") || wanted.has("everything");
  const wantsDefault = wanted.size === 0 || wanted.has("default");
  return [...SECTIONS]
    .filter(([title]) => {
      const name = title.toLowerCase();
      return wantsAll || wanted.has(name) || (wantsDefault && !ON_REQUEST.has(name));
    })
    .map(([title, section]) => {
      const lines = Object.entries(section(call.server, call)).flatMap(([name, values]) =>
        [values].flat().map((value) => `${name}:${value}\r\n`),
      );
      return `# ${title}\r\n${lines.join("")}`;
    })
    .join("\r\n");
}

export const info: ServerCommand = {
  name: "INFO",
  arity: -1,
  group: "server",
  need: "rules",
  summary: "Describes this replica, in the sections of Redis and a section `quorate`.",
  syntax: "INFO [section ...]",
  run: (call) => ({ kind: "verbatim", format: "txt", text: utf8(infoText(call)) }),
};
