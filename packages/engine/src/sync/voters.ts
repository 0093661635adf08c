// Finds out which other members could vote now, and how long their backlogs are. Only reports and changes of the members use that.
//
// A link does not show it. A linked member may read its block log, fetch missed rounds, or drop blocks because its backlog is full.
// Each member says so in its keep-alives. But a member whose blocks wait unread in its sockets does not know that it is behind, and
// a frozen one says nothing. So a member also counts only while its keep-alives name the rounds that this replica had a moment ago.
import type { AuthorIndex, Millis, Round } from "@quorate/core";

/** The time within which a member must report a round that this replica has. It covers several keep-alives. */
const LATE_MS: Millis = 5000;

/** What a member says about its pace in each keep-alive. */
export interface VoterReport {
  readonly canVote: boolean;
  /** The log time that the member's backlog spans, or the time that the member needs to apply it, if that is longer. */
  readonly backlogMs: Millis;
}

interface Voter extends VoterReport {
  /** The highest round that this replica had at the time `since`, and that the member has yet to report. */
  readonly awaitedRound: Round;
  readonly since: Millis;
}

export class Voters {
  readonly #voters = new Map<AuthorIndex, Voter>();

  /** Handles a keep-alive. `round` is the highest round of the member, and `ownRound` that of this replica. */
  reported(member: AuthorIndex, report: VoterReport, round: Round, ownRound: Round, now: Millis): void {
    const before = this.#voters.get(member);
    const { awaitedRound, since } =
      before !== undefined && round < before.awaitedRound ? before : { awaitedRound: ownRound, since: now };
    this.#voters.set(member, { ...report, awaitedRound, since });
  }

  linkDown(member: AuthorIndex): void {
    this.#voters.delete(member);
  }

  /** Returns what this replica knows of a member; undefined if the member has sent no keep-alive on its current link. */
  of(member: AuthorIndex, now: Millis): VoterReport | undefined {
    const voter = this.#voters.get(member);
    return voter && { canVote: voter.canVote && now < voter.since + LATE_MS, backlogMs: voter.backlogMs };
  }
}
