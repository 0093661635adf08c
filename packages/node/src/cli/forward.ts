// `quorate forward`: copies a feed, a stream or a topic to another place, exactly once and in order.
import type { Command } from "@commander-js/extra-typings";
import { utf8 } from "@quorate/machine";
import { type Endpoint, type ForwardCounts, forward } from "@quorate/redis";
import { type Address, type Instruments, parseAddress } from "@quorate/server";
import { EXIT, UsageError } from "./base/exit-code.ts";
import type { Context } from "./base/io.ts";
import { hostAndPort, list, METRICS_HELP, text, wholeNumber } from "./base/options.ts";
import { untilStopped } from "./base/until-stopped.ts";

const PROGRESS_MS = 5000;
const SASL = ["plain", "scram-sha-256", "scram-sha-512"];

const HELP = `
Addresses:
  redis://SERVERS[/DATABASE]/feed/NAME     a feed of a cluster; only as a source
  redis://SERVERS[/DATABASE]/stream/KEY    a stream of a cluster or a Redis server
  redis://SERVERS[/DATABASE]               the keys of a cluster or a Redis server; only as the target of a feed
  kafka://SERVERS/TOPIC[?sasl=MECHANISM]   a topic; needs the package kafkajs

SERVERS is [user[:password]@]host:port[,host:port...]. Use rediss:// and kafkas:// for TLS, and NODE_EXTRA_CA_CERTS for your own
authority. Other users of the machine can see a password in an address: prefer FORWARD_SOURCE_PASSWORD and FORWARD_TARGET_PASSWORD.

The target stores the position together with the data, so the connector can be stopped or killed at any time. A second connector with
the same name stops the first one.

Exit codes:
  ${EXIT.ok} stopped by a signal, or caught up; ${EXIT.failed} a gap, a refused entry, or another connector has taken over
  ${EXIT.notFound} no such feed or topic; ${EXIT.unavailable} --retry-for has passed; ${EXIT.notAllowed} access denied; ${EXIT.configuration} another source, or kafkajs is missing

Examples:
  quorate forward redis://a1:7001,a2:7001/feed/users redis://b1:7001,b2:7001
  quorate forward redis://edge:7001/stream/readings redis://centre:7001/stream/readings --name site-7 --trim
  quorate forward redis://a1:7001/feed/orders kafka://broker:9092/orders`;

export function addForward(program: Command, context: Context): void {
  program
    .command("forward")
    .description("copy a feed, a stream or a Kafka topic to another place, exactly once and in order")
    .argument("<source>", "address of a feed, a stream or a topic", text)
    .argument("<target>", "address of a cluster, a Redis server, a stream or a topic", text)
    .option("--name <name>", "name of the position in the target (default: that of the feed, stream or topic)", text)
    .option("--trim", "remove forwarded entries from the source; only if it has no other reader")
    .option("--replace", "start over if the target has keys with the feed's prefix, or the position of another source")
    .option("--accept-gaps", "report lost entries and continue, instead of stopping")
    .option("--skip <ids>", "leave out the transactions that begin with these entries", list(text))
    .option("--catch-up", "end when the source has no more entries")
    .option(
      "--retry-for <seconds>",
      "exit after failures that last this long (default: never)",
      wholeNumber(0, 2 ** 31),
    )
    .option("--metrics <host:port>", METRICS_HELP, hostAndPort)
    .addHelpText("after", HELP)
    .action(async (from, to, options) => {
      const source = readEndpoint(from, context.env["FORWARD_SOURCE_PASSWORD"]);
      const target = readEndpoint(to, context.env["FORWARD_TARGET_PASSWORD"]);
      const { acceptGaps = false, catchUp = false, name, replace = false, skip = [], trim = false } = options;
      checkPair(source, target, trim);
      const counts: ForwardCounts = {
        entries: 0,
        bytes: 0,
        behind: 0,
        oldestAt: 0,
        isConnected: false,
        retries: 0,
        gaps: 0,
        splits: 0,
      };
      const report = (message: string): void => context.stderr(`${message}\n`);
      const retryMs = 1000 * (options.retryFor ?? Infinity);
      const settings = { source, target, name, trim, replace, acceptGaps, skip, catchUp, retryMs, report };
      let shown = "";
      await untilStopped(context, {
        run: (signal) => forward({ ...settings, signal }, counts),
        show() {
          if (counts.isConnected && progress(counts) !== shown) report((shown = progress(counts)));
        },
        showMs: PROGRESS_MS,
        metrics: options.metrics,
        measure: (instruments) => measure(instruments, counts),
      });
      context.stdout(`${progress(counts)}\n`);
    });
}

function checkPair(source: Endpoint, target: Endpoint, trims: boolean): void {
  if (source.kind === "keys") throw new UsageError("the source must end in /feed/NAME or /stream/KEY, or be a topic");
  if (target.kind === "feed") throw new UsageError("a feed cannot be a target; to apply a feed, give only the servers");
  if (target.kind === "keys" && source.kind !== "feed")
    throw new UsageError("only a feed can be applied to keys; end the target in /stream/KEY");
  if (source.kind === "kafka" && target.kind === "kafka")
    throw new UsageError("one side must be a cluster or a Redis server");
  if (source.kind === "kafka" && trims)
    throw new UsageError("--trim does not apply to Kafka; set the retention of the topic");
}

const lagSeconds = ({ oldestAt }: ForwardCounts): number =>
  oldestAt === 0 ? 0 : Math.max(0, Date.now() - oldestAt) / 1000;

function progress(counts: ForwardCounts): string {
  const lag =
    counts.behind === 0 ? "caught up" : `${counts.behind} entries and ${lagSeconds(counts).toFixed(1)} s behind`;
  return `forwarded ${counts.entries} entries (${(counts.bytes / 2 ** 20).toFixed(1)} MiB), ${counts.isConnected ? lag : "not connected"}`;
}

function measure({ counterOf, gauge }: Instruments, counts: ForwardCounts): void {
  counterOf("forward_entries_total", "Entries that the target has stored.", (set) => set(counts.entries));
  counterOf("forward_bytes_total", "Size of the entries that the target has stored.", (set) => set(counts.bytes));
  counterOf("forward_retries_total", "Failures after which the connector connected again.", (set) =>
    set(counts.retries),
  );
  counterOf("forward_gaps_total", "Gaps that the connector has skipped.", (set) => set(counts.gaps));
  counterOf("forward_splits_total", "Writes that ended inside a transaction.", (set) => set(counts.splits));
  gauge("forward_connected", "1 if both sides answer.", (set) => set(Number(counts.isConnected)));
  gauge("forward_lag_entries", "Entries that the target lacks, as of the last read.", (set) => set(counts.behind));
  gauge("forward_lag_seconds", "Age of the oldest entry that was read and not stored.", (set) =>
    set(lagSeconds(counts)),
  );
}

function readServer(text: string, defaultPort: number): Address | undefined {
  const address = parseAddress(text) ?? parseAddress(`${text}:${defaultPort}`);
  return address?.port === 0 || /[@?#]/.test(text) ? undefined : address;
}

function readEndpoint(address: string, secret = ""): Endpoint {
  const invalid = (): UsageError =>
    new UsageError(
      `${address.replace(/\/\/.*@/, "//…@")} is not the address of a feed, a stream, a cluster or a topic`,
    );
  const decoded = (part = ""): string => {
    try {
      return decodeURIComponent(part);
    } catch {
      throw invalid();
    }
  };
  const [, scheme, tls, user, password, hosts = "", path = ""] =
    /^(redis|kafka)(s?):\/\/(?:([^:@/]*)(?::([^/]*))?@)?([^/]+)(.*)$/.exec(address) ?? [];
  const addresses = hosts.split(",").map((host) => readServer(host, scheme === "kafka" ? 9092 : 6379));
  if (!addresses.every((each) => each !== undefined)) throw invalid();
  const servers = { addresses, tls: tls === "s", user: decoded(user), password: decoded(password) || secret };
  if (scheme === "kafka") {
    const [, name, sasl = "plain"] = /^\/([\w.-]{1,170})(?:\?sasl=(.*))?$/.exec(path) ?? [];
    if (name === undefined || !SASL.includes(sasl)) throw invalid();
    return { ...servers, kind: "kafka", name, sasl };
  }
  const [matched, database = "0", kind = "keys", name] =
    /^(?:\/(\d{1,4}))?(?:\/(feed|stream)\/(.+)|\/)?$/.exec(path) ?? [];
  if (matched === undefined) throw invalid();
  return {
    ...servers,
    kind: kind as "feed" | "stream" | "keys",
    database: Number(database),
    name: utf8(decoded(name)),
  };
}
