// The exports of `@quorate/client/votes`. They have their own entry point, so that web pages without votes do not load them.
export { panelCmd } from "./panel-commands.ts";
export { generateVoterKey, importVoterKey, signBallot, type VoterKey } from "./signature.ts";
export type {
  Ballot,
  BallotValue,
  Grant,
  OpenOptions,
  Panel,
  PanelOptions,
  Threshold,
  Vote,
  VoteState,
  VoteSummary,
} from "./types.ts";
export { voteCmd } from "./vote-commands.ts";
export { type Votes, votesOf } from "./votes.ts";
