// `quorate member`: lists and changes the members through the HTTP API of a replica.
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { type Command, Option } from "@commander-js/extra-typings";
import type { MemberChange, MemberChanged, MemberChangeRequest, MemberPlan, MembersReport } from "@quorate/client/api";
import { operatorsVote, STAKE_TOTAL_MAX } from "@quorate/core";
import { memberCommand, newSeed, parseJoinToken, printJoinToken, tokenKeyOf } from "@quorate/server";
import { EXIT, UsageError } from "./base/exit-code.ts";
import { type Context, commandName } from "./base/io.ts";
import { hostAndPort, JSON_HELP, text, wholeNumber } from "./base/options.ts";
import { bodyOf, Remote, RemoteError, type RemoteOptions } from "./base/remote.ts";
import { postUntilPrepared } from "./base/until-prepared.ts";
import { joiningText, printChanged, printMembers, printPlan, printVote } from "./member/print.ts";
import { withRemoteOptions } from "./remote-commands.ts";

const MINUTES_MAX = 30 * 24 * 60;
const PROGRESS_MS = 1000;
const FORCE_HELP = "proceed even if the cluster tolerates fewer failures afterwards, or has no quorum";
const KINDS: readonly MemberChange["kind"][] = ["add", "replace", "remove", "set"];

interface Options extends RemoteOptions {
  readonly json?: true;
  readonly force?: true;
  readonly as?: string;
  readonly stake?: number;
  readonly address?: string;
  readonly minutes?: number;
  readonly spare?: number;
  readonly observer?: true;
  readonly from?: string;
  readonly wait?: true;
}

const stake = () => new Option("--stake <stake>", "its weight in a quorum").argParser(wholeNumber(1, STAKE_TOTAL_MAX));
const successor = () => new Option("--as <name>", "name of the new member (default: the same name)").argParser(text);
const address = () => new Option("--address <host:port>", "its address for the other members").argParser(hostAndPort);
const spare = () =>
  new Option("--spare <seconds>", "make it a spare, which replaces a member that has been down for this long")
    .argParser(wholeNumber(1, 60 * MINUTES_MAX))
    .conflicts("stake");
const observer = () =>
  new Option("--observer", "the replica follows the log, and counts in no quorum").conflicts(["stake", "spare"]);
const feeders = () =>
  new Option("--from <names>", "for an observer: the observers that feed it, with commas").argParser(text);
const minutes = () =>
  new Option("--minutes <n>", "how long the token is valid (default: 60)").argParser(wholeNumber(1, MINUTES_MAX));
const wait = () =>
  new Option("--wait", "then show its progress on standard error, until it is a member").conflicts([
    "observer",
    "spare",
  ]);

export function addMember(program: Command, context: Context): void {
  const member = program
    .command("member")
    .description("list, add, replace and remove the members of a running cluster")
    .addHelpText(
      "after",
      `
Ask any ready replica. add and replace print a token as their last line; quorate join uses it on the new machine.
A change that lowers the number of members that may fail needs --force. See docs/members.md.

Exit codes:
  ${EXIT.ok} done; ${EXIT.failed} refused, and nothing changed; ${EXIT.notFound} no such member; ${EXIT.unavailable} no quorum, and nothing changed;
  ${EXIT.indeterminate} the outcome is not known: see member list; ${EXIT.notAllowed} not allowed

--json prints the response of /v1/members; /openapi.json describes it. add and replace also print tokenKey.

Examples:
  quorate member plan replace r3
  quorate member replace r3 --url http://127.0.0.1:8001
  quorate member add edge1 --observer
  quorate join "$(quorate member add r6 | tail -1)" --dir r6`,
    );
  const verb = (name: string, description: string) =>
    withRemoteOptions(member.command(name).description(description)).option("--json", JSON_HELP);
  const changing = (kind: MemberChange["kind"], description: string, ...own: readonly Option[]): void => {
    const command = verb(kind, description).argument("<name>", "name of the member", text);
    for (const option of own) command.addOption(option);
    command
      .option("--force", FORCE_HELP)
      .action((name, options) => change(changeOf(kind, name, options), options, context));
  };
  verb("list", "show the members, the spares and the observers").action((options) => list(options, context));
  verb("plan", "show what the cluster tolerates before, during and after a change; change nothing")
    .argument("<change>", KINDS.join(", "))
    .argument("<name>", "name of the member")
    .addOption(successor())
    .addOption(stake())
    .addOption(address())
    .action((kind, name, options) => plan(kind, name, options, context));
  changing(
    "add",
    "invite a new member, and print its token",
    stake(),
    spare(),
    observer(),
    feeders(),
    minutes(),
    wait(),
  );
  changing("replace", "invite a new member that takes the place of this one", successor(), stake(), minutes());
  changing("remove", "remove a member or an observer; its replica stops");
  changing("set", "change the address or the stake of a member", address(), stake());
  verb("cancel", "cancel an invitation, or remove a joining member or a spare")
    .argument("<name>", "name of the new member", text)
    .action(async (name, options) => {
      const body = await cancel(new Remote(options, context.env), name);
      const done = `${name} cannot become a member any more. If it runs, stop it.`;
      const line = body.vote === undefined ? done : printVote(body.vote, commandName(context.env));
      context.stdout(`${options.json ? JSON.stringify(body) : line}\n`);
    });
}

async function cancel(remote: Remote, name: string): Promise<{ readonly vote?: number }> {
  if (remote.signs && bodyOf<MembersReport>(await remote.get("/v1/members")).fault.byzantine > 0)
    return { vote: await openVote(remote, `cancel ${name}`, ["MEMBER.CANCEL", name]) };
  return bodyOf(await remote.delete(`/v1/members/joining/${encodeURIComponent(name)}`));
}

async function openVote(remote: Remote, subject: string, command: readonly string[]): Promise<number> {
  const response = await remote.post("/v1/commands", { words: operatorsVote(subject, command) });
  return bodyOf<{ readonly reply: number }>(response).reply;
}

/**
 * Throws unless `command`, which the contacted replica has composed for the user to sign, makes exactly the requested change of
 * the members. Otherwise a Byzantine replica could get the user's signature for another change, or for a join token that it has
 * made itself.
 */
function checkCommand(request: MemberChangeRequest, command: readonly string[]): void {
  // The usual stake is known only from the untrusted replica, so the lowest stake is the only safe default.
  if (isDeepStrictEqual(command, memberCommand(request, 1))) return;
  const todo = request.kind === "add" && request.stake === undefined ? "give --stake, or ask" : "ask";
  throw new RemoteError("failed", `the replica proposed another change; ${todo} another one`);
}

function changeOf(
  kind: MemberChange["kind"],
  name: string,
  { address, as, from, observer, spare, stake }: Options,
): MemberChange {
  if (observer === true) return { kind: "observe", name, ...(from === undefined ? {} : { feeders: from.split(",") }) };
  if (from !== undefined) throw new UsageError("--from needs --observer");
  if (kind === "set" && (address ?? stake) === undefined) throw new UsageError("give --address or --stake");
  // JSON omits the fields without a value, and the replica refuses those that do not fit the change.
  return { kind, name, successor: as, stake, address, spareAfterMs: spare && 1000 * spare } as MemberChange;
}

async function list(options: Options, context: Context): Promise<void> {
  const report = bodyOf<MembersReport>(await new Remote(options, context.env).get("/v1/members"));
  context.stdout(options.json ? `${JSON.stringify(report)}\n` : printMembers(report));
}

async function plan(word: string, name: string, options: Options, context: Context): Promise<void> {
  const kind = KINDS.find((known) => known === word);
  if (kind === undefined)
    throw new UsageError(`give a change (${KINDS.join(", ")}) and a name, as in: quorate member plan remove r3`);
  const response = await new Remote(options, context.env).post("/v1/members/plan", changeOf(kind, name, options));
  const planned = bodyOf<MemberPlan>(response);
  const lines = [...printPlan(planned), ...planned.risks.map(({ text }) => `needs --force: ${text}`)];
  context.stdout(`${options.json ? JSON.stringify(planned) : lines.join("\n").trimEnd()}\n`);
}

async function change(wanted: MemberChange, options: Options, context: Context): Promise<void> {
  const lifetime = options.minutes === undefined ? {} : { ttlMs: options.minutes * 60_000 };
  // A Byzantine replica that made the token could join with it, and would have two seats.
  const seed = newSeed();
  const own = wanted.kind === "remove" || wanted.kind === "set" ? {} : { tokenKey: tokenKeyOf(seed) };
  const request: MemberChangeRequest = { ...wanted, ...lifetime, ...own, force: options.force === true };
  const remote = new Remote(options, context.env);
  const response = await postUntilPrepared(() => remote.post("/v1/members", request), context);
  const { command, ...answer } = bodyOf<MemberChanged>(response);
  if (command !== undefined) checkCommand(request, command);
  const vote = command === undefined ? answer.vote : await openVote(remote, `${wanted.kind} ${wanted.name}`, command);
  const changed = { ...answer, vote, ...own, invitation: answer.invitation && withSeed(answer.invitation, seed) };
  context.stdout(
    options.json ? `${JSON.stringify(changed)}\n` : printChanged(request, changed, commandName(context.env)),
  );
  if (options.wait !== true) return;
  await showProgress(remote, changed, context).catch((error: unknown) => {
    if (!(error instanceof RemoteError && error.code === "unavailable")) throw error;
    const message = `the invitation stands, and quorate member list shows its progress: ${error.message}`;
    throw new RemoteError("failed-after-effect", message, error);
  });
}

/**
 * Prints the progress of an invited replica until it is a member. If the cluster does not list the replica as joining, that is
 * not always a failure: the replica is not listed before the operators have approved its invitation, or just after a change of
 * the members.
 */
async function showProgress(remote: Remote, { epoch, invitation }: MemberChanged, context: Context): Promise<void> {
  const { expiresAt, name } = invitation!;
  for (let shown = "", before = epoch; ; await sleep(PROGRESS_MS)) {
    const report = bodyOf<MembersReport>(await remote.get("/v1/members"));
    const joining = report.joining.find((replica) => replica.name === name);
    if (joining !== undefined) {
      const line = `${name}: ${joiningText(joining)}\n`;
      if (line !== shown) context.stderr((shown = line));
    } else if (report.members.some((member) => member.name === name)) {
      context.stderr(`${name} is a member in epoch ${report.epoch}.\n`);
      return;
    } else if (report.epoch === before && (shown !== "" || Date.now() > expiresAt))
      throw new RemoteError("failed", `${name} was cancelled, or its token has expired; invite it again`);
    before = report.epoch;
  }
}

function withSeed(invitation: NonNullable<MemberChanged["invitation"]>, seed: Uint8Array): MemberChanged["invitation"] {
  const token = parseJoinToken(invitation.token);
  if (token === undefined) throw new RemoteError("failed", "the replica sent an invalid token; ask another one");
  return { ...invitation, token: printJoinToken({ ...token, seed }) };
}
