// The errors of panels and votes.
import { type DeclaredErrors, declareErrors } from "../../base/command-error.ts";

const WORDS = {
  // Panels
  panelName: "ERR a panel's name must have 1 to 64 letters, digits, '.', '_', ':', '@' and '-'",
  panelNameReserved: "NOPERM names that begin with 'system:' belong to the cluster; choose another name",
  noPanel: "NOTFOUND the panel '{0}' does not exist; create it with PANEL.SET",
  foreignPanel: "NOPERM the panel belongs to another user; use another name, or ask an administrator",
  panelNeedsOwnVote:
    "NOPERM the panel '{0}' changes only by its own vote; attach this command to a vote with a threshold of at least {1}",
  systemPanelVoters: "ERR the voters of a panel of the cluster must be keys",
  systemPanelDropped: "NOPERM a panel of the cluster cannot be removed",
  panelRevision: "CHANGED the panel has revision {0} now; check its voters with PANEL.VOTERS, then use that revision",
  tooManyPanels: "ERR a user may have {0} panels; remove one first",
  voterCount: "ERR a panel needs VOTERS and 1 to {0} voters",
  voterName: "ERR '{0}' is not a voter; give a user name, or key: and 64 hexadecimal digits in lower case",
  unknownUser: "NOTFOUND the user '{0}' does not exist; create it before a panel lists it",
  voterTwice: "ERR the voter '{0}' is named twice",
  voterWeight: "ERR a weight must be an integer from 1 to {0}",
  threshold: "ERR a threshold must be MAJORITY, TWOTHIRDS, ALL or a weight from 1 to {0}",
  grantIncomplete: "ERR a grant needs THRESHOLD, at least one OPENER and at least one rule such as +flushall",
  grantAdministers:
    "ERR only the panel 'system:operators' administers, so a grant cannot permit '{0}'; name operators in the genesis",
  tooManyGrantRules: "ERR a grant has at most {0} rules; use categories",
  tooManyOpeners: "ERR a panel may have {0} openers; use OPENER * for all users",

  // Votes
  voteId: "ERR the id of a vote is a positive integer",
  noVote: "NOTFOUND vote {0} does not exist, or is no longer kept",
  voteDuration: "ERR the duration of a vote, and KEEP, must be a whole number of milliseconds, from 1 ms to 366 days",
  voteSubject: "ERR a subject must have 1 to {0} bytes of UTF-8 text",
  voteTooLarge: "ERR the commands of a vote may have {0} bytes; store large values in keys first",
  tooManyOpenVotes: "ERR a user may have {0} open votes; cancel one, or wait for a decision",
  tooManyVotes: "ERR a user may have {0} open and kept votes; wait, and use a shorter KEEP",
  notAnOpener: "NOPERM this user may not open votes of the panel '{0}'; PANEL.GET lists its openers",
  thresholdTooLow: "NOPERM votes of the panel '{0}' need a threshold of at least {1}",
  toleratedWeight: "ERR MEDIAN needs the dishonest weight that the vote tolerates, as an integer from 0",
  toleratesTooMuch: "ERR the threshold {0} must exceed twice the tolerated weight {1}; raise the threshold",
  vectorLength: "ERR LENGTH must be from 1 to {0} for a panel of this size",
  foreignVote: "NOPERM only the user that opened a vote can cancel it",
  systemVoteCancelled: "NOPERM a vote of a panel of the cluster cannot be cancelled; vote no, or let it expire",
  voteClosed: "CLOSED vote {0} is {1}; nothing was changed",
  voteDeferred: "CLOSED vote {0} is decided, and ends when its opener is no longer suspended; nothing was changed",
  voteOverdue: "CLOSED the deadline of vote {0} has passed; nothing was changed",
  waitTimeout: "ERR the timeout must be a number of seconds from 0",
  voteSteps: "ERR the commands of a vote exceed the limit of {0} steps; attach less work",
  panelChangedMeanwhile: "CHANGED the panel has changed, so the commands had only the permissions of the opener: {0}",

  // Ballots
  unknownVoter: "NOVOTER '{0}' is not a voter of vote {1}; VOTE.BALLOTS lists the voters",
  foreignBallot: "NOPERM the ballot of '{0}' must come from that user; sign in with that name",
  ballotUnsigned: "NOPERM the ballot of a key needs SIGNATURE with 128 hexadecimal digits in lower case",
  ballotSignature: "NOPERM the signature does not match this cluster, vote, voter and value",
  userBallotSigned: "ERR only the ballot of a key has a signature",
  secondBallot: "VOTED '{0}' has already cast a different ballot; a ballot cannot be changed",
  ballotYesOrNo: "ERR a ballot of this vote must be yes or no",
  ballotTooLarge: "ERR a ballot may have {0} bytes; vote on a hash of the value",
  ballotLength: "ERR a ballot of this vote must have {0} numbers, separated by commas",
  ballotNumber: "ERR number {0} of the ballot must be a finite decimal number of at most {1} characters",
} as const;

export const pollErrors: DeclaredErrors<typeof WORDS> = declareErrors("kernel", WORDS);
