// `quorate archive`: shows which times can be restored, and which commands were committed around a time.
import type { Command } from "@commander-js/extra-typings";
import { commandTable, globOf, PATTERN_BYTES_MAX, quote, utf8 } from "@quorate/machine";
import {
  ArchiveError,
  type Catalog,
  type Chain,
  compareWithUntil,
  deviceError,
  type EncryptionKeys,
  filesBetween,
  type Moment,
  REPEAT,
  readChain,
  type Until,
} from "@quorate/replica";
import { CommandDescriber, type DescribedCommand } from "./archive/commands.ts";
import { catalogOf, PLACE_HELP, timeOrCommit } from "./archive/place.ts";
import { loadCluster } from "./archive/rewind.ts";
import { UsageError } from "./base/exit-code.ts";
import type { Context } from "./base/io.ts";
import { JSON_HELP, text, wholeNumber } from "./base/options.ts";
import { withS3Options } from "./base/s3.ts";
import { columns, counted } from "./base/text.ts";
import { keysOf, withKeyOptions } from "./encryption.ts";

const SECONDS_MAX = 31 * 86_400;
const LINES_MAX = 100_000;
/** The number of keys of one command that are printed. The filter sees all keys. */
const SHOWN_KEYS = 3;
/** The bytes of one key that are printed. */
const SHOWN_KEY_BYTES = 100;

export function addArchive(program: Command, context: Context): void {
  const archive = program
    .command("archive")
    .description("find the time to which quorate restore should return")
    .addHelpText(
      "after",
      `
A replica with scheduled backups archives its commits beside them. Both commands read only those files, and need no cluster.

Examples:
  quorate archive ranges /backups
  quorate archive commands s3://backups/shop/ --around 2027-01-31T12:00:00Z --command flushall`,
    );
  withS3Options(
    archive
      .command("ranges")
      .description("list the ranges of time that can be restored")
      .argument("<place>", PLACE_HELP, text)
      .option("--json", JSON_HELP),
  )
    .addHelpText("after", "\nThe command reads only the names of the files. quorate restore checks their content.")
    .action(async (place, options) => printRanges(await catalogOf(place, options, context), options.json, context));
  withS3Options(
    withKeyOptions(
      archive
        .command("commands")
        .description("list the archived commands around a time, with their commits, users and keys")
        .argument("<place>", PLACE_HELP, text)
        .option("--around <time|commit>", "the middle of the list (default: the end of the archive)", timeOrCommit)
        .option("--seconds <count>", "how far to look before and after", wholeNumber(0, SECONDS_MAX), 60)
        .option("--command <name>", "only this command, even inside a transaction", text)
        .option("--user <name>", "only commands of this user", text)
        .option("--key <pattern>", "only commands with a key that matches, as in order:*", text)
        .option(
          "--limit <count>",
          "the most commands to print; those nearest to the middle",
          wholeNumber(1, LINES_MAX),
          100,
        )
        .option("--json", JSON_HELP),
    ),
  )
    .addHelpText(
      "after",
      `
It prints no argument except keys, so it prints no password and no value. A script shows the keys that it declares, but not the
commands that it calls. To restore the state before a command, give quorate restore --until its commit minus 1.`,
    )
    .action(async (place, { around, json, limit, seconds, ...options }) => {
      const matches = filterOf(options);
      const search = { around, limit, matches, withinMs: 1000 * seconds, keys: await keysOf(options, context) };
      const { commands, omitted } = await findCommands(await catalogOf(place, options, context), search, context).catch(
        (error: unknown) => {
          throw deviceError(`read ${place}`, error, REPEAT);
        },
      );
      printCommands(commands, json, context);
      if (omitted > 0) context.stderr(`${counted(omitted, "more command")} left out; add a filter, or raise --limit\n`);
    });
}

const isoOf = (time: number): string => new Date(time).toISOString();

function printRanges({ bare, ranges }: Catalog, json: boolean | undefined, context: Context): void {
  const momentOf = ({ index, time }: Moment) => ({ time: isoOf(time), commit: index });
  const report = {
    ranges: ranges.map(({ from, place, to }) => ({ from: momentOf(from), to: momentOf(to), folder: place.locate() })),
    backupsWithoutArchive: bare.map(({ entry, place }) => place.locate(entry.name)),
  };
  if (json) {
    context.stdout(`${JSON.stringify(report)}\n`);
    return;
  }
  const rows = report.ranges.map(({ folder, from, to }) => [from.time, to.time, `${from.commit}-${to.commit}`, folder]);
  const lines = [
    ...(rows.length === 0 ? ["No time can be restored."] : columns([["from", "to", "commits", "folder"], ...rows])),
    ...(bare.length === 0 ? [] : ["", "Backups without an archive:"]),
    ...report.backupsWithoutArchive.map((path) => `  ${path}`),
  ];
  context.stdout(`${lines.join("\n")}\n`);
}

function filterOf(wanted: { command?: string; key?: string; user?: string }): (command: DescribedCommand) => boolean {
  const name = wanted.command?.toUpperCase();
  const pattern = wanted.key && utf8(wanted.key);
  if (pattern !== undefined && pattern.length > PATTERN_BYTES_MAX)
    throw new UsageError(`--key takes a pattern of at most ${PATTERN_BYTES_MAX} bytes`);
  const fits = pattern === undefined ? undefined : globOf(pattern);
  return ({ keys, names, user }) =>
    (name === undefined || names.includes(name)) &&
    (wanted.user === undefined || user === wanted.user) &&
    (fits === undefined || keys.some((key) => fits(key)));
}

interface Search {
  readonly around: Until | undefined;
  readonly withinMs: number;
  readonly limit: number;
  readonly keys: EncryptionKeys | undefined;
  matches(command: DescribedCommand): boolean;
}

/** Returns the matching commands that are nearest to the middle of the search, in the order of the log. */
async function findCommands(
  { chains, where }: Catalog,
  { around, keys, limit, matches, withinMs }: Search,
  context: Context,
): Promise<{ readonly commands: readonly DescribedCommand[]; readonly omitted: number }> {
  // A chain can be read from a file 0 on, which has the genesis.
  const readable = chains
    .map(({ files, place }) => ({ place, files: files.slice(files.findIndex(({ number }) => number === 0)) }))
    .filter(({ files }) => files[0]!.number === 0)
    .sort((left, right) => left.files[0]!.index - right.files[0]!.index);
  const middle = around ?? { kind: "commit", index: Math.max(...readable.map(({ files }) => files.at(-1)!.index)) };
  const time = await timeOf(middle, readable, keys);
  const from = time - withinMs;
  const to = time + withinMs;
  const near = readable.flatMap((chain) => filesBetween(chain, from, to).map((run) => ({ chain, ...run })));
  if (Number.isNaN(time) || near.length === 0)
    throw new ArchiveError(
      "not-found",
      `${where} has no archive near that point; quorate archive ranges lists the times`,
    );
  let before = [] as DescribedCommand[];
  let after = [] as DescribedCommand[];
  let count = 0;
  let last = 0;
  // Several members can have archived the same commits.
  for (const { chain, end, first: start } of near) {
    const files = chain.files.slice(0, end);
    const first = files.findIndex((file, at) => at >= start && file.index > last);
    if (first < 0) continue;
    if (last > 0 && chain.files[0]!.index > last)
      context.stderr(`the archive lacks the commits ${last + 1} to ${chain.files[0]!.index}\n`);
    const describer = await describerOf(chain, keys);
    for await (const { commits } of readChain({ ...chain, files }, keys, first))
      for (const commit of commits.filter(({ index }) => index > last)) {
        last = commit.index;
        for (const command of describer.describe(commit)) {
          if (command.time < from || command.time > to || !matches(command)) continue;
          count++;
          const shown = { ...command, keys: shownKeys(command.keys) };
          if (compareWithUntil({ index: command.commit, time: command.time }, middle) < 0) before.push(shown);
          else if (after.length < limit) after.push(shown);
          if (before.length > 2 * limit) before = before.slice(-limit);
        }
      }
  }
  after = after.slice(0, Math.max(Math.ceil(limit / 2), limit - before.length));
  const commands = [...before.slice(Math.max(0, before.length - limit + after.length)), ...after];
  return { commands, omitted: count - commands.length };
}

/** Returns the Unix time of a point; NaN if it is a commit that the chains lack. */
async function timeOf(point: Until, chains: readonly Chain[], keys: EncryptionKeys | undefined): Promise<number> {
  if (point.kind === "time") return point.time;
  const chain = chains.find(({ files }) => files[0]!.index <= point.index && files.at(-1)!.index >= point.index);
  if (chain === undefined) return Number.NaN;
  const at = chain.files.findIndex(({ index }) => index >= point.index);
  const { commits, listed } = (await readChain({ ...chain, files: chain.files.slice(0, at + 1) }, keys, at).next())
    .value!;
  return commits.find(({ index }) => index === point.index)?.unixTime ?? listed.time;
}

async function describerOf({ files, place }: Chain, keys: EncryptionKeys | undefined): Promise<CommandDescriber> {
  // The newest file 0 is the most likely one to have a current key.
  const start = files.findLast(({ number }) => number === 0)!;
  const { head } = (await readChain({ place, files: [start] }, keys).next()).value!;
  return new CommandDescriber(commandTable((await loadCluster(head.start?.genesis ?? "")).modules));
}

/** Returns the first keys in quotes, with their control characters escaped. */
function shownKeys(keys: readonly string[]): readonly string[] {
  const shown = keys
    .slice(0, SHOWN_KEYS)
    .map((key) => quote(key.slice(0, SHOWN_KEY_BYTES)) + (key.length > SHOWN_KEY_BYTES ? "..." : ""));
  return keys.length > SHOWN_KEYS ? [...shown, `and ${keys.length - SHOWN_KEYS} more`] : shown;
}

function printCommands(commands: readonly DescribedCommand[], json: boolean | undefined, context: Context): void {
  if (json) {
    context.stdout(`${JSON.stringify({ commands: commands.map((each) => ({ ...each, time: isoOf(each.time) })) })}\n`);
    return;
  }
  const rows = commands.map(({ commit, database, hasFailed, keys, names, time, user }) => [
    isoOf(time),
    String(commit),
    user === "" ? "-" : quote(utf8(user)).slice(1, -1),
    String(database),
    hasFailed ? "error" : "ok",
    names.join(" "),
    keys.join(" "),
  ]);
  const head = ["time", "commit", "user", "database", "reply", "command", "keys"];
  context.stdout(rows.length === 0 ? "No command matches.\n" : `${columns([head, ...rows]).join("\n")}\n`);
}
