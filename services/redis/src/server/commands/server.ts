// Commands about the server: CONFIG, SAVE, ROLE, SLOWLOG, LATENCY, MEMORY, and those that are not supported.
import { type ByteString, bytesOf, CommandError, DEFAULT_USER, type Reply } from "@quorate/machine";
import { isReplicated, settingWords } from "../replicated-parameters.ts";
import {
  array,
  attempt,
  bulk,
  EMPTY,
  error,
  help,
  integer,
  map,
  OK,
  simple,
  text,
  unknownSubcommand,
  wholeNumber,
  wrongArity,
} from "../replies.ts";
import { type CommandCall, resetStatistics, type ServerCommand, type ServerView } from "../server-command.ts";
import { keepSignedIn } from "./acl.ts";
import { asking, cluster } from "./cluster.ts";
import { nameGlob } from "./command.ts";
import { moduleCommand } from "./modules.ts";
import { SYNC_COMMANDS } from "./sync.ts";

const durabilityOf = ({ replica }: ServerView): string => replica.status().replica.durability;

const NOT_DURABLE = error("ERR this replica stores nothing (durability: memory); configure durability fsync or os");
const ALREADY_SAVED = simple("Every acknowledged write is already in the log");

const saveCommand = (name: string, reply: Reply): ServerCommand => ({
  name,
  arity: name === "BGSAVE" ? -1 : 1,
  group: "server",
  need: "replica-admin",
  summary: "No effect: every write is in the log before it is acknowledged.",
  syntax: name,
  inTransaction: "refuse",
  run: ({ server }) => (durabilityOf(server) === "memory" ? NOT_DURABLE : reply),
});

const lastSave: ServerCommand = {
  name: "LASTSAVE",
  arity: 1,
  group: "server",
  need: "rules",
  summary:
    "Returns the current time, because every acknowledged write is in the log. With durability memory, the start time.",
  syntax: "LASTSAVE",
  run({ server }) {
    const now = Math.floor(server.replica.unixTime() / 1000);
    const { durability, uptimeSeconds } = server.replica.status().replica;
    return integer(durability === "memory" ? now - uptimeSeconds : now);
  },
};

const role: ServerCommand = {
  name: "ROLE",
  arity: 1,
  group: "server",
  need: "rules",
  summary: "Returns master on every replica, because every replica accepts writes.",
  syntax: "ROLE",
  run: ({ server }) => array([bulk("master"), integer(server.replica.appliedIndex), EMPTY]),
};

const SLOW_COMMANDS = 10;

const slowLog: ServerCommand = {
  name: "SLOWLOG",
  arity: -2,
  group: "server",
  need: "replica-admin",
  summary:
    "Returns the latest commands that kept this replica busy for a long time. The wait for the commit does not count.",
  syntax: "SLOWLOG subcommand [argument]",
  run({ args: [word, ...args], server: { slowLog: log } }) {
    switch (word!.toLowerCase()) {
      case "get": {
        const count = args[0] === undefined ? SLOW_COMMANDS : args[0] === "-1" ? log.size : wholeNumber(args[0]);
        if (args.length > 1) return wrongArity("slowlog|get");
        return count === undefined ? error("ERR count should be greater than or equal to -1") : log.newest(count);
      }
      case "len":
        return integer(log.size);
      case "reset":
        log.reset();
        return OK;
      case "help":
        return help("SLOWLOG", {
          "GET [<count>]": "Return the newest slow commands (default: 10).",
          LEN: "Return their number.",
          RESET: "Forget them.",
        });
      default:
        return unknownSubcommand("SLOWLOG", word!);
    }
  },
};

const monitor: ServerCommand = {
  name: "MONITOR",
  arity: 1,
  group: "server",
  need: "replica-admin",
  summary: "Shows the commands that this replica receives, and those of their scripts.",
  syntax: "MONITOR",
  inTransaction: "refuse",
  // The user must not change between the check of the permission and the effect.
  when: "answered",
  run({ client, server }) {
    server.monitors.add(client);
    return OK;
  },
};

/** The name of the only event that LATENCY reports: a command that took longer than `latency-monitor-threshold`. */
const COMMAND_EVENT = "command";

function latencyHistograms({ routes }: ServerView, names: readonly ByteString[]): Reply {
  const wanted = new Set(names.map((name) => name.toLowerCase()));
  const histograms: Record<string, Reply> = {};
  for (const { name, statistics } of routes) {
    const { histogram } = statistics;
    if (histogram === undefined || (wanted.size > 0 && !wanted.has(name))) continue;
    const entries = histogram.cumulative().map(([most, calls]) => [integer(most), integer(calls)] as const);
    histograms[name] = map({ calls: integer(histogram.total), histogram_usec: { kind: "map", entries } });
  }
  return map(histograms);
}

const latency: ServerCommand = {
  name: "LATENCY",
  arity: -2,
  group: "server",
  need: "replica-admin",
  summary: "Returns how long commands kept this replica busy. The wait for the commit does not count.",
  syntax: "LATENCY subcommand [argument ...]",
  run({ args: [word, ...args], server }) {
    const { latencySpikes: spikes } = server;
    const last = spikes.all.at(-1);
    const isEvent = args[0]?.toLowerCase() === COMMAND_EVENT;
    switch (word!.toLowerCase()) {
      case "latest":
        return last === undefined
          ? EMPTY
          : array([
              array([bulk(COMMAND_EVENT), integer(last.seconds), integer(last.milliseconds), integer(spikes.longest)]),
            ]);
      case "history":
        if (args.length !== 1) return wrongArity("latency|history");
        return isEvent
          ? array(spikes.all.map(({ milliseconds, seconds }) => array([integer(seconds), integer(milliseconds)])))
          : EMPTY;
      case "histogram":
        return latencyHistograms(server, args);
      case "reset": {
        const isReset = last !== undefined && (args.length === 0 || isEvent);
        if (isReset) spikes.reset();
        return integer(isReset ? 1 : 0);
      }
      case "graph":
        return error(`ERR No samples available for event '${(args[0] ?? "").slice(0, 128)}'`);
      case "doctor":
        return text("See the latency histograms at /metrics of the HTTP server, or run `quorate explain`.\n");
      case "help":
        return help("LATENCY", {
          "HISTOGRAM [<command> ...]": "Return how many calls took at most 1, 2, 4, ... microseconds.",
          LATEST: "Return the latest command that took longer than latency-monitor-threshold.",
          "HISTORY command": "Return the latest such commands.",
          RESET: "Forget them.",
        });
      default:
        return unknownSubcommand("LATENCY", word!);
    }
  },
};

/** Implements MEMORY STATS. It returns those fields of Redis that have a meaning here, with the same values as INFO. */
function memoryStats({ client, server: { replica, statistics } }: CommandCall): Reply {
  if (client.connection.tenant !== 0) return error("NOPERM MEMORY STATS describes the data of all tenants; use DBSIZE");
  const stats = replica.stats();
  return map({
    "peak.allocated": integer(stats?.data.bytesPeak ?? 0),
    "total.allocated": integer(stats?.data.bytes ?? 0),
    "clients.normal": integer(statistics.heldBytes),
    "keys.count": integer(stats?.keys ?? 0),
    "dataset.bytes": integer(stats?.data.bytes ?? 0),
  });
}

const memory: ServerCommand = {
  name: "MEMORY",
  arity: -2,
  group: "server",
  need: "rules",
  summary: "USAGE returns the bytes of a key. STATS returns the size of the data.",
  syntax: "MEMORY subcommand [argument ...]",
  subcommands: ["usage", "doctor", "purge", "stats", "malloc-stats", "help"],
  keys: { first: 2, last: 2, step: 1 },
  when: "answered",
  translate: (args) => (args[0]?.toLowerCase() === "usage" ? ["MEMORY", ...args] : undefined),
  run(call) {
    const [word, ...args] = call.args;
    switch (word!.toLowerCase()) {
      case "doctor":
        return text("No diagnosis available. See the metrics of the process.\n");
      case "purge":
        return OK;
      case "stats":
        return args.length > 0 ? wrongArity("memory|stats") : memoryStats(call);
      case "malloc-stats":
        return text("The allocator has no statistics. See the metrics of the process.\n");
      case "help":
        return help("MEMORY", {
          "USAGE <key>": "Return the bytes of a key.",
          STATS: "Return the size of the data.",
          PURGE: "Accepted. No effect.",
        });
      default:
        return unknownSubcommand("MEMORY", word!);
    }
  },
};

/**
 * The maximum number of patterns in one CONFIG GET. It bounds the work, because each pattern is matched against every parameter
 * name.
 */
const PATTERNS_MAX = 32;

function getConfig({ client, server }: CommandCall, patterns: readonly string[]): Reply {
  if (patterns.length > PATTERNS_MAX) return error(`ERR CONFIG GET takes at most ${PATTERNS_MAX} patterns`);
  const globs = patterns.map(nameGlob);
  const parameters = server.parametersOf(client.connection.tenant);
  const found = parameters.names.filter((name) => globs.some((matches) => matches(name)));
  return { kind: "map", entries: found.map((name) => [bulk(name), bulk(parameters.get(name))] as const) };
}

const pairsOf = (args: readonly ByteString[]): readonly (readonly [ByteString, ByteString])[] =>
  Array.from({ length: args.length / 2 }, (_, at) => [args[2 * at]!, args[2 * at + 1]!]);

function setConfig({ client, server }: Pick<CommandCall, "client" | "server">, args: readonly ByteString[]): Reply {
  server.parametersOf(client.connection.tenant).set(pairsOf(args));
  return OK;
}

const config: ServerCommand = {
  name: "CONFIG",
  arity: -2,
  group: "server",
  summary:
    "Returns and sets parameters of this replica. Most have no effect. `maxmemory`, `maxmemory-policy`, `notify-keyspace-events` and `import-mode` concern all replicas.",
  syntax: "CONFIG subcommand [argument ...]",
  subcommands: ["get", "set", "resetstat", "rewrite", "help"],
  need: ([subcommand]) => (subcommand?.toLowerCase() === "get" ? "rules" : "replica-admin"),
  isForTenants: ([subcommand]) => subcommand?.toLowerCase() === "set",
  translate([subcommand, ...args], server, client) {
    if (subcommand?.toLowerCase() !== "set" || args.length % 2 === 1) return undefined;
    if (args.length === 2 && args[0]!.toLowerCase() === "requirepass")
      return ["USER.RULES", DEFAULT_USER, "on", "resetpass", args[1] === "" ? "nopass" : `>${args[1]}`];
    try {
      return settingWords(server.parametersOf(0).parse(pairsOf(args)), client.connection.tenant);
    } catch (failure) {
      // `run` reports a wrong value, after the check of the permission.
      if (failure instanceof CommandError) return undefined;
      throw failure;
    }
  },
  finish(call, translated) {
    const { client, server } = call;
    const args = call.args.slice(1);
    if (translated[0] !== "SETTING.SET") return keepSignedIn(client, translated);
    if (pairsOf(args).every(([name]) => isReplicated(name.toLowerCase(), client.connection.tenant))) return undefined;
    // A user can have SETTING.SET without CONFIG SET.
    const permission = server.routes.find(({ name }) => name === "config")!.permissionFor(call.args);
    const words = ["CONFIG", "SET"].map(bytesOf);
    const refusal = server.access.refusalFor("replica-admin", client.connection.actor, permission, words);
    return refusal === undefined ? setConfig(call, args) : error(`${refusal}; only the replicated parameters were set`);
  },
  run(call) {
    const { server } = call;
    const [word, ...args] = call.args;
    switch (word!.toLowerCase()) {
      case "get":
        return args.length === 0 ? wrongArity("config|get") : getConfig(call, args);
      case "set":
        if (args.length < 2 || args.length % 2 === 1) return wrongArity("config|set");
        return attempt(() => setConfig(call, args));
      case "resetstat":
        if (args.length > 0) return wrongArity("config|resetstat");
        resetStatistics(server);
        return OK;
      case "rewrite":
        return error("ERR The server is running without a config file");
      case "help":
        return help("CONFIG", {
          "GET <pattern> ...": "Return the parameters whose names match.",
          "SET <name> <value> ...": "Set parameters of this replica until it restarts; maxmemory for all replicas.",
          RESETSTAT: "Reset the counters of INFO.",
        });
      default:
        return unknownSubcommand("CONFIG", word!);
    }
  },
};

const refused = (name: string, why: string): ServerCommand => ({
  name,
  arity: -1,
  group: "server",
  need: "replica-admin",
  summary: `Refused: ${why}.`,
  syntax: name,
  inTransaction: "refuse",
  run: () => error(`ERR ${name} is refused: ${why}`),
});

const NO_PRIMARY =
  "all replicas are equal; change the members with quorate member, or follow a Redis server with quorate import --follow";

/**
 * The names of the Redis commands that are not supported yet, keyed by their command family. If the state machine has a command
 * of the same name, that command runs instead.
 */
const UNSUPPORTED: Readonly<Record<string, string>> = {
  move: "MIGRATE",
};

/**
 * The definitions of the Redis commands that Quorate does not support, which only return an error. That error begins like the
 * error for an unknown command, because client libraries look for that text before they fall back to another command.
 */
export const UNSUPPORTED_COMMANDS: readonly ServerCommand[] = Object.entries(UNSUPPORTED).flatMap(([family, names]) =>
  names.split(" ").map(
    (name): ServerCommand => ({
      name,
      arity: -1,
      group: "generic",
      need: "rules",
      summary: "",
      syntax: name,
      inTransaction: "refuse",
      run: () => error(`ERR unknown command '${name.toLowerCase()}': ${family} commands are not supported yet`),
    }),
  ),
);

export const ADMINISTRATION_COMMANDS: readonly ServerCommand[] = [
  config,
  saveCommand("SAVE", OK),
  saveCommand("BGSAVE", ALREADY_SAVED),
  saveCommand("BGREWRITEAOF", ALREADY_SAVED),
  lastSave,
  role,
  slowLog,
  monitor,
  latency,
  memory,
  cluster,
  asking,
  refused("SHUTDOWN", "to stop the replica, send SIGTERM to its process"),
  refused("DEBUG", "it could make this replica's state differ from the others"),
  refused("REPLICAOF", NO_PRIMARY),
  refused("SLAVEOF", NO_PRIMARY),
  refused("FAILOVER", "there is no leader"),
  ...SYNC_COMMANDS,
  moduleCommand,
];
