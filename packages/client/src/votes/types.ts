// The values of panels and votes.
import type { VoteState, VoteSummary, VoteThreshold, VoteWith } from "../base/api.ts";
import type { Command } from "../base/command.ts";

export type { VoteState, VoteSummary };
export type Threshold = VoteThreshold;

/** Text if the bytes are UTF-8. */
export type Bytes = string | Uint8Array;

export type Vote = VoteWith<Bytes> & {
  /** The result of a median as numbers. */
  readonly median: readonly number[] | null;
};

/** True or false for `approve`, any value for `agree`, and a number or a vector for `median`. */
export type BallotValue = boolean | Bytes | number | Iterable<number>;

export interface Ballot {
  readonly voter: string;
  readonly weight: number;
  /** Null if the voter has not voted. */
  readonly value: Bytes | null;
  readonly signature: string | null;
}

export interface PanelOptions {
  /** Voters with the weight 1, or weights by voter. A voter is a user name, or the `voter` of a key. */
  readonly voters: readonly string[] | Readonly<Record<string, number>>;
  /** From now on, only the panel's own vote with this threshold changes it. */
  readonly self?: Threshold | undefined;
}

export interface Grant {
  /** The least threshold of the panel's votes. */
  readonly threshold: Threshold;
  /** Users, or `*` for all. */
  readonly openers: readonly string[];
  /** Rules for commands, as a user has them: `+flushall`, `+@write`. They never permit administration. */
  readonly rules: readonly string[];
}

export interface Panel {
  readonly revision: number;
  readonly owner: string;
  /** The number of voters. */
  readonly voters: number;
  /** The sum of their weights. */
  readonly total: number;
  readonly self: Threshold | null;
  readonly grant: Grant | null;
}

export type OpenOptions = {
  readonly panel: string;
  readonly subject: string;
  readonly durationMs: number;
  /** Default: a majority, or more if the panel or the median needs more. */
  readonly threshold?: Threshold | undefined;
  /** How long the vote stays readable after its end. Default: one day. */
  readonly keepMs?: number | undefined;
  readonly onApproval?: readonly Pick<Command, "words">[];
  /** Also for expiry. */
  readonly onRejection?: readonly Pick<Command, "words">[];
} & (
  | { readonly rule?: "approve" | "agree" }
  | {
      readonly rule: "median";
      /** The weight that may be dishonest. The threshold must exceed twice this weight. */
      readonly tolerated: number;
      /** The numbers in a ballot. Default: 1. */
      readonly length?: number | undefined;
    }
);
