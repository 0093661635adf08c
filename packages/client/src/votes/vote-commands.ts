// The commands of votes as values, for pipelines and transactions.
import type { JsonReply } from "../base/api.ts";
import { type Command, read, type Word, write } from "../base/command.ts";
import { ReplyError } from "../base/errors.ts";
import { anything, integer, list, nothing, orNull, record, text, tuple } from "../base/reply.ts";
import { option, when } from "../commands/family.ts";
import type { Ballot, BallotValue, Bytes, OpenOptions, Vote, VoteState, VoteSummary } from "./types.ts";

/** Converts the value of a ballot to the command argument that the cluster stores. The signature of a ballot covers this form. */
export function ballotWord(value: BallotValue): Word {
  if (typeof value === "boolean") return value ? "yes" : "no";
  return typeof value !== "object" || value instanceof Uint8Array ? value : [...value].join(",");
}

const summary = (reply: JsonReply): VoteSummary => record(anything)(reply) as unknown as VoteSummary;

/**
 * Decodes a vote, and throws unless it has the requested ID. The caller may sign a ballot for the returned vote. Without the
 * check, a Byzantine replica could return another vote and get that one signed.
 */
function vote(id: number, reply: JsonReply): Vote {
  const fields = summary(reply) as Vote;
  if (fields.id !== Number(id)) throw new ReplyError(`the reply is not vote ${id}; ask another replica`, reply);
  const { rule, result } = fields;
  return { ...fields, median: rule === "median" && typeof result === "string" ? result.split(",").map(Number) : null };
}

function ballot(reply: JsonReply): Ballot {
  const [voter, weight, value, signature] = tuple(reply, 4);
  return {
    voter: text(voter!),
    weight: integer(weight!),
    value: anything(value!) as Bytes | null,
    signature: orNull(text)(signature!),
  };
}

function branch(keyword: string, commands: OpenOptions["onApproval"] = []): Word[] {
  return commands.length === 0 ? [] : [keyword, ...commands.flatMap(({ words }) => [words.length, ...words])];
}

/** The functions that build commands for votes, without sending them. */
export interface VoteCommands {
  /** Opens a vote, and returns its id. */
  open(options: OpenOptions): Command<number>;
  /**
   * Casts a ballot, and returns the vote's state afterwards. If the voter is identified by a public key instead of a user name,
   * `signature` is required. Transactions cannot contain this command.
   */
  cast(id: number, voter: string, value: BallotValue, signature?: string): Command<VoteState>;
  /** Cancels an open vote. Only the user that opened the vote may do this. */
  cancel(id: number): Command<void>;
  /** Returns the details of a vote, or null if the vote does not exist or is no longer kept. */
  get(id: number): Command<Vote | null>;
  /** Returns an entry for each voter of a vote, including the voters that have not voted. */
  ballots(id: number): Command<Ballot[]>;
  /** Returns up to 100 votes, newest first. With `before`, it returns only votes with a lower id. */
  list(options?: { readonly open?: boolean | undefined; readonly before?: number | undefined }): Command<VoteSummary[]>;
}

/** Builds commands for votes, for example to attach them to another vote. To send a single command, use `votesOf`. */
export const voteCmd: VoteCommands = {
  open(options) {
    const rule =
      options.rule === "median"
        ? ["MEDIAN", options.tolerated, ...option("LENGTH", options.length)]
        : when("AGREE", options.rule === "agree");
    return write(
      integer,
      ...["VOTE.OPEN", options.panel, options.subject, options.durationMs, ...rule],
      ...option("THRESHOLD", options.threshold),
      ...option("KEEP", options.keepMs),
      ...branch("THEN", options.onApproval),
      ...branch("ELSE", options.onRejection),
    );
  },
  cast(id, voter, value, signature) {
    const words = ["VOTE.CAST", id, voter, ballotWord(value), ...option("SIGNATURE", signature)];
    return write((reply) => text(reply) as VoteState, ...words);
  },
  cancel: (id) => write(nothing, "VOTE.CANCEL", id),
  get: (id) =>
    read(
      orNull((reply) => vote(id, reply)),
      "VOTE.GET",
      id,
    ),
  ballots: (id) => read(list(ballot), "VOTE.BALLOTS", id),
  list: ({ open, before } = {}) => read(list(summary), "VOTE.LIST", ...when("OPEN", open), ...option("BEFORE", before)),
};
