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

/**
 * The bytes that each command counts against this rate limit in addition to its size. The state machine's rate limit has the same
 * overhead.
 */
const COMMAND_BYTES = 256;
const SIGNER_RATE_FACTOR = 1.25;
const SIGNER_BURST_FACTOR = 2;

interface Account {
  /** The round of the member's newest block that was charged to its rate limit. */
  round: Round;
  /**
   * The bytes that were charged to the member's rate limit, and were not yet paid off at the time `at`. The number falls over
   * time at the allowed rate, as in a leaky bucket.
   */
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

  /**
   * Returns the earliest time at which the rate limit allows the author's next block with commands. Until then, this member does
   * not sign such a block, or does not make one if it is the author itself.
   */
  allowedAt(author: AuthorIndex): Millis {
    const { at, owed } = this.#accounts[author]!;
    const burst = this.#tuning.payloadBurstBytes * (author === this.#self ? 1 : SIGNER_BURST_FACTOR);
    return owed <= burst ? Number.NEGATIVE_INFINITY : at + (owed - burst) / this.#bytesPerMs(author);
  }

  /** Returns the bytes that this member may still put into its blocks without a wait. It is negative while the member waits. */
  bytesLeft(now: Millis): number {
    const { at, owed } = this.#accounts[this.#self]!;
    const paid = now > at ? this.#bytesPerMs(this.#self) * (now - at) : 0;
    return this.#tuning.payloadBurstBytes - Math.max(0, owed - paid);
  }

  /** Charges the commands of a block that this member signs to the author's rate limit. */
  count({ author, commands, payload, round }: Block, now: Millis): void {
    const account = this.#accounts[author]!;
    if (commands === 0 || round <= account.round) return;
    const rate = this.#bytesPerMs(author);
    const owed = Math.max(0, account.owed - rate * (now - account.at)) + payload.length + COMMAND_BYTES * commands;
    Object.assign(account, { round, owed: Number.isFinite(rate) ? owed : 0, at: now });
  }

  /**
   * Returns the rate at which an author may propose commands, in bytes per millisecond. It is the author's share, by stake, of
   * the cluster's rate limit, but at least `payloadBytesPerSecondMin`. At a lower rate, an author would have to wait for seconds
   * after a single block. For an author other than this member, the rate is multiplied by `SIGNER_RATE_FACTOR`.
   */
  #bytesPerMs(author: AuthorIndex): number {
    const total = this.#machine.bytesPerSecond ?? Number.POSITIVE_INFINITY;
    const share = (total * this.#committee.stakes[author]!) / this.#totalStake;
    const factor = author === this.#self ? 1 : SIGNER_RATE_FACTOR;
    return (factor * Math.max(this.#tuning.payloadBytesPerSecondMin, share)) / 1000;
  }
}
