// `quorate call`, `status` and `explain`: send one request to the HTTP API of a replica and print the response.
import type { Command } from "@commander-js/extra-typings";
import type {
  Answer,
  CommandRequest,
  Diagnostic,
  ExplainReport,
  JsonReply,
  MemberReport,
  Problem,
  StatusReport,
} from "@quorate/client/api";
import { printTolerance, stakeWords } from "@quorate/core";
import { byteString, printReply, type Reply, utf8 } from "@quorate/machine";
import { isUndecided, printDuration, printTransfer } from "@quorate/replica";
import { EXIT, exitCodeOf } from "./base/exit-code.ts";
import type { Context } from "./base/io.ts";
import { JSON_HELP } from "./base/options.ts";
import { problemError, Remote, withSignInAdvice } from "./base/remote.ts";
import { columns, memberColumns, printWindow } from "./base/text.ts";
import { withHashedSecrets } from "./base/user-key.ts";

export const URL_HELP = "HTTP API of a replica (QUORATE_URL; default: the local cluster, ports 8001 to 8009)";
export const USER_HELP = "user name, for a password or a key (QUORATE_USER)";
export const TOKEN_HELP = "token or password; other users of the machine can see flags, so prefer QUORATE_TOKEN";

export function withRemoteOptions<Args extends unknown[]>(
  command: Command<Args>,
): Command<Args, { url?: string; user?: string; token?: string }> {
  return command
    .option("--url <url>", URL_HELP)
    .option("--user <name>", USER_HELP)
    .option("--token <token>", TOKEN_HELP);
}

export function addStatus(program: Command, context: Context): void {
  program
    .command("status")
    .description("show members, rounds, commits, lag, and whether a quorum is reachable")
    .option("--url <url>", URL_HELP)
    .option("--user <name>", USER_HELP)
    .option("--token <token>", TOKEN_HELP)
    .option("--json", JSON_HELP)
    .addHelpText(
      "after",
      `
Exit codes:
  ${EXIT.ok} the replica is ready; ${EXIT.unavailable} it is not ready, or no replica responded

--json prints the response of /v1/status:
  { version, cluster { id, fault, window, stake, quorum },
    replica { name, index, uptimeSeconds, incarnation, durability },
    mode, ready, quorum { reachable, voting, needed, reached }, backlog { bytes, isFull },
    transfer { commitIndex, bytes, doneBytes, fetchedBytes, bytesPerSecond, remainingMs, sources },
    round, ownRound, undecidedRound, commitIndex, appliedIndex, logTime,
    storage { logBytes, flushedIndex, pressure, encryption { key, remaining } },
    servers: [{ name, address, connections }],
    members: [{ name, index, stake, self, up, recovers, canVote, backlogMs, round, silentMs, rttMs,
      clockOffsetMs, ownsSlots, isIgnored, hasOtherState, equivocations, deadLinks, detourBlocks, forwardedBytes }],
    observers, feeders: [{ name, number, self, up }], ageMs }

Examples:
  quorate status
  quorate status --url http://127.0.0.1:8003 --json`,
    )
    .action(async (options) => {
      const response = await new Remote(options, context.env).get("/v1/status");
      if (response.status !== 200) throw problemError(response);
      const report = response.body as StatusReport;
      context.stdout(options.json ? `${JSON.stringify(report)}\n` : printStatus(report, response.url));
      if (!report.ready) context.exitCode = EXIT.unavailable;
    });
}

function printStatus(report: StatusReport, url: string): string {
  const { cluster, replica, quorum, storage } = report;
  const { atLeast, atMost, isWeighted, print } = stakeWords(report.members);
  const pressure = storage.pressure === "none" ? "" : `; disk pressure ${storage.pressure}`;
  const feeders = report.feeders.map(({ name, up }) => (up ? name : `${name} (down)`));
  const voting = quorum.voting < quorum.reachable ? `${atMost(quorum.voting)} voting, ` : "";
  return [
    `${replica.name} at ${url}: ${report.ready ? "ready" : "NOT ready; run quorate explain for the reason"}`,
    "",
    ...columns([
      ["cluster id", cluster.id],
      ["size", `${print(atMost(cluster.stake))}, ${printTolerance(report.members, cluster.fault)}`],
      report.ageMs === null
        ? ["quorum", `${print(atMost(quorum.reachable))} reachable, ${voting}${atLeast(quorum.needed)} needed`]
        : [
            "observer",
            `last up to date ${printDuration(report.ageMs)} ago${feeders.length > 0 ? `; fed by ${feeders.join(", ")}` : ""}`,
          ],
      ...(report.observers.length > 0 ? [["feeds", report.observers.map(({ name }) => name).join(", ")]] : []),
      ["mode", report.mode],
      ...(report.transfer === undefined ? [] : [["snapshot", printTransfer(report.transfer)]]),
      ...[...report.members, ...report.learners].flatMap(({ name, transfer }) =>
        transfer ? [["snapshot", `${name} copies the state: ${printTransfer(transfer)}`]] : [],
      ),
      [
        "version",
        `${report.version}, up to level ${report.level.build}; the cluster has level ${report.level.current}`,
      ],
      ["commit", `${report.appliedIndex} applied, ${report.commitIndex} decided`],
      ["round", `${report.round}; decided below ${report.undecidedRound}`],
      ...(cluster.window > 1 ? [["window", printWindow(cluster.window)]] : []),
      ["log", `${(storage.logBytes / 2 ** 20).toFixed(0)} MiB, durability ${replica.durability}${pressure}`],
      ...(storage.encryption === undefined ? [] : [["encryption", `key ${storage.encryption.key}`]]),
      ["uptime", printDuration(replica.uptimeSeconds * 1000)],
      ...report.servers.map(({ name, address, connections }) => [name, `${address}, ${connections} connections`]),
    ]),
    "",
    ...memberColumns(
      [["member", "stake", "state", "round", "last message", "round trip", "clock"], ...report.members.map(memberRow)],
      isWeighted,
    ),
    "",
  ].join("\n");
}

/** Each busy member has a shorter backlog now and then. */
const SHOWN_BACKLOG_MS = 1000;

function memberRow(member: MemberReport): readonly string[] {
  const { clockOffsetMs, equivocations, hasOtherState, isIgnored, name, round, rttMs, self, silentMs, stake, up } =
    member;
  const states = [
    self ? "self" : up ? "up" : "down",
    ...(member.recovers ? ["recovers"] : (self || up) && !member.canVote ? ["not voting"] : []),
    ...(member.backlogMs >= SHOWN_BACKLOG_MS ? [`backlog of ${printDuration(member.backlogMs)}`] : []),
    ...(equivocations > 0 ? ["equivocated"] : []),
    ...(isIgnored ? ["ignored"] : []),
    ...(hasOtherState ? ["diverged"] : []),
  ];
  return [
    name,
    String(stake),
    states.join(", "),
    String(round),
    self ? "" : `${printDuration(silentMs)} ago`,
    rttMs === null ? "" : `${rttMs.toFixed(1)} ms`,
    self || clockOffsetMs === null ? "" : `${clockOffsetMs < 0 ? "" : "+"}${clockOffsetMs} ms`,
  ];
}

export function addExplain(program: Command, context: Context): void {
  program
    .command("explain")
    .description("say why the cluster is slow or stuck: missing members, quorums, and what to do")
    .option("--url <url>", URL_HELP)
    .option("--user <name>", USER_HELP)
    .option("--token <token>", TOKEN_HELP)
    .option("--json", JSON_HELP)
    .addHelpText(
      "after",
      `
Diagnostics, most severe first:
  critical  an operation is not served, or a slot is not decided
  warning   the cluster works, but tolerates fewer failures than configured
  note      for information
  A replica reports its own links only. If members disagree, ask each of them with --url.
  See docs/reference/diagnostics.md for each diagnostic.

Exit codes:
  ${EXIT.ok} no critical diagnostic; ${EXIT.unavailable} a critical diagnostic, or no replica responded

--json prints the response of /v1/explain:
  { healthy, summary,
    diagnostics: [{ kind, severity: "critical" | "warning" | "note", what, rule?, members?, forMs?, amount?, todo }],
    waiting: [{ round, because: [text] }] }

Examples:
  quorate explain
  quorate explain --url http://127.0.0.1:8003 --json`,
    )
    .action(async (options) => {
      const response = await new Remote(options, context.env).get("/v1/explain");
      if (response.status !== 200) throw problemError(response);
      const report = response.body as ExplainReport;
      context.stdout(options.json ? `${JSON.stringify(report)}\n` : printExplain(report));
      if (report.diagnostics.some(isCritical)) context.exitCode = EXIT.unavailable;
    });
}

const isCritical = ({ severity }: Diagnostic) => severity === "critical";

function printExplain({ summary, diagnostics, waiting }: ExplainReport): string {
  // If a diagnostic is critical, the summary repeats the first diagnostic after its colon, so only its start is printed.
  const lines = [diagnostics.some(isCritical) ? `${summary.split(":")[0]}.` : summary];
  for (const { severity, what, rule, forMs, todo } of diagnostics) {
    const since = forMs === undefined ? "" : ` (for ${printDuration(forMs)})`;
    lines.push("", `${severity}${since}: ${what}`, ...(rule === undefined ? [] : [`  rule: ${rule}`]), `  do: ${todo}`);
  }
  const undecided = waiting.flatMap(({ because }) => because.filter(isUndecided));
  // Without a quorum, no slot can be decided.
  const hasQuorum = diagnostics.every(({ kind }) => kind !== "no-quorum");
  if (diagnostics.some(isCritical) && hasQuorum && undecided.length > 0) {
    lines.push("", "oldest undecided slots", ...undecided.map((slot) => `  ${slot}`));
  }
  return `${lines.join("\n")}\n`;
}

export function addCall(program: Command, context: Context): void {
  program
    .command("call")
    .description("run one command on a replica: quorate call SET a 1")
    .argument("<word...>", "the command and its arguments; see docs/commands.md and docs/commands/")
    // Every word after the command's name belongs to the command, even if it looks like a flag.
    .passThroughOptions()
    .option("--url <url>", URL_HELP)
    .option("--user <name>", USER_HELP)
    .option("--token <token>", TOKEN_HELP)
    .option("--stale", "read the replica's own state, without a quorum")
    .option("--json", JSON_HELP)
    .addHelpText(
      "after",
      `
Flags go before the command: quorate call --json LRANGE list 0 -1

Exit codes:
  ${EXIT.ok} committed; ${EXIT.notFound} the reply is nil, or the lease is fenced; ${EXIT.unavailable} not applied;
  ${EXIT.indeterminate} the outcome is not known; ${EXIT.notAllowed} not allowed; ${EXIT.failed} refused, for example a wrong type;
  ${EXIT.failedAfterEffect} committed with an error, for example a script that has failed after a write

--json prints one object:
  { outcome: "committed", reply, index } or { outcome: "rejected" | "indeterminate", code, message }

Examples:
  quorate call SET a 1
  quorate call --json GET a
  QUORATE_TOKEN=… quorate call --url https://db.example:8001 GET a`,
    )
    .action(async (words, options) => {
      const remote = new Remote(options, context.env);
      const sent = remote.signs ? await withHashedSecrets(words) : words;
      const request: CommandRequest = { words: sent, ...(options.stale ? { stale: true } : {}) };
      const response = await remote.post("/v1/commands", request);
      const answer = readAnswer(response.body);
      if (answer === undefined) throw problemError(response);
      if (options.json) context.stdout(`${JSON.stringify(answer)}\n`);
      else if (answer.outcome === "committed") context.stdout(`${printJsonReply(answer.reply, words[0]!)}\n`);
      else context.stdout(`(error) ${answer.code} ${withSignInAdvice(answer.code, answer.message)}\n`);
      if (answer.outcome === "committed" && isError(answer.reply)) {
        context.stderr("the command failed after an effect, which remains; check the data before you repeat it\n");
        context.exitCode = EXIT.failedAfterEffect;
      } else if (answer.outcome === "committed") context.exitCode = answer.reply === null ? EXIT.notFound : EXIT.ok;
      else context.exitCode = answer.code === "FENCED" ? EXIT.notFound : exitCodeOf(problemError(response));
    });
}

/**
 * Extracts the outcome of a command (committed, rejected or indeterminate) from the body of an HTTP response. Returns undefined
 * if the body is an error that names no outcome.
 */
function readAnswer(body: unknown): Answer | undefined {
  const answer = body as (Answer & Partial<Omit<Problem, "outcome" | "code">>) | undefined | null;
  if (answer?.outcome === "committed") return answer;
  if (answer?.outcome !== "rejected" && answer?.outcome !== "indeterminate") return undefined;
  const message = answer.detail ?? answer.message;
  if (answer.outcome === "rejected")
    return { outcome: answer.outcome, code: answer.code, message, ...(answer.ran ? { ran: true } : {}) };
  return { outcome: answer.outcome, code: "INDETERMINATE", message };
}

// JSON does not distinguish a simple string from a bulk string. redis-cli prints these without quotes.
const SIMPLE_STRINGS: ReadonlySet<string> = new Set(["OK", "QUEUED", "PONG"]);

/** Prints a reply as redis-cli does. */
function printJsonReply(reply: JsonReply, command: string): string {
  return printReply(toReply(reply, command.toLowerCase() === "type"));
}

function toReply(json: JsonReply, isSimple: boolean): Reply {
  if (json === null) return { kind: "null" };
  if (typeof json === "boolean") return { kind: "boolean", value: json };
  if (typeof json === "number") {
    return Number.isInteger(json) ? { kind: "integer", value: json } : { kind: "double", value: json };
  }
  if (typeof json === "string") {
    return isSimple || SIMPLE_STRINGS.has(json) ? { kind: "simple", text: json } : { kind: "bulk", value: utf8(json) };
  }
  if (isList(json)) return { kind: "array", items: json.map((item) => toReply(item, false)) };
  if ("base64" in json) return { kind: "bulk", value: byteString(Buffer.from(json.base64, "base64")) };
  if ("integer" in json) return { kind: "integer", value: BigInt(json.integer) };
  if ("double" in json) return { kind: "bulk", value: utf8(json.double) };
  if ("error" in json) return { kind: "error", text: utf8(json.error) };
  return {
    kind: "map",
    entries: json.map.map(([key, value]) => [toReply(key, false), toReply(value, false)] as const),
  };
}

const isError = (json: JsonReply): boolean => typeof json === "object" && json !== null && "error" in json;

function isList(json: object): json is readonly JsonReply[] {
  return Array.isArray(json);
}
