// The values of panels and votes.
import type { VoteState, VoteSummary, VoteThreshold, VoteWith } from "../base/api.ts";
import type { Command } from "../base/command.ts";

export type { VoteState, VoteSummary };
/** The support that a vote needs to pass. */
export type Threshold = VoteThreshold;

/** A value from the cluster: a string if its bytes are valid UTF-8, otherwise the raw bytes. */
export type Bytes = string | Uint8Array;

/** A vote with its terms, its state and its result. */
export type Vote = VoteWith<Bytes> & {
  /** The result of a median vote as numbers. Null for other rules, and while there is no result. */
  readonly median: readonly number[] | null;
};

/** The value of a ballot: true or false for the rule `approve`, any value for `agree`, and a number or a vector for `median`. */
export type BallotValue = boolean | Bytes | number | Iterable<number>;

/** One voter of a vote, with its weight and the value that it has cast. */
export interface Ballot {
  readonly voter: string;
  readonly weight: number;
  /** The value of the voter's ballot, or null if the voter has not voted. */
  readonly value: Bytes | null;
  readonly signature: string | null;
}

/** The voters of a panel, and whether the panel governs itself. */
export interface PanelOptions {
  /**
   * The voters of the panel: a list in which each has the weight 1, or a weight for each voter. A voter is a user name, or a
   * public key in the form of `VoterKey.voter`.
   */
  readonly voters: readonly string[] | Readonly<Record<string, number>>;
  /** Makes the panel govern itself: from now on, only its own vote with this threshold can change it. */
  readonly self?: Threshold | undefined;
}

/** The permissions with which the votes of a panel run their commands, and the conditions for such votes. */
export interface Grant {
  /** The minimum threshold that the panel's votes must have. */
  readonly threshold: Threshold;
  /** The users that may open votes of the panel, or `*` for all users. */
  readonly openers: readonly string[];
  /**
   * The permissions of the panel, written as ACL rules like those of a user, such as `+flushall` or `+@write`. They never permit
   * administrative commands.
   */
  readonly rules: readonly string[];
}

/** A named group of voters. `Votes.voters` lists them. */
export interface Panel {
  readonly revision: number;
  readonly owner: string;
  /** The number of voters. */
  readonly voters: number;
  /** The sum of the voters' weights. */
  readonly total: number;
  readonly self: Threshold | null;
  readonly grant: Grant | null;
}

/** The terms of a new vote: its panel, its subject, its duration and its rule. */
export type OpenOptions = {
  readonly panel: string;
  readonly subject: string;
  readonly durationMs: number;
  /**
   * The support that the vote needs to pass. The default is a majority, or more if the panel has a higher minimum threshold or
   * the rule `median` requires it.
   */
  readonly threshold?: Threshold | undefined;
  /** How long the vote stays readable after its end. Default: one day. */
  readonly keepMs?: number | undefined;
  readonly onApproval?: readonly Pick<Command, "words">[];
  /** The commands that run if the vote is rejected or expires. */
  readonly onRejection?: readonly Pick<Command, "words">[];
} & (
  | { readonly rule?: "approve" | "agree" }
  | {
      readonly rule: "median";
      /**
       * The total weight of dishonest voters that the median vote tolerates. The vote's threshold must exceed twice this weight.
       */
      readonly tolerated: number;
      /** The length of the list of numbers that each ballot of a median vote must have. Default: 1. */
      readonly length?: number | undefined;
    }
);
