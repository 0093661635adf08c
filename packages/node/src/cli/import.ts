// `quorate import`: copies a running Redis server or etcd into a running cluster.
import type { Command } from "@commander-js/extra-typings";
import { ConnectionLost, type ImportCounts, importRedis, type RespAddress, RespError } from "@quorate/redis";
import { EXIT, UsageError } from "./base/exit-code.ts";
import type { Context } from "./base/io.ts";
import { text } from "./base/options.ts";
import { importFromEtcd } from "./import/from-etcd.ts";

const PROGRESS_MS = 1000;
const DEFAULT_TARGET = "redis://127.0.0.1:7001";

export function addImport(program: Command, context: Context): void {
  program
    .command("import")
    .description("copy the data of a running Redis server or etcd into a running cluster")
    .argument(
      "<source>",
      "redis://[user:password@]host[:port][/database], or etcd://host[:port]; rediss:// and etcds:// for TLS",
      text,
    )
    .option("--to <url>", "Redis port of a replica, as a URL of the same form", text, DEFAULT_TARGET)
    .option("--replace", "for Redis: replace keys that the cluster already has; by default they stay as they are")
    .option("--follow", "for etcd: also copy later changes, until Ctrl-C")
    .addHelpText(
      "after",
      `
From Redis, it copies keys of all types with their expiry times, from databases 0 to 15 or from the one in the URL.
The Redis server is only read. Each key that cannot be copied is printed with the reason. Users, scripts, functions, indexes and
settings are not copied.

If the import is interrupted, run it again: it continues with the keys that are missing. Keys that change meanwhile are copied
in their old or new state. For an exact copy, stop all writers first.

Other users of the machine can see the passwords in the URLs. Prefer REDISCLI_AUTH for the Redis server, and QUORATE_USER and
QUORATE_TOKEN for the cluster.

If a certificate is signed by your own authority, set NODE_EXTRA_CA_CERTS to its file.

From etcd, it copies keys with their revisions, and leases with their remaining times, into a cluster without etcd keys. It then
compares both stores. Until that end, the cluster refuses the writes of etcd clients. If the import is interrupted, run it again:
it starts over. Users, roles and earlier revisions are not copied. As for etcdctl, ETCDCTL_USER, ETCDCTL_PASSWORD, ETCDCTL_CACERT,
ETCDCTL_CERT and ETCDCTL_KEY give the credentials. See docs/etcd-migration.md.

Exit codes:
  ${EXIT.ok} everything was copied; ${EXIT.failed} some keys or changes were not; ${EXIT.unavailable} a connection failed

Examples:
  quorate import redis://127.0.0.1:6379
  quorate import rediss://default:secret@cache.example:6380/2 --to redis://10.0.0.1:7001 --replace
  quorate import etcd://127.0.0.1:2379 --follow`,
    )
    .action(async (from, { to, follow = false, replace = false }) => {
      const { REDISCLI_AUTH, QUORATE_USER, QUORATE_TOKEN } = context.env;
      const target = readAddress(to, { user: QUORATE_USER, password: QUORATE_TOKEN });
      if (target.database !== undefined)
        throw new UsageError("--to takes no database: each one is copied to its own number");
      const isEtcd = /^etcds?:/.test(from);
      if (isEtcd ? replace : follow)
        throw new UsageError(`${isEtcd ? "--replace is for Redis" : "--follow is for etcd"}; omit it`);
      if (isEtcd) return await importFromEtcd(from, target, follow, context);
      const source = readAddress(from, { password: REDISCLI_AUTH });
      const counts: ImportCounts = { total: 0, copied: 0, bytes: 0, kept: 0, failed: 0 };
      let problems = 0;
      const report = (problem: string): void => {
        problems++;
        context.stderr(`${problem}\n`);
      };
      const timer = setInterval(() => context.stderr(`${progress(counts)}\n`), PROGRESS_MS);
      try {
        await importRedis({ source, target, database: source.database, replace, report }, counts);
      } catch (error) {
        if (error instanceof RespError)
          throw new ConnectionLost(`a server refused a command: ${error.message}`, { cause: error });
        if (!(error instanceof ConnectionLost) || counts.copied === 0) throw error;
        throw new ConnectionLost(`${error.message}; ${progress(counts)}; run the import again to continue`);
      } finally {
        clearInterval(timer);
      }
      context.stdout(`${progress(counts)}\n`);
      if (problems > 0) context.exitCode = EXIT.failed;
    });
}

function progress({ total, copied, bytes, kept, failed }: ImportCounts): string {
  const size = `${(bytes / 2 ** 20).toFixed(1)} MiB`;
  const existing = kept === 0 ? "" : `, ${kept} existed already`;
  return `copied ${copied} of ${total} keys (${size})${existing}${failed === 0 ? "" : `, ${failed} failed`}`;
}

interface Credentials {
  readonly user?: string | undefined;
  readonly password: string | undefined;
}

/** Parses a `redis://` or `rediss://` URL. `credentials` are used if the URL has no password. */
function readAddress(text: string, credentials: Credentials): RespAddress & { readonly database: number | undefined } {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const [, database] = /^\/?(\d{0,4})$/.exec(url?.pathname ?? "-") ?? [];
  if (url === undefined || !/^rediss?:$/.test(url.protocol) || url.hostname === "" || database === undefined) {
    const shown = text.replace(/\/\/.*@/, "//…@");
    throw new UsageError(`an address has the form redis://[user:password@]host[:port][/database], not ${shown}`);
  }
  return {
    host: url.hostname.replace(/^\[|\]$/g, ""),
    port: Number(url.port || 6379),
    tls: url.protocol === "rediss:",
    ...(url.password === ""
      ? { user: credentials.user ?? "", password: credentials.password ?? "" }
      : { user: decodeURIComponent(url.username), password: decodeURIComponent(url.password) }),
    database: database === "" ? undefined : Number(database),
  };
}
