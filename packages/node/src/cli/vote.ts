import { type Command, InvalidArgumentError } from "@commander-js/extra-typings";
import { importVoterKey, type Threshold, type Vote, type VoterKey, type Votes } from "@quorate/client/votes";
import { EXIT, UsageError } from "./base/exit-code.ts";
import type { Context } from "./base/io.ts";
import { JSON_HELP, text, wholeNumber } from "./base/options.ts";
import { credentialsOf, RemoteError } from "./base/remote.ts";
import { readKey, withHashedSecrets } from "./base/user-key.ts";
import { TOKEN_HELP, USER_HELP } from "./remote-commands.ts";
import { TRUST_HELP, withVotes } from "./vote/connect.ts";
import { printBallots, printVote, printVotes, toJson } from "./vote/print.ts";

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const positive = wholeNumber(1, Number.MAX_SAFE_INTEGER);

function duration(value: string): number {
  const [, amount, unit] = /^(\d+)(ms|s|m|h|d)$/.exec(value) ?? [];
  if (unit === undefined) throw new InvalidArgumentError("Give a duration such as 30s, 10m, 2h or 7d.");
  return Number(amount) * UNIT_MS[unit]!;
}

function threshold(value: string): Threshold {
  if (value === "majority" || value === "twothirds" || value === "all") return value;
  if (/^\d+$/.test(value)) return Number(value);
  throw new InvalidArgumentError("Give majority, twothirds, all or a weight.");
}

/**
 * Splits the value of a flag such as `--on-approval` into the words of one command, and returns the `earlier` commands with this
 * one appended. A word in quotes may contain spaces.
 */
function commandLine(line: string, earlier: readonly { words: string[] }[] = []): { words: string[] }[] {
  const pattern = /\s*(?:"([^"]*)"|'([^']*)'|([^\s"']+))(?=\s|$)/gy;
  const matches = [...line.trim().matchAll(pattern)];
  if (matches.length === 0 || matches.map(([whole]) => whole).join("") !== line.trim())
    throw new InvalidArgumentError("Give a command, and put quotes around whole words.");
  return [...earlier, { words: matches.map(([, double, single, bare]) => double ?? single ?? bare!) }];
}

const readVoterKey = (path: string): Promise<VoterKey> =>
  importVoterKey(String(readKey(path).export({ format: "pem", type: "pkcs8" })));

async function existingVote(votes: Votes, id: number): Promise<Vote> {
  const vote = await votes.get(id);
  if (vote === null) throw new RemoteError("not-found", `vote ${id} does not exist, or is no longer kept`);
  return vote;
}

const remoteVerb = (vote: Command, name: string, description: string) =>
  vote
    .command(name)
    .description(description)
    .option("--url <urls>", "HTTP APIs of replicas, with commas (QUORATE_URL; default: the local cluster)")
    .option("--user <name>", USER_HELP)
    .option("--token <token>", TOKEN_HELP)
    .option("--trust-replica", TRUST_HELP)
    .option("--json", JSON_HELP);

function answer({ stdout }: Context, { json }: { readonly json?: true }, value: unknown, printed: string): void {
  stdout(`${json ? toJson(value) : printed}\n`);
}

export function addVote(program: Command, context: Context): void {
  const vote = program
    .command("vote")
    .description("let named voters decide: define a panel, open a vote, cast a ballot, wait for the result")
    .addHelpText(
      "after",
      `
In a Byzantine-tolerant cluster, --url needs at least 2f + 1 replicas. See docs/votes.md.

Examples:
  quorate vote panel release ann bob cy
  quorate vote open release "ship 1.4" --for 1h --on-approval "SET version 1.4"
  quorate vote cast 1 yes --as ann
  quorate vote wait 1`,
    );
  for (const add of [addPanel, addOpen, addCast, addReads, addCancel]) add(vote, context);
}

function addPanel(vote: Command, context: Context): void {
  remoteVerb(vote, "panel", "create a panel, or replace its voters")
    .argument("<panel>", "its name")
    .argument("<voter...>", "users or keys, each with an optional weight: ann bob=2")
    .option("--self <threshold>", "from now on, only the panel's own vote changes it", threshold)
    .action(async (name, voters, options) => {
      const revision = await withVotes(options, context, (votes) =>
        votes.setPanel(name, { voters, self: options.self }),
      );
      answer(context, options, { revision }, `panel ${name} has revision ${revision}`);
    });
}

function addOpen(vote: Command, context: Context): void {
  remoteVerb(vote, "open", "open a vote, and print its id")
    .argument("<panel>", "the panel that votes")
    .argument("<subject>", "what the vote is about")
    .requiredOption("--for <duration>", "time until the deadline: 30s, 10m, 2h, 7d", duration)
    .option("--threshold <threshold>", "majority, twothirds, all or a weight (default: majority)", threshold)
    .option("--agree", "voters submit values, and the first value that reaches the threshold wins")
    .option("--median <weight>", "voters submit numbers, and this weight may be dishonest", wholeNumber(0, 2 ** 48))
    .option("--length <numbers>", "with --median: the numbers in a ballot (default: 1)", positive)
    .option("--keep <duration>", "how long the vote stays readable after its end (default: 1d)", duration)
    .option("--on-approval <command>", "a command to run on approval; repeat the flag for more", commandLine)
    .option("--on-rejection <command>", "a command to run on rejection or expiry", commandLine)
    .action(async (panel, subject, options) => {
      const { agree, median: tolerated, length, onApproval = [], onRejection = [] } = options;
      if (agree && tolerated !== undefined) throw new UsageError("--agree and --median exclude each other");
      if (length !== undefined && tolerated === undefined) throw new UsageError("--length needs --median");
      const rule =
        tolerated === undefined
          ? ({ rule: agree ? "agree" : "approve" } as const)
          : ({ rule: "median", tolerated, length } as const);
      const terms = { panel, subject, durationMs: options.for, threshold: options.threshold, keepMs: options.keep };
      const hashed = await Promise.all(
        onApproval.map(async ({ words }) => ({ words: await withHashedSecrets(words) })),
      );
      const id = await withVotes(options, context, (votes) =>
        votes.open({ ...terms, ...rule, onApproval: hashed, onRejection }),
      );
      answer(context, options, { id }, String(id));
    });
}

function addCast(vote: Command, context: Context): void {
  remoteVerb(vote, "cast", "cast a ballot, and print the state of the vote")
    .argument("<id>", "the vote", positive)
    .argument("<value>", "yes or no; a value; or numbers with commas (put -- before a minus sign)")
    .option("--as <voter>", "the user that votes (default: --user)", text)
    .option("--key <file>", "vote as this key, and sign the ballot", text)
    .action(async (id, value, options) => {
      if (options.as !== undefined && options.key !== undefined)
        throw new UsageError("--as and --key exclude each other");
      const voter =
        options.key === undefined
          ? (options.as ?? credentialsOf(options, context.env).user)
          : await readVoterKey(options.key);
      if (voter === undefined) throw new UsageError("the voter is missing: give --as, --user or --key");
      const state = await withVotes(options, context, async (votes) =>
        typeof voter === "string"
          ? votes.cast(id, voter, value)
          : votes.castSigned(await existingVote(votes, id), voter, value),
      );
      answer(context, options, { id, state }, state);
    });
}

function addReads(vote: Command, context: Context): void {
  remoteVerb(vote, "list", "list up to 100 votes, newest first")
    .option("--open", "only open votes")
    .option("--before <id>", "only older votes", positive)
    .action(async (options) => {
      const votes = await withVotes(options, context, ({ list }) => list(options));
      answer(context, options, { votes }, printVotes(votes));
    });
  remoteVerb(vote, "show", "print a vote with its commands and ballots")
    .argument("<id>", "the vote", positive)
    .action(async (id, options) => {
      const [found, ballots] = await withVotes(options, context, async (votes) => {
        return [await existingVote(votes, id), await votes.ballots(id)] as const;
      });
      answer(context, options, { ...found, ballots }, `${printVote(found)}\n\n${printBallots(ballots)}`);
    });
  remoteVerb(
    vote,
    "wait",
    `wait until a vote has ended; exits with 0 if it is approved, otherwise with ${EXIT.notFound}`,
  )
    .argument("<id>", "the vote", positive)
    .option("--for <duration>", "the longest wait (default: no limit)", duration)
    .action(async (id, options) => {
      const ended = await withVotes(options, context, ({ wait }) => wait(id, { waitMs: options.for ?? Infinity }));
      answer(context, options, ended, printVote(ended));
      if (ended.state !== "approved") context.exitCode = EXIT.notFound;
    });
}

function addCancel(vote: Command, context: Context): void {
  remoteVerb(vote, "cancel", "cancel your own vote without running its commands")
    .argument("<id>", "the vote", positive)
    .action(async (id, options) => {
      await withVotes(options, context, ({ cancel }) => cancel(id));
      answer(context, options, { id, state: "cancelled" }, "cancelled");
    });
}
