// The methods that send the commands of panels and votes.
import { type Command, read, type Sender } from "../base/command.ts";
import { RejectedError } from "../base/errors.ts";
import { anything } from "../base/reply.ts";
import type { Sending } from "../commands/commands.ts";
import type { WaitOptions } from "../commands/list-commands.ts";
import { type PanelCommands, panelCmd } from "./panel-commands.ts";
import { signBallot, type VoterKey } from "./signature.ts";
import type { BallotValue, Vote, VoteState } from "./types.ts";
import { ballotWord, type VoteCommands, voteCmd } from "./vote-commands.ts";

/** Turns functions that build commands into functions that send the commands and resolve with their results. */
type Sent<Commands> = { readonly [Name in keyof Commands]: Sending<Commands[Name]> };

/** The functions that manage panels, open votes, cast ballots and wait for results. `votesOf` returns them. */
export interface Votes extends Sent<PanelCommands>, Sent<VoteCommands> {
  /**
   * Signs a ballot with `key`, and casts it. The signature is valid only for the vote exactly as `vote` describes it. So read the
   * vote with `get`, and check its subject and its commands first.
   */
  castSigned(vote: Vote, key: VoterKey, value: BallotValue): Promise<VoteState>;
  /** Waits until a vote has ended, and returns it. After `waitMs`, it returns the vote even if it is still open. */
  wait(id: number, options?: WaitOptions): Promise<Vote>;
}

/**
 * Returns the functions that manage panels and votes through a client.
 *
 * @example
 * const votes = votesOf(client);
 * const id = await votes.open({ panel: "release", subject: "1.4", durationMs: 60_000, onApproval: [cmd.set("live", "1.4")] });
 */
export function votesOf(client: Sender): Votes {
  const commands = Object.entries({ ...panelCmd, ...voteCmd }) as [string, (...args: unknown[]) => Command][];
  const sent = Object.fromEntries(
    commands.map(([name, make]) => [name, async (...args: unknown[]) => await client.run(make(...args))]),
  ) as unknown as Sent<PanelCommands> & Sent<VoteCommands>;

  return {
    ...sent,
    async castSigned(vote, key, value) {
      // An iterator can be read only once.
      const word = ballotWord(value) as BallotValue;
      return await sent.cast(vote.id, key.voter, word, await signBallot(vote, key, word));
    },
    async wait(id, { waitMs = Number.POSITIVE_INFINITY } = {}) {
      await client.run({ ...read(anything, "VOTE.WAIT", id, 0.001), waitMs });
      const vote = await sent.get(id);
      if (vote === null)
        throw new RejectedError("NOTFOUND", `vote ${id} is no longer kept; open votes with a longer keepMs`);
      return vote;
    },
  };
}
