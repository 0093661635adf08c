// An exercise on votes with all three rules. All clients cast ballots concurrently.
//
// The check recounts the ballots in the log. Each vote must close once, in the commit and with the result that the recount gives.
// Its commands must run once, and no client may see a different outcome.
import { getPublicKey, sign } from "@noble/ed25519";
import { type CommitIndex, type Millis, toHex } from "@quorate/core";
import { ballotMessage } from "@quorate/machine";
import { CLUSTER } from "../../world/toy-crypto.ts";
import type { CommandLog, LoggedCommand } from "../command-log.ts";
import type { Exercise, ExerciseContext, ExerciseEnd } from "../exercise.ts";
import type { MachineClient, Result, Step } from "../machine-client.ts";
import { errorCode, listOf, nested, numberOf, replyValue, type Words } from "../words.ts";

const DURATIONS_MS: readonly Millis[] = [20, 150, 600, 3_000];
const VALUES = { approve: ["yes", "yes", "no"], agree: ["x", "x", "y", "z"], median: [1, 2, 3, 40, 500] } as const;
/** The number of newest votes among which a client chooses, so that several clients cast ballots on the same vote. */
const RECENT = 3;
/**
 * The share of votes that have a voter who signs ballots. It is small because a signature takes as long as a hundred other
 * commands.
 */
const SIGNED_SHARE = 0.03;
const SECRET_KEY = new Uint8Array(32).fill(7);

interface Terms {
  readonly subject: string;
  readonly rule: keyof typeof VALUES;
  readonly weights: ReadonlyMap<string, number>;
  readonly threshold: number;
  readonly durationMs: Millis;
  /**
   * Whether the vote's attached commands are chosen to fail: if the vote is approved, the last command that it runs returns an
   * error.
   */
  readonly fails: boolean;
}

interface End {
  readonly state: string;
  readonly result?: string | number | undefined;
  readonly index?: CommitIndex;
}

function drawTerms({ rng }: MachineClient, subject: string): Terms {
  const names = ["a", "b", "c", "d"].slice(rng.integer(3));
  if (rng.chance(SIGNED_SHARE)) names.push(`key:${toHex(getPublicKey(SECRET_KEY))}`);
  const weights = new Map(names.map((name) => [name, 1 + rng.integer(3)]));
  const rule = rng.pick(["approve", "agree", "median"] as const);
  const threshold = 1 + rng.integer(sum(weights.values()));
  return { subject, rule, weights, threshold, durationMs: rng.pick(DURATIONS_MS), fails: rng.chance(0.15) };
}

/**
 * Returns a transaction that creates a panel and opens a vote on it. The commands that the vote runs when it ends append to a
 * list whose key is the vote's subject, so that the check can see which of them ran.
 */
function opening({ subject, rule, weights, threshold, durationMs, fails }: Terms): Words {
  const voters = [...weights].map(([name, weight]) => `${name}=${weight}`);
  const options = [...{ approve: [], agree: ["AGREE"], median: ["MEDIAN", 0] }[rule], "THRESHOLD", threshold];
  const onApproval = [...nested("RPUSH", subject, "then"), ...(fails ? nested("INCR", subject) : [])];
  const commands = ["THEN", ...onApproval, "ELSE", ...nested("RPUSH", subject, "else")];
  const open = nested("VOTE.OPEN", "jury", subject, durationMs, ...options, ...commands);
  return ["TXN", "THEN", ...nested("PANEL.SET", "jury", "VOTERS", ...voters), ...open];
}

const sum = (numbers: Iterable<number>): number => [...numbers].reduce((left, right) => left + right, 0);

/**
 * Returns the outcome of a vote with these ballots, or undefined if the vote is still open. `isDue` is whether its deadline has
 * passed.
 */
function verdictOf(terms: Terms, ballots: ReadonlyMap<string, string>, isDue: boolean): End | undefined {
  const { rule, weights, threshold } = terms;
  const approved = terms.fails ? "failed" : "approved";
  const values = [...ballots].flatMap(([voter, value]) => new Array<string>(weights.get(voter)!).fill(value));
  const missing = sum(weights.values()) - values.length;
  if (rule === "median") {
    const result = values.map(Number).sort((left, right) => left - right)[Math.ceil(values.length / 2) - 1];
    if (missing === 0 || (isDue && values.length >= threshold)) return { state: approved, result };
  } else {
    const count = (value: string): number => values.filter((each) => each === value).length;
    const candidates: readonly string[] = rule === "approve" ? ["yes"] : VALUES.agree;
    const winner = candidates.find((value) => count(value) >= threshold);
    if (winner !== undefined) return { state: approved, result: rule === "agree" ? winner : undefined };
    if (candidates.every((value) => count(value) + missing < threshold)) return { state: "rejected" };
  }
  return isDue ? { state: "expired" } : undefined;
}

/** Computes the expected outcome of one vote from its logged commands, without using their replies. */
function recount(terms: Terms, opened: LoggedCommand, commands: readonly LoggedCommand[], log: CommandLog): End {
  const due = log.commitAt(opened.start + terms.durationMs, opened.index);
  const ballots = new Map<string, string>();
  for (const { words, index } of commands) {
    const [name, , voter = "", value = ""] = words;
    if (due !== undefined && index >= due) break;
    if (name === "VOTE.CANCEL") return { state: "cancelled", index };
    if (!ballots.has(voter)) ballots.set(voter, value);
    const end = verdictOf(terms, ballots, false);
    if (end !== undefined) return { ...end, index };
  }
  return due === undefined ? { state: "open" } : { ...verdictOf(terms, ballots, true)!, index: due };
}

const idIn = (reply: LoggedCommand["reply"]): number | undefined =>
  reply.kind === "array" && reply.items[1]?.kind === "array" ? numberOf(reply.items[1].items[1]) : undefined;

export function polls(context: ExerciseContext): Exercise {
  const bySubject = new Map<string, Terms>();
  const known: { readonly id: number; readonly terms: Terms }[] = [];
  /** The final states, such as `approved`, in which clients have seen each vote, by vote id. */
  const seen = new Map<number, Set<string>>();
  const counts: Record<string, number> = {};
  const count = (name: string): void => void (counts[name] = (counts[name] ?? 0) + 1);

  function note(id: number, result: Result): void {
    if (result.kind !== "reply" || errorCode(result.reply) !== undefined) return;
    const state = listOf(result.reply)[0] ?? replyValue(result.reply);
    if (typeof state === "string" && state !== "open") seen.set(id, (seen.get(id) ?? new Set<string>()).add(state));
  }

  function* run(client: MachineClient): Step {
    const action = client.rng.next();
    if (known.length === 0 || action < 0.15) return yield* open(client);
    const { id, terms } = client.rng.pick(known.slice(-RECENT));
    if (action < 0.17) yield* client.command(["VOTE.CANCEL", id], { expects: ["CLOSED"] });
    else if (action < 0.3) note(id, yield* client.read(["VOTE.RESULT", id]));
    else yield* cast(client, id, terms);
  }

  function* open(client: MachineClient): Step {
    const terms = drawTerms(client, `motion:${context.unique()}`);
    bySubject.set(terms.subject, terms);
    const result = yield* client.command(opening(terms), { raw: client.drawRaw() });
    if (result.kind === "reply") known.push({ id: idIn(result.reply)!, terms });
  }

  function* cast(client: MachineClient, id: number, { rule, weights }: Terms): Step {
    const voter = client.rng.pick([...weights.keys()]);
    const value = String(client.rng.pick<string | number>(VALUES[rule]));
    const words = ["VOTE.CAST", id, voter, value];
    if (voter.startsWith("key:")) {
      const vote = yield* client.read(["VOTE.GET", id]);
      if (vote.kind !== "reply") return;
      const digest = String(listOf(vote.reply).at(-1));
      words.push("SIGNATURE", toHex(sign(ballotMessage(CLUSTER, digest, voter, value), SECRET_KEY)));
      count("signed ballots");
    }
    note(id, yield* client.command(words, { expects: ["VOTED", "CLOSED"] }));
  }

  function check({ changes, fail, log, query }: ExerciseEnd): void {
    const byId = new Map<string, LoggedCommand[]>();
    for (const command of log.commands) {
      const [name = "", id = ""] = command.words;
      if (name.startsWith("VOTE.")) byId.set(id, [...(byId.get(id) ?? []), command]);
    }
    for (const opened of log.commands) {
      const terms = bySubject.get(opened.words[opened.words.indexOf("VOTE.OPEN") + 2] ?? "");
      if (terms === undefined) continue;
      const id = idIn(opened.reply)!;
      const { state, result = null, index } = recount(terms, opened, byId.get(String(id)) ?? [], log);
      count(`votes ${state}`);
      const differs = (what: string, found: unknown, expected: unknown): void => {
        const left = JSON.stringify(found);
        const right = JSON.stringify(expected);
        if (left !== right) fail(`vote ${id} ${what} ${left} instead of ${right}`);
      };
      differs("has the result", listOf(query("VOTE.RESULT", id)), [state, result]);
      const ran = { approved: ["then"], rejected: ["else"], expired: ["else"] }[state] ?? [];
      differs("ran the commands", listOf(query("LRANGE", terms.subject, 0, -1)), ran);
      for (const ending of seen.get(id) ?? []) differs("was seen as", ending, state);
      // The change log may have lost its beginning.
      const events = changes.filter(({ key }) => key === `vote:${id}`).map(({ event, index }) => [event, index]);
      if (events[0]?.[0] === "vote_opened")
        differs("ended with", events.slice(1), index === undefined ? [] : [[`vote_${state}`, index]]);
    }
  }

  return { run, check, counts };
}
