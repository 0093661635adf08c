// `quorate level`: shows and raises the feature level through the HTTP API of a replica.
import type { Command } from "@commander-js/extra-typings";
import type { LevelReport, StatusReport } from "@quorate/client/api";
import { operatorsVote } from "@quorate/core";
import { EXIT } from "./base/exit-code.ts";
import { type Context, commandName } from "./base/io.ts";
import { JSON_HELP, wholeNumber } from "./base/options.ts";
import { bodyOf, Remote, RemoteError, type RemoteOptions } from "./base/remote.ts";
import { columns } from "./base/text.ts";
import { printVote } from "./member/print.ts";
import { withRemoteOptions } from "./remote-commands.ts";

interface Options extends RemoteOptions {
  readonly json?: true;
  readonly force?: true;
}

export function addLevel(program: Command, context: Context): void {
  const level = program
    .command("level")
    .description("show the feature level of a cluster, or raise it after an upgrade")
    .addHelpText(
      "after",
      `
Upgrade the members one at a time, and the spares and the observers, then raise the level. Until then, all replicas behave
as the earlier version does, and can return to that version. A raise cannot be undone.
A version with the same level needs no raise. See docs/upgrades.md.

Exit codes:
  ${EXIT.ok} done; ${EXIT.failed} refused, and nothing changed; ${EXIT.unavailable} no quorum, and nothing changed;
  ${EXIT.indeterminate} the outcome is not known: see quorate level; ${EXIT.notAllowed} not allowed

--json prints one object:
  show:  { current, possible, build, members: [{ name, level }], observers: [{ name, level }] }
  raise: { level }, in Byzantine mode also { vote }

Examples:
  quorate level
  quorate level raise --url http://127.0.0.1:8001`,
    );
  withRemoteOptions(
    level.command("show", { isDefault: true }).description("show the level, and what the members support"),
  )
    .option("--json", JSON_HELP)
    .action(async (options) => {
      const status = bodyOf<StatusReport>(await new Remote(options, context.env).get("/v1/status"));
      context.stdout(`${options.json ? JSON.stringify(status.level) : printLevel(status, commandName(context.env))}\n`);
    });
  withRemoteOptions(level.command("raise").description("raise the level; earlier versions cannot run afterwards"))
    .argument("[level]", "the new level (default: the highest that all members support)", wholeNumber(1, 1_000_000))
    .option("--force", "raise the level even if a member is down, or an observer lacks the level")
    .option("--json", JSON_HELP)
    .action((wanted, options) => raise(wanted, options, context));
}

const isDown = ({ members }: StatusReport, member: string): boolean =>
  members.some(({ name, recovers, self, up }) => name === member && (recovers || !(self || up)));

const lacking = (replicas: LevelReport["members"], wanted: number): string =>
  replicas.flatMap(({ level, name }) => (level < wanted ? name : [])).join(", ");

/**
 * Returns the feature level that `quorate level raise` uses by default. If no member or observer supports more than the current
 * level, that is the current level. Otherwise it is the highest level that all members support, but at least the current level
 * plus one.
 */
function aimOf({ level: { current, members, observers, possible } }: StatusReport): number {
  return [...members, ...observers].some(({ level }) => level > current) ? Math.max(possible, current + 1) : current;
}

function printLevel(status: StatusReport, command: string): string {
  const { current, members, observers } = status.level;
  const aim = aimOf(status);
  const rows = [
    ...members.map(({ level, name }) => [name, String(level), isDown(status, name) ? "down" : "up"]),
    ...observers.map(({ level, name }) => [name, String(level), "observer"]),
    ...status.spares.map(({ name }) => [name, "unknown", "spare"]),
  ];
  const behind = lacking([...members, ...observers], aim);
  const next =
    behind === ""
      ? `All members support level ${aim}. To use it, run: ${command} level raise`
      : `Level ${aim} needs an upgrade of ${behind}.`;
  const advice = aim === current ? "No member supports a higher level." : next;
  return [`level ${current}`, "", ...columns([["member", "supports", "state"], ...rows]), "", advice].join("\n");
}

/** Returns one message for each risk of raising the feature level now. If there is any, the raise needs `--force`. */
function risksOf(status: StatusReport, level: number): readonly string[] {
  const down = status.level.members.flatMap(({ name }) => (isDown(status, name) ? name : [])).join(", ");
  const behind = lacking(status.level.observers, level);
  return [
    down && `a member that is down may return with an earlier version, and then cannot start; start ${down} first`,
    behind && `an observer without level ${level} stops at the raise; upgrade ${behind} first`,
  ].filter((risk) => risk !== "");
}

/**
 * Runs a command and returns undefined. In Byzantine mode, it opens a vote of the operators on the command instead, and returns
 * the ID of that vote.
 */
async function administer(
  remote: Remote,
  status: StatusReport,
  title: string,
  words: string[],
): Promise<number | undefined> {
  const isByzantine = status.cluster.fault.byzantine > 0;
  const request = { words: isByzantine ? operatorsVote(title, words) : words };
  const { reply } = bodyOf<{ readonly reply: number }>(await remote.post("/v1/commands", request));
  return isByzantine ? reply : undefined;
}

async function raise(wanted: number | undefined, options: Options, context: Context): Promise<void> {
  const remote = new Remote(options, context.env);
  const status = bodyOf<StatusReport>(await remote.get("/v1/status"));
  const { current, members, possible } = status.level;
  const level = wanted ?? aimOf(status);
  const print = (text: string, facts: object): void =>
    context.stdout(`${options.json ? JSON.stringify(facts) : text}\n`);
  // A replica that is not ready may know only an old state.
  if (!status.ready) throw new RemoteError("unavailable", `${status.replica.name} is not ready; see quorate explain`);
  if (level === current) return print(`The cluster has level ${level} already.`, { level });
  if (level < current)
    throw new RemoteError("failed", `the cluster has level ${current}, and a level cannot be lowered`);
  if (level > possible)
    throw new RemoteError(
      "failed",
      `level ${level} needs an upgrade of ${lacking(members, level)}. Nothing has changed`,
    );
  const risks = risksOf(status, level);
  if (risks.length > 0 && options.force !== true)
    throw new RemoteError(
      "needs-force",
      `${risks.join(". ")}. Nothing has changed. If it is intended, repeat it with --force`,
    );
  const vote = await administer(remote, status, `raise the feature level to ${level}`, ["LEVEL.RAISE", String(level)]);
  if (vote !== undefined) print(printVote(vote, commandName(context.env)), { level: current, vote });
  else print(`The cluster has level ${level}. Versions without that level cannot run in it any more.`, { level });
}
