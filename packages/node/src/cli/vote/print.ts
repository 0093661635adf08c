// Formats votes as text. A voter decides by this text, so every control character that a vote's opener has supplied is escaped.
import type { Ballot, Vote, VoteSummary } from "@quorate/client/votes";
import { byteString, quote } from "@quorate/machine";
import { columns, printTime } from "../base/text.ts";

type Bytes = string | Uint8Array;

const escaped = (character: string): string => `\\u{${character.codePointAt(0)!.toString(16)}}`;
const visible = (text: string): string => text.replace(/[\p{C}\p{Zl}\p{Zp}]/gu, escaped);

function printWord(word: Bytes): string {
  if (typeof word !== "string") return quote(byteString(word));
  return /^[^\s"\\\p{C}]+$/u.test(word) ? word : visible(JSON.stringify(word));
}

const progress = ({ support, threshold }: VoteSummary): string => `${support} of ${threshold}`;

export function printVotes(votes: readonly VoteSummary[]): string {
  if (votes.length === 0) return "no votes";
  const rows = votes.map((vote) => {
    const { id, state, panel, deadline, subject } = vote;
    return [String(id), state, panel, progress(vote), printTime(deadline), visible(subject)];
  });
  return columns([["id", "state", "panel", "weight", "deadline", "subject"], ...rows]).join("\n");
}

export function printVote(vote: Vote): string {
  const { id, state, subject, rule, tolerated, length, cast, total, opener, database } = vote;
  const row = (name: string, value: Bytes | null): string[][] => (value === null ? [] : [[name, printWord(value)]]);
  const commands = (name: string, list: Vote["onApproval"]): string[][] =>
    list.map((words) => [name, words.map(printWord).join(" ")]);
  const rows = [
    ["state", state],
    ["panel", `${vote.panel}, revision ${vote.revision}`],
    ["rule", rule === "median" ? `median of ${length} numbers, tolerates the weight ${tolerated}` : rule],
    ["weight", `${progress(vote)} needed; ${cast} of ${total} has voted`],
    ["deadline", printTime(vote.deadline)],
    ...row("opener", opener || null),
    ...row("database", database === 0 ? null : String(database)),
    ...commands("on approval", vote.onApproval),
    ...commands("on rejection", vote.onRejection),
    ...row("result", vote.result),
    ...row("failure", vote.failure),
  ];
  return [`vote ${id}: ${visible(subject)}`, ...columns(rows)].join("\n");
}

export function printBallots(ballots: readonly Ballot[]): string {
  const rows = ballots.map(({ voter, weight, value }) => [
    voter,
    String(weight),
    value === null ? "" : printWord(value),
  ]);
  return columns([["voter", "weight", "ballot"], ...rows]).join("\n");
}

/** Serializes a value as JSON. Bytes that are not UTF-8 become `{ base64 }`, as in the HTTP API. */
export const toJson = (value: unknown): string =>
  JSON.stringify(value, (_, each: unknown) => (each instanceof Uint8Array ? { base64: each.toBase64() } : each));
