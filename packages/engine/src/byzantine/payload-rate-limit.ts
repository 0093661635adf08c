// Byzantine mode: bounds the commands that each member puts into its blocks. The state machine postpones the commands above a
// member's rate limit, but each replica has received, logged and decoded them by then.
//
// An honest author holds its commands back at its own limit, and keeps making empty blocks. Signers wait only at a higher limit, so
// that delays and restarts do not make an honest author look like a silent one. To wait is always safe.
//
// A signer counts only the blocks that it signs, because it gets old blocks faster than their author made them. A certificate needs
// about half of the honest stake or more, so an author that leaves out signers in turn gets at most twice their limit.
import type { AuthorIndex, Committee, Millis, Round } from "@quorate/core";
import type { Block } from "../dag/block.ts";
import type { Tuning } from "../options.ts";
import type { StateMachine } from "../ports.ts";

/** Counted for each command besides its bytes, as in the rate limit. */
const COMMAND_BYTES = 256;
const SIGNER_RATE_FACTOR = 1.25;
const SIGNER_BURST_FACTOR = 2;

interface Account {
  /** The newest block that was counted. */
  round: Round;
  /** Bytes that the member's rate had not paid for at the time `at`. */
  owed: number;
  at: Millis;
}

export class PayloadRateLimit {
  readonly #committee: Committee;
  readonly #self: AuthorIndex;
  readonly #tuning: Tuning;
  readonly #machine: Pick<StateMachine, "bytesPerSecond">;
  readonly #accounts: readonly Account[];
  readonly #totalStake: number;

  constructor(committee: Committee, self: AuthorIndex, tuning: Tuning, machine: Pick<StateMachine, "bytesPerSecond">) {
    this.#committee = committee;
    this.#self = self;
    this.#tuning = tuning;
    this.#machine = machine;
    this.#accounts = committee.members.map(() => ({ round: 0, owed: 0, at: 0 }));
    this.#totalStake = committee.stakes.reduce((sum, stake) => sum + stake, 0);
  }

  /** The time from which this member makes, or signs, the author's next block with commands. */
  allowedAt(author: AuthorIndex): Millis {
    const { at, owed } = this.#accounts[author]!;
    const burst = this.#tuning.payloadBurstBytes * (author === this.#self ? 1 : SIGNER_BURST_FACTOR);
    return owed <= burst ? Number.NEGATIVE_INFINITY : at + (owed - burst) / this.#bytesPerMs(author);
  }

  /** Counts a block that this member signs. */
  count({ author, commands, payload, round }: Block, now: Millis): void {
    const account = this.#accounts[author]!;
    if (commands === 0 || round <= account.round) return;
    const rate = this.#bytesPerMs(author);
    const owed = Math.max(0, account.owed - rate * (now - account.at)) + payload.length + COMMAND_BYTES * commands;
    Object.assign(account, { round, owed: Number.isFinite(rate) ? owed : 0, at: now });
  }

  /** The member's share of the rate limit. With less than `payloadBytesPerSecondMin`, one block would delay the next for seconds. */
  #bytesPerMs(author: AuthorIndex): number {
    const total = this.#machine.bytesPerSecond ?? Number.POSITIVE_INFINITY;
    const share = (total * this.#committee.stakes[author]!) / this.#totalStake;
    const factor = author === this.#self ? 1 : SIGNER_RATE_FACTOR;
    return (factor * Math.max(this.#tuning.payloadBytesPerSecondMin, share)) / 1000;
  }
}
