// The JSON of `/v1/votes`.
import type { JsonWord, VoteState, VoteSummary, VoteThreshold, VoteWith } from "@quorate/client/api";
import { listOf } from "@quorate/server";
import { z } from "zod";
import { jsonWord, whole } from "./word-schemas.ts";

const commands = listOf(listOf(jsonWord).min(1));
const state: z.ZodType<VoteState> = z.enum(["open", "approved", "failed", "rejected", "expired", "cancelled"]);
const rule = z.enum(["approve", "agree", "median"]);

export interface VoteRequest {
  readonly panel: string;
  readonly subject: string;
  readonly durationMs: number;
  readonly rule?: VoteSummary["rule"];
  readonly tolerated?: number;
  readonly length?: number;
  readonly threshold?: VoteThreshold;
  readonly keepMs?: number;
  readonly onApproval?: readonly (readonly JsonWord[])[];
  readonly onRejection?: readonly (readonly JsonWord[])[];
}

export const voteRequest: z.ZodType<VoteRequest> = z.strictObject({
  panel: z.string(),
  subject: z.string(),
  durationMs: whole,
  rule: z.exactOptional(rule),
  tolerated: z.exactOptional(whole.describe("For a median: the weight that may be dishonest.")),
  length: z.exactOptional(whole.describe("For a median: the numbers in a ballot.")),
  threshold: z.exactOptional(z.union([z.enum(["majority", "twothirds", "all"]), whole])),
  keepMs: z.exactOptional(whole),
  onApproval: z.exactOptional(commands),
  onRejection: z.exactOptional(commands),
});

export interface BallotRequest {
  readonly voter?: string;
  readonly value: JsonWord;
  readonly signature?: string;
}

export const ballotRequest: z.ZodType<BallotRequest> = z.strictObject({
  voter: z.exactOptional(z.string().describe("Default: the signed-in user.")),
  value: jsonWord,
  signature: z.exactOptional(z.string().describe("For a key, in hexadecimal.")),
});

const summary = {
  id: whole,
  state,
  subject: z.string(),
  panel: z.string(),
  rule,
  threshold: whole,
  support: whole,
  cast: whole,
  total: whole,
  deadline: z.int(),
};

export const vote: z.ZodType<VoteWith<JsonWord>> = z.strictObject({
  ...summary,
  result: jsonWord.nullable(),
  failure: jsonWord.nullable(),
  onApproval: commands,
  onRejection: commands,
  opener: z.string(),
  revision: whole,
  tolerated: whole,
  length: whole,
  database: whole,
  keepMs: whole,
  genesis: z.string(),
  digest: z.string(),
});

export const voteList: z.ZodType = z.strictObject({ votes: listOf(z.strictObject(summary)) });

export const voteChanged: z.ZodType = z.strictObject({
  outcome: z.literal("committed"),
  id: whole,
  state,
  index: whole,
});

export const ballotList: z.ZodType = z.strictObject({
  user: z.string().nullable().describe("The signed-in user."),
  ballots: listOf(
    z.strictObject({ voter: z.string(), weight: whole, value: jsonWord.nullable(), signature: z.string().nullable() }),
  ),
});
