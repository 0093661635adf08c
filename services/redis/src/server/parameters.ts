// The parameters of CONFIG GET and CONFIG SET. Each replica has its own, until it restarts. Those of
// replicated-parameters.ts are the exception.
//
// Most parameters of Redis concern the memory layout or files of one server. They can be set, because programs set them, and
// have no effect. A parameter whose effect a program would miss is refused.
import { type ByteString, CommandError, DATABASES, EVICTION_POLICIES } from "@quorate/machine";
import { ALL_KEY_EVENTS } from "../pubsub/key-events.ts";

interface Parameter {
  readonly value: string;
  /**
   * Validates a new value for the parameter, and returns it in the normalized form that CONFIG GET shows. Throws if it is
   * invalid.
   */
  parse(value: string): string;
}

const refusal = (why: string): never => {
  throw new CommandError(why);
};

function numberBetween(text: string, min: number, max: number): string {
  if (!/^-?\d{1,18}$/.test(text)) return refusal("argument couldn't be parsed into an integer");
  if (Number(text) < min || Number(text) > max) return refusal(`argument must be between ${min} and ${max} inclusive`);
  return String(Number(text));
}

const whole = (value: number, min = 0, max: number = Number.MAX_SAFE_INTEGER): Parameter => ({
  value: String(value),
  parse: (text) => numberBetween(text, min, max),
});

const BYTE_UNITS: Readonly<Record<string, number>> = {
  "": 1,
  b: 1,
  k: 1000,
  kb: 1024,
  m: 1000 ** 2,
  mb: 1024 ** 2,
  g: 1000 ** 3,
  gb: 1024 ** 3,
};

function parseBytes(text: string): string {
  const [, digits, unit = ""] = /^(\d{1,15})([a-z]*)$/.exec(text.toLowerCase()) ?? [];
  const factor = BYTE_UNITS[unit];
  if (digits === undefined || factor === undefined) return refusal("argument must be a memory value");
  return String(Number(digits) * factor);
}

const bytes = (value: number): Parameter => ({ value: String(value), parse: parseBytes });

/** Defines a parameter whose value is a number of bytes, or a percentage of the memory. */
const bytesOrPercent = (value: number): Parameter => ({
  value: String(value),
  parse(text) {
    if (!text.endsWith("%")) return parseBytes(text);
    if (Number(text.slice(0, -1)) > 100) return refusal("percentage argument must be less or equal to 100");
    return `${numberBetween(text.slice(0, -1), 0, 100)}%`;
  },
});

const choice = (value: string, ...others: readonly string[]): Parameter => ({
  value,
  parse(text) {
    const chosen = text.toLowerCase();
    if ([value, ...others].includes(chosen)) return chosen;
    return refusal(`argument(s) must be one of the following: ${[value, ...others].join(", ")}`);
  },
});

const yesOrNo = (value: "yes" | "no"): Parameter => ({
  value,
  parse: (text) => (/^(yes|no)$/i.test(text) ? text.toLowerCase() : refusal("argument must be 'yes' or 'no'")),
});

const anyText = (value: string): Parameter => ({ value, parse: (text) => text });

/** Defines a parameter that can be set only to its current value. `why` is the error for any other value. */
const fixed = (value: string | number, why: string): Parameter => ({
  value: String(value),
  parse: (text) => (text === String(value) ? text : refusal(why)),
});

const IMMUTABLE = "can't set immutable config";

const SAVE_POINTS: Parameter = {
  value: "",
  parse: (text) => (/^(\d+ \d+( \d+ \d+)*)?$/.test(text) ? text : refusal("Invalid save parameters")),
};

const EVENT_CLASSES = "g$lshzxetd";

/**
 * The parameter `notify-keyspace-events`. Its value is normalized as in Redis: the event classes are in the order of
 * `EVENT_CLASSES`, and `A` replaces the full set.
 */
const KEY_EVENTS: Parameter = {
  value: ALL_KEY_EVENTS,
  parse(text) {
    if (!/^[KEAg$lshzxetdn]*$/.test(text)) return refusal("Invalid event class character. Use 'Ag$lshzxeKEtdn'.");
    const isAll = text.includes("A") || [...EVENT_CLASSES].every((each) => text.includes(each));
    const classes = isAll ? "A" : [...EVENT_CLASSES].filter((each) => text.includes(each)).join("");
    return classes + [..."nKE"].filter((each) => text.includes(each)).join("");
  },
};

const POLICY = choice(...(EVICTION_POLICIES as readonly [string, ...string[]]));

/** The parameter values that come from the server's own configuration. */
export interface ServerValues {
  readonly port: number;
  readonly clientsMax: number;
  readonly requestBytesMax: number;
  readonly valueBytesMax: number;
  readonly idleSeconds: number;
  readonly durability: string;
}

function parametersOf(server: ServerValues): Readonly<Record<string, Parameter>> {
  const elsewhere = "it follows from the configuration of the replica";
  return {
    "acllog-max-len": whole(128, 0, 10_000),
    "active-expire-effort": whole(1, 1, 10),
    activedefrag: yesOrNo("no"),
    activerehashing: yesOrNo("yes"),
    // The block log has the guarantees of an append-only file.
    appendfsync: choice(server.durability === "fsync" ? "always" : "no", "everysec", "always", "no"),
    appendonly: yesOrNo(server.durability === "memory" ? "no" : "yes"),
    "auto-aof-rewrite-min-size": bytes(67_108_864),
    "auto-aof-rewrite-percentage": whole(100),
    bind: fixed("", elsewhere),
    "busy-reply-threshold": whole(5000),
    "client-output-buffer-limit": anyText("normal 0 0 0 slave 0 0 0 pubsub 0 0 0"),
    "client-query-buffer-limit": bytes(server.requestBytesMax),
    daemonize: fixed("no", IMMUTABLE),
    databases: fixed(DATABASES, IMMUTABLE),
    dbfilename: fixed("", elsewhere),
    dir: fixed("", elsewhere),
    "hash-max-listpack-entries": whole(512),
    "hash-max-listpack-value": whole(64),
    "hll-sparse-max-bytes": whole(3000),
    hz: whole(10, 1, 500),
    "import-mode": yesOrNo("no"),
    "latency-monitor-threshold": whole(0),
    "latency-tracking": yesOrNo("yes"),
    "lazyfree-lazy-eviction": yesOrNo("yes"),
    "lazyfree-lazy-expire": yesOrNo("yes"),
    "lazyfree-lazy-server-del": yesOrNo("yes"),
    "lazyfree-lazy-user-del": yesOrNo("yes"),
    "lazyfree-lazy-user-flush": yesOrNo("yes"),
    "list-compress-depth": whole(0),
    "list-max-listpack-size": whole(-2, -5),
    loglevel: choice("notice", "debug", "verbose", "warning", "nothing"),
    maxclients: fixed(server.clientsMax, "change the setting redis.maxclients, and restart the replica"),
    maxmemory: bytes(0),
    "maxmemory-clients": bytesOrPercent(0),
    "maxmemory-policy": POLICY,
    "maxmemory-samples": whole(5, 1),
    "min-replicas-to-write": fixed(0, "every write needs a quorum"),
    "notify-keyspace-events": KEY_EVENTS,
    port: fixed(server.port, "Unable to listen on this port. Check the configuration of the replica"),
    "proto-max-bulk-len": {
      value: String(server.valueBytesMax),
      parse: (text) =>
        Number(parseBytes(text)) > server.valueBytesMax
          ? refusal("the genesis sets this limit; see --value-mib of quorate init and quorate restore")
          : String(server.valueBytesMax),
    },
    "repl-backlog-size": bytes(1_048_576),
    "repl-ping-replica-period": whole(10, 1),
    "replica-read-only": yesOrNo("no"),
    "replica-serve-stale-data": yesOrNo("yes"),
    replicaof: fixed("", IMMUTABLE),
    requirepass: fixed("", "set it in a command of its own, or manage users with USER.SET"),
    save: SAVE_POINTS,
    "set-max-intset-entries": whole(512),
    "set-max-listpack-entries": whole(128),
    "set-max-listpack-value": whole(64),
    "slowlog-log-slower-than": whole(10_000, -1),
    "slowlog-max-len": whole(128),
    "stop-writes-on-bgsave-error": yesOrNo("yes"),
    "stream-node-max-bytes": bytes(4096),
    "stream-node-max-entries": whole(100),
    "tcp-keepalive": whole(300),
    timeout: fixed(server.idleSeconds, "change the setting redis.timeout, and restart the replica"),
    "tracking-table-max-keys": whole(1_000_000),
    "zset-max-listpack-entries": whole(128),
    "zset-max-listpack-value": whole(64),
  };
}

/** The alternative names of parameters, mapped to their main names. */
const ALIASES: Readonly<Record<string, string>> = {
  "hash-max-ziplist-entries": "hash-max-listpack-entries",
  "hash-max-ziplist-value": "hash-max-listpack-value",
  "list-max-ziplist-size": "list-max-listpack-size",
  "lua-time-limit": "busy-reply-threshold",
  "min-slaves-to-write": "min-replicas-to-write",
  "repl-ping-slave-period": "repl-ping-replica-period",
  "slave-read-only": "replica-read-only",
  "slave-serve-stale-data": "replica-serve-stale-data",
  slaveof: "replicaof",
  "zset-max-ziplist-entries": "zset-max-listpack-entries",
  "zset-max-ziplist-value": "zset-max-listpack-value",
};

interface ParameterOptions {
  /** Returns the current value of a parameter if it is stored in the replicated state instead of in this server. */
  readonly replicated: (name: string) => string | undefined;
  /** Called after parameters have been set, as by CONFIG SET. */
  readonly onSet: () => void;
}

type Pairs = readonly (readonly [name: ByteString, value: ByteString])[];

export class Parameters {
  readonly #parameters: Readonly<Record<string, Parameter>>;
  readonly #values = new Map<string, string>();
  readonly #options: ParameterOptions;

  constructor(server: ServerValues, options: ParameterOptions) {
    this.#parameters = parametersOf(server);
    this.#options = options;
  }

  get(name: string): string {
    const own = ALIASES[name] ?? name;
    return this.#options.replicated(own) ?? this.#values.get(own) ?? this.#parameters[own]!.value;
  }

  number(name: string): number {
    return Number(this.get(name));
  }

  get names(): readonly string[] {
    return [...Object.keys(this.#parameters), ...Object.keys(ALIASES)].toSorted();
  }

  /** Sets all given parameters, or throws and sets none. That has no effect on those of the replicated state. */
  set(pairs: Pairs): void {
    for (const [name, value] of this.parse(pairs)) this.#values.set(name, value);
    this.#options.onSet();
  }

  /** Returns the names and values in their normal form, or throws a `CommandError`. */
  parse(pairs: Pairs): ReadonlyMap<string, string> {
    const values = new Map<string, string>();
    for (const [word, value] of pairs) {
      const name = word.toLowerCase();
      const own = ALIASES[name] ?? name;
      if (!Object.hasOwn(this.#parameters, own))
        throw new CommandError(`ERR Unknown option or number of arguments for CONFIG SET - '${word.slice(0, 128)}'`);
      if (values.has(own)) throw failed(name, "duplicate parameter");
      values.set(own, value);
    }
    for (const [name, value] of values) {
      try {
        values.set(name, this.#parameters[name]!.parse(value));
      } catch (failure) {
        throw failure instanceof CommandError ? failed(name, failure.reply) : failure;
      }
    }
    return values;
  }
}

const failed = (name: string, why: string): CommandError =>
  new CommandError(`ERR CONFIG SET failed (possibly related to argument '${name}') - ${why}`);
