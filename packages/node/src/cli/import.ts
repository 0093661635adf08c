// `quorate import`: copies an RDB file, a running Redis server or etcd into a running cluster.
import type { Command } from "@commander-js/extra-typings";
import { PATTERN_BYTES_MAX, utf8 } from "@quorate/machine";
import type { RedisSource } from "@quorate/redis";
import { parseAddress } from "@quorate/server";
import { EXIT, UsageError } from "./base/exit-code.ts";
import type { Context } from "./base/io.ts";
import { text } from "./base/options.ts";
import { importFromEtcd } from "./import/from-etcd.ts";
import { copyFromFile, copyFromRedis, followRedis, verifyRedis } from "./import/from-redis.ts";

const DEFAULT_TARGET = "redis://127.0.0.1:7001";

export function addImport(program: Command, context: Context): void {
  program
    .command("import")
    .description("copy the data of an RDB file, a running Redis server or etcd into a running cluster")
    .argument(
      "<source>",
      "an RDB file, redis://[user:password@]host[:port][/database], or etcd://host[:port]; rediss:// and etcds:// for TLS",
      text,
    )
    .option("--to <url>", "Redis ports of replicas, as redis://[user:password@]host:port[,...]", text, DEFAULT_TARGET)
    .option("--replace", "for Redis: replace keys that the cluster already has; by default they stay as they are")
    .option("--match <pattern>", "for Redis: copy only the keys that match this glob pattern", text)
    .option("--dry-run", "for Redis: write nothing, and list the keys that the cluster would refuse")
    .option("--follow", "also copy later changes, until Ctrl-C")
    .option("--verify", "for Redis: compare all keys instead of copying them; with --follow, compare them at the end")
    .addHelpText(
      "after",
      `
From Redis, Valkey or an RDB file, it copies functions, and keys of all types with their expiry times, from databases 0 to 15 or
from the one in the URL. With --match or a database, functions are not copied. The source is only read, and a file is checked
before the first write. Each key that cannot be copied, or that exists already, is printed to stderr with the reason. Users,
scripts, settings and search indexes are not copied. A copy from a server without --follow names the indexes that the cluster lacks.
From another cluster, the keys of a tenant are copied only by a user of that tenant; an administrator's import names the tenants.

If the import is interrupted, run it again: it continues with the keys that are missing. A large key is read in parts, so if it
changes meanwhile, its copy can mix old and new data. For an exact copy, stop all writers first, or use --follow.

With --follow, the import acts as a replica of Redis. It needs a cluster without keys, or --replace to delete them all, and suspends
expiry and eviction in the cluster. After any failure, run it again: it continues at the next command. To switch, block the writers
of Redis and press Ctrl-C; SIGTERM only stops the import. It keeps temporary files in TMPDIR. See docs/redis-migration.md.

Other users of the machine can see the passwords in the URLs. Prefer REDISCLI_AUTH for the Redis server, and QUORATE_USER and
QUORATE_TOKEN for the cluster.

If a certificate is signed by your own authority, set NODE_EXTRA_CA_CERTS to its file.

From etcd, it copies keys with their revisions, and leases with their remaining times, into a cluster without etcd keys. It then
compares both stores. Until that end, the cluster refuses the writes of etcd clients. If the import is interrupted, run it again:
it starts over. Users, roles and earlier revisions are not copied. As for etcdctl, ETCDCTL_USER, ETCDCTL_PASSWORD, ETCDCTL_CACERT,
ETCDCTL_CERT and ETCDCTL_KEY give the credentials. See docs/etcd-migration.md.

Exit codes:
  ${EXIT.ok} everything was copied; ${EXIT.failed} some keys or changes were not; ${EXIT.unavailable} a connection failed;
  ${EXIT.notFound} --verify found differences; ${EXIT.configuration} the file has an unknown type; ${EXIT.corruption} the file is corrupt

Examples:
  quorate import dump.rdb --match 'user:*' --dry-run
  quorate import redis://127.0.0.1:6379
  quorate import rediss://default:secret@cache.example:6380/2 --to redis://10.0.0.1:7001 --replace
  quorate import redis://127.0.0.1:6379 --follow --to redis://10.0.0.1:7001,10.0.0.2:7001
  quorate import etcd://127.0.0.1:2379 --follow`,
    )
    .action(async (from, { to, match, ...flags }) => {
      const { dryRun = false, follow = false, replace = false, verify = false } = flags;
      const given = {
        "--dry-run": dryRun,
        "--follow": follow,
        "--replace": replace,
        "--verify": verify,
        "--match": match,
      };
      const refuse = (names: readonly (keyof typeof given)[], why: string): void => {
        const name = names.find((each) => (given[each] ?? false) !== false);
        if (name !== undefined) throw new UsageError(`${name} ${why}; omit it`);
      };
      const { REDISCLI_AUTH, QUORATE_USER, QUORATE_TOKEN } = context.env;
      const target = readAddress(to, { user: QUORATE_USER, password: QUORATE_TOKEN });
      if (target.database !== undefined)
        throw new UsageError("--to takes no database: each one is copied to its own number");
      if (/^etcds?:/.test(from)) {
        refuse(["--replace", "--match", "--dry-run", "--verify"], "is for Redis");
        return await importFromEtcd(from, target, follow, context);
      }
      const options = { target, match: match === undefined ? undefined : utf8(match), replace, isDryRun: dryRun };
      if ((options.match?.length ?? 0) > PATTERN_BYTES_MAX)
        throw new UsageError(`the pattern of --match may have at most ${PATTERN_BYTES_MAX} bytes`);
      if (!from.includes("://")) {
        refuse(["--follow", "--verify"], "needs a running server, not a file");
        return await copyFromFile(from, options, context);
      }
      const source = readAddress(from, { password: REDISCLI_AUTH });
      if (source.addresses.length > 1) throw new UsageError("the source is one server; give only its address");
      if (follow) {
        refuse(["--match", "--dry-run"], "does not apply to --follow, because a replica gets all commands");
        if (source.database !== undefined) throw new UsageError("--follow copies all databases; omit the database");
        await followRedis({ source, target, replace, verifies: verify }, context);
      } else if (verify) {
        refuse(["--replace", "--dry-run"], "does not apply to --verify, which writes nothing");
        await verifyRedis({ source, target, match: options.match, mayLag: true }, context);
      } else await copyFromRedis(source, options, context);
    });
}

interface Credentials {
  readonly user?: string | undefined;
  readonly password: string | undefined;
}

/** Parses a `redis://` or `rediss://` URL with one or more hosts. `credentials` are used for what the URL lacks. */
function readAddress(text: string, credentials: Credentials): RedisSource {
  const invalid = (): never => {
    const shown = text.replace(/\/\/.*@/, "//…@");
    throw new UsageError(`an address has the form redis://[user:password@]host[:port][/database], not ${shown}`);
  };
  const decoded = (part = ""): string => {
    try {
      return decodeURIComponent(part);
    } catch {
      return invalid();
    }
  };
  const [, tls, user, password, hosts = "", database = ""] =
    /^redis(s?):\/\/(?:([^:@/]*)(?::([^/]*))?@)?([^/@?#]+)(?:\/(\d{0,4}))?$/.exec(text) ?? invalid();
  return {
    addresses: hosts.split(",").map((host) => parseAddress(host) ?? parseAddress(`${host}:6379`) ?? invalid()),
    tls: tls === "s",
    user: decoded(user) || (password ? "" : (credentials.user ?? "")),
    password: decoded(password) || (credentials.password ?? ""),
    database: database === "" ? undefined : Number(database),
  };
}
