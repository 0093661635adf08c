// The settings of a replica. File keys, variables, flags, their help and the JSON Schema follow from this table, and so
// does docs/reference/settings.md.

import { isS3Endpoint, isS3Region, parseS3Url } from "@quorate/replica";
import { addressSchema, commaList, listenSchema, MEMBER_ADDRESSES, type Setting } from "@quorate/server";
import { z } from "zod";
import { type NamedServer, SERVERS } from "../services/services.ts";
import { JOIN_SETTINGS } from "./join-config.ts";
import { nearest } from "./nearest.ts";

const NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/;
const DURABILITIES = ["fsync", "os", "memory"] as const;
const LEVELS = ["debug", "info", "warn", "error"] as const;
const ACCESS = ["open", "users"] as const;

/**
 * Whether a name is valid for a member. The characters are restricted because the name is also a folder name and a metrics label.
 */
export function isMemberName(name: string): boolean {
  return NAME.test(name);
}

export const SETTINGS: readonly Setting[] = [
  {
    key: "member",
    help: "name of this member",
    value: "NAME",
    schema: z.string({ error: "give a member's name" }),
    required: true,
  },
  {
    key: "genesis",
    help: "genesis file from quorate init, the same for all members",
    value: "FILE",
    schema: text("the path of a genesis file"),
    default: "genesis.json",
    path: true,
  },
  {
    key: "key",
    help: "private key of this member, mode 600, outside the data directory",
    value: "FILE",
    schema: text("the path of a private key"),
    default: "key.pem",
    path: true,
  },
  {
    key: "data",
    help: "data directory; quorate init creates it, quorate start only with join.secret",
    value: "DIR",
    schema: text("the path of a data directory"),
    default: "data",
    path: true,
  },
  {
    key: "durability",
    help: "where a write is stored before it is acknowledged: disk, operating system, process",
    value: "fsync|os|memory",
    schema: oneOf(DURABILITIES),
    default: "fsync",
  },
  {
    key: "peers.listen",
    help: "address for connections from the other members",
    value: "HOST:PORT",
    schema: addressSchema(0),
    required: true,
  },
  {
    key: "peers.addresses",
    help: "addresses of other members, in addition to those that the cluster has recorded",
    ...MEMBER_ADDRESSES,
  },
  {
    key: "peers.lanes",
    help: "distant members whose links get lanes, which hide lost packets and send up to five times the bytes; each needs this setting too",
    value: "NAME,…",
    fromText: commaList,
    schema: z.array(z.string({ error: "give a member's name" }).regex(NAME, { error: "give a member's name" }), {
      error: "give a list of members' names",
    }),
  },
  ...JOIN_SETTINGS,
  ...SERVERS.flatMap(settingsOf),
  {
    key: "watchdog.limit",
    help: "seconds of CPU time after which a command or other unit of work ends the replica, so that the cluster can skip it",
    value: "SECONDS",
    fromText: Number,
    schema: z.number({ error: "give a number of seconds" }).min(1, { error: "give 1 or more" }),
    default: "45",
  },
  {
    key: "clients.memory",
    help: "MiB for the clients of all servers; by default a quarter of the heap, and at most 512",
    value: "MIB",
    fromText: Number,
    // With less, one command of the largest default size could fill it.
    schema: z.int({ error: "give a whole number of MiB" }).min(128, { error: "give 128 or more" }),
  },
  {
    key: "cache.memory",
    help: "MiB up to which the cache of keys and small records grows; by default a sixteenth of the heap, and at most 128",
    value: "MIB",
    fromText: Number,
    // With less, the replica would pass its changes to the store after almost each commit.
    schema: z.int({ error: "give a whole number of MiB" }).min(8, { error: "give 8 or more" }),
  },
  {
    key: "absence.log",
    help: "MiB of old blocks that this replica keeps for an absent member, which would otherwise need a snapshot",
    value: "MIB",
    fromText: Number,
    schema: z.int({ error: "give a whole number of MiB" }).min(0, { error: "give 0 or more" }),
    default: "64",
  },
  {
    key: "verify",
    help: "verify the whole state against its hash at the start, even if nothing makes it suspect",
    fromText: yesNo,
    schema: z.boolean({ error: "give true or false" }),
    default: "false",
  },
  {
    key: "snapshot.rate",
    help: "total MiB per second at which this replica sends snapshots to other replicas",
    value: "MIB",
    fromText: Number,
    // With a lower rate, a receiver would consider its source silent.
    schema: z.number({ error: "give a number of MiB" }).min(4, { error: "give 4 or more" }),
    default: "128",
  },
  {
    key: "minimum.byzantine",
    help: "do not take part in, or accept data from, an epoch that tolerates less Byzantine stake",
    value: "STAKE",
    fromText: Number,
    schema: z.int({ error: "give a whole number" }).min(0, { error: "give 0 or more" }),
    default: "0",
  },
  {
    key: "unsafe.heap",
    help: "start even if the heap is too small for the limits of the cluster; a large command can then end this replica",
    fromText: yesNo,
    schema: z.boolean({ error: "give true or false" }),
    default: "false",
  },
  {
    key: "access",
    help: "users: clients must sign in, even if no user exists yet",
    value: "open|users",
    schema: oneOf(ACCESS),
    default: "open",
  },
  {
    key: "insecure",
    help: "allow servers without TLS or users to listen on addresses other than loopback",
    fromText: yesNo,
    schema: z.boolean({ error: "give true or false" }),
    default: "false",
  },
  {
    key: "encryption.file",
    help: "file with the keys that encrypt data and backups, outside the data directory",
    value: "FILE",
    schema: text("the path of a file with keys"),
    path: true,
  },
  {
    key: "encryption.variable",
    help: "instead, the variable with these keys",
    value: "NAME",
    schema: z.string({ error: "give the name of a variable" }).regex(/^(?!QUORATE_)[A-Z_][A-Z0-9_]{0,62}$/i, {
      error: "give the name of a variable, not its value; the name must not begin with QUORATE_",
    }),
  },
  {
    key: "encryption.command",
    help: "instead, the shell command that prints these keys",
    value: "COMMAND",
    schema: text("a command"),
  },
  {
    key: "backup.directory",
    help: "folder for backups that the replica makes by itself; it adds the cluster's id and its name",
    value: "DIR",
    schema: text("the path of a folder"),
    path: true,
  },
  {
    key: "backup.s3.url",
    help: "bucket and folder for such backups; the replica adds the cluster's id and its name",
    value: "s3://BUCKET/FOLDER",
    schema: checked("s3://BUCKET/FOLDER with letters, digits and . _ = @ -", (url) => parseS3Url(url) !== undefined),
  },
  {
    key: "backup.s3.endpoint",
    help: "S3 endpoint, if it is not AWS",
    value: "URL",
    schema: checked("an address such as https://s3.example:8333, without a path", isS3Endpoint),
  },
  {
    key: "backup.s3.region",
    help: "region of the bucket",
    value: "NAME",
    schema: checked("a region such as eu-west-1", isS3Region),
    default: "us-east-1",
  },
  {
    key: "backup.s3.credentials",
    help: "access key, as in ~/.aws/credentials; otherwise AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
    value: "FILE",
    schema: text("the path of a file"),
    path: true,
  },
  {
    key: "backup.hours",
    help: "hours between backups",
    value: "HOURS",
    fromText: Number,
    schema: z.number({ error: "give a number of hours" }).positive({ error: "give a number of hours above 0" }),
    default: "24",
  },
  {
    key: "backup.keep",
    help: "number of backups to keep in the folder, and in S3",
    value: "COUNT",
    fromText: Number,
    schema: z.int({ error: "give a number of backups" }).min(1, { error: "give 1 or more" }),
    default: "7",
  },
  {
    key: "backup.archive",
    help: "also archive all commits beside the backups, so that quorate restore can return to any time",
    value: "true|false",
    fromText: yesNo,
    schema: z.boolean({ error: "give true or false" }),
    default: "true",
  },
  {
    key: "log.level",
    help: "lowest level to log to standard error",
    value: "debug|info|warn|error",
    schema: oneOf(LEVELS),
    default: "info",
  },
];

function settingsOf({ clients, name, settings = [], title }: NamedServer): readonly Setting[] {
  const own: readonly Setting[] = [
    {
      key: "listen",
      help: `address for ${clients}; off: no ${title} server`,
      value: "HOST:PORT",
      schema: listenSchema(),
      default: "off",
    },
    {
      key: "tls.certificate",
      help: `certificate chain of the ${title} server, PEM`,
      value: "FILE",
      schema: text("the path of a certificate"),
      path: true,
    },
    {
      key: "tls.key",
      help: "private key of the certificate, PEM",
      value: "FILE",
      schema: text("the path of a private key"),
      path: true,
    },
    {
      key: "tls.ca",
      help: "authorities whose client certificates sign in as the user of their common name, PEM",
      value: "FILE",
      schema: text("the path of a certificate"),
      path: true,
    },
    ...settings,
  ];
  return own.map((setting) => ({ ...setting, key: `${name}.${setting.key}` }));
}

export function flagOf(key: string): string {
  return key.replaceAll(".", "-");
}

export function variableOf(key: string): string {
  return `QUORATE_${key.replaceAll(".", "_").toUpperCase()}`;
}

/** The schema of a whole file. Every setting is optional, because a variable or a flag may provide it. */
export const CONFIG_SCHEMA: z.ZodType = groupSchema("");

function groupSchema(path: string): z.ZodType {
  const names = keysAt(path);
  const shape = names.map((name) => {
    const key = path === "" ? name : `${path}.${name}`;
    const setting = SETTINGS.find((one) => one.key === key);
    if (setting === undefined) return [name, groupSchema(key).optional()];
    const { schema, help, value } = setting;
    return [name, schema.meta({ description: value === undefined ? help : `${help} (${value})` }).optional()];
  });
  return z.strictObject(Object.fromEntries(shape), { error: `give the keys ${names.join(", ")}` });
}

/**
 * Returns the names that may appear directly below the dotted key `path` in the configuration file, such as `listen` and
 * `addresses` for `peers`. An empty path stands for the top level.
 */
export function keysAt(path: string): readonly string[] {
  const prefix = path === "" ? "" : `${path}.`;
  const inside = SETTINGS.filter(({ key }) => key.startsWith(prefix));
  return [...new Set(inside.map(({ key }) => key.slice(prefix.length).split(".")[0]!))];
}

export function configJsonSchema(): object {
  return { ...z.toJSONSchema(CONFIG_SCHEMA, { io: "input" }), title: "Configuration of a Quorate replica" };
}

function text(what: string): z.ZodType<string> {
  return z.string({ error: `give ${what}` }).min(1, { error: `give ${what}` });
}

function checked(what: string, isValid: (input: string) => boolean): z.ZodType<string> {
  return z.string({ error: `give ${what}` }).refine(isValid, { error: `give ${what}` });
}

function oneOf(words: readonly string[]): z.ZodType<string> {
  const allowed = `${words.slice(0, -1).join(", ")} or ${words.at(-1)}`;
  return z.enum(words as [string, ...string[]], {
    error: ({ input }) => {
      const near = typeof input === "string" ? nearest(input, words) : undefined;
      return `${JSON.stringify(input)} is not ${allowed}${near === undefined ? "" : `; did you mean ${near}?`}`;
    },
  });
}

function yesNo(input: string): unknown {
  return input === "true" ? true : input === "false" ? false : input;
}
