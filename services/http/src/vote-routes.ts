// `/v1/votes`: votes as HTTP resources. Each route runs the command with the same purpose.
import type { JsonReply, VoteState } from "@quorate/client/api";
import type { Reply } from "@quorate/machine";
import type { Words } from "@quorate/server";
import { branchWords } from "./command-routes.ts";
import type { Exchange } from "./exchange.ts";
import { itemsOf, toJsonReply } from "./json-reply.ts";
import { prepareWrite } from "./kv-routes.ts";
import { badRequest, problem } from "./problem.ts";
import { bytesOfWord, commandWords, runCommand } from "./run-commands.ts";
import { ballotRequest, type VoteRequest, voteRequest } from "./vote-schemas.ts";

/**
 * The longest time that a request may wait for the end of a vote. It is less than a minute, because the server closes a
 * connection after a minute without traffic.
 */
const WAIT_MS_MAX = 50_000;

const option = (name: string, value: string | number | undefined): Words =>
  value === undefined ? [] : commandWords(name, value);

const idOf = (exchange: Exchange): Uint8Array => exchange.paramBytes("id");

async function read(exchange: Exchange, words: Words): Promise<Reply> {
  return (await runCommand(exchange, { words, options: {} })).reply;
}

function fieldsOf(reply: Reply): Record<string, JsonReply> {
  const entries = reply.kind === "map" ? reply.entries : [];
  return Object.fromEntries(entries.map(([name, value]) => [toJsonReply(name), toJsonReply(value)]));
}

function sendChange(exchange: Exchange, status: number, id: number, state: VoteState, index: number): void {
  exchange.sendJson(status, { outcome: "committed", id, state, index }, { "Quorate-Index": String(index) });
}

function ruleWords({ rule, tolerated, length }: VoteRequest): Words {
  if (rule === "median") {
    if (tolerated === undefined) throw badRequest("a median needs tolerated: the weight that may be dishonest");
    return [...option("MEDIAN", tolerated), ...option("LENGTH", length)];
  }
  if (tolerated !== undefined || length !== undefined) throw badRequest("tolerated and length need the rule median");
  return rule === "agree" ? commandWords("AGREE") : [];
}

export async function postVote(exchange: Exchange): Promise<void> {
  const request = await exchange.json(voteRequest);
  const words = [
    ...commandWords("VOTE.OPEN", request.panel, bytesOfWord(request.subject, "subject"), request.durationMs),
    ...ruleWords(request),
    ...option("THRESHOLD", request.threshold),
    ...option("KEEP", request.keepMs),
    ...branchWords("then", request.onApproval ?? [], "onApproval"),
    ...branchWords("else", request.onRejection ?? [], "onRejection"),
  ];
  const { reply, index } = await runCommand(exchange, prepareWrite(exchange, words));
  sendChange(exchange, 201, toJsonReply(reply) as number, "open", index);
}

export async function getVotes(exchange: Exchange): Promise<void> {
  const filter = exchange.queryFlag("open") ? ["OPEN"] : [];
  const words = [...commandWords("VOTE.LIST", ...filter), ...option("BEFORE", exchange.queryWhole("before", 1))];
  exchange.sendJson(200, { votes: itemsOf(await read(exchange, words)).map(fieldsOf) });
}

export async function getVote(exchange: Exchange): Promise<void> {
  const waitMs = Math.min(exchange.queryWhole("waitMs", 0) ?? 0, WAIT_MS_MAX);
  if (waitMs > 0) await read(exchange, commandWords("VOTE.WAIT", idOf(exchange), waitMs / 1000));
  const vote = await read(exchange, commandWords("VOTE.GET", idOf(exchange)));
  if (vote.kind === "null") throw problem("NOTFOUND", "the vote does not exist, or is no longer kept");
  exchange.sendJson(200, fieldsOf(vote));
}

export async function deleteVote(exchange: Exchange): Promise<void> {
  const { index } = await runCommand(exchange, prepareWrite(exchange, commandWords("VOTE.CANCEL", idOf(exchange))));
  sendChange(exchange, 200, Number(exchange.paramText("id")), "cancelled", index);
}

export async function getBallots(exchange: Exchange): Promise<void> {
  const ballots = itemsOf(await read(exchange, commandWords("VOTE.BALLOTS", idOf(exchange)))).map((ballot) => {
    const [voter, weight, value, signature] = itemsOf(ballot).map(toJsonReply);
    return { voter, weight, value, signature };
  });
  exchange.sendJson(200, { user: exchange.signIn.user ?? null, ballots });
}

export async function postBallot(exchange: Exchange): Promise<void> {
  const { voter = exchange.signIn.user, value, signature } = await exchange.json(ballotRequest);
  if (voter === undefined) throw badRequest("no user is signed in; name the voter in the field voter");
  const ballot = commandWords("VOTE.CAST", idOf(exchange), voter, bytesOfWord(value, "value"));
  const { reply, index } = await runCommand(
    exchange,
    prepareWrite(exchange, [...ballot, ...option("SIGNATURE", signature)]),
  );
  sendChange(exchange, 200, Number(exchange.paramText("id")), toJsonReply(reply) as VoteState, index);
}
