// Turns the engine's result for a command of a client into its outcome.
import type { BlockRef, CommitIndex, Millis, TimedWork } from "@quorate/core";
import { EXPIRED, POSTPONED, type Reply, type Resubmissions } from "@quorate/machine";
import type { Outcome, Submission } from "@quorate/server";
import type { InstanceOptions } from "./instance-options.ts";
import type { CommandTicket } from "./machine.ts";

export interface ClientCommandOptions extends Pick<InstanceOptions, "clock" | "observer"> {
  /** Returns the outcome that says why the replica currently refuses commands. */
  readonly refusal: () => Outcome;
  readonly resubmissions: Resubmissions;
}

/** The outcome of a signed command that this replica has given up, but that a Byzantine member could still submit as a copy. */
export const SEEN_BY_OTHERS: Outcome = {
  kind: "indeterminate",
  why: "this replica has not applied the signed command, but other members have seen it",
};

export const isExpiry = (outcome: Outcome): boolean => outcome.kind === "reply" && outcome.reply === EXPIRED;

/** Tracks one command of a client from its submission until it is answered. */
export class ClientCommand implements CommandTicket {
  readonly #options: ClientCommandOptions;
  readonly #submission: Submission;
  readonly #answer: (outcome: Outcome) => void;
  readonly #since: Millis;
  /** The time at which the replica got the command, which may have waited before this submission. */
  readonly #arrivedAt: Millis;
  /**
   * Whether a Byzantine member could copy this command into its own block, because the command is signed by its client and other
   * members have seen it.
   */
  #canBeCopied = false;

  constructor(
    options: ClientCommandOptions,
    submission: Submission,
    answer: (outcome: Outcome) => void,
    arrivedAt?: Millis,
  ) {
    this.#submission = submission;
    this.#options = options;
    this.#answer = answer;
    this.#since = options.clock.monotonic();
    this.#arrivedAt = arrivedAt ?? this.#since;
  }

  get mayRide(): boolean {
    return this.#options.resubmissions.mayRide(this.#submission);
  }

  proposed(): void {
    this.#canBeCopied = this.#options.resubmissions.isSigned(this.#submission);
  }

  reply(reply: Reply, index: CommitIndex, block: BlockRef, work?: TimedWork): void {
    const { observer, resubmissions } = this.#options;
    if (reply === POSTPONED) {
      observer.postponed();
      resubmissions.postponed(this.#submission, (outcome) => this.#answer(this.#certain(outcome)), this.#since);
      return;
    }
    const outcome: Outcome = { kind: "reply", reply, index, block, work };
    if (reply !== EXPIRED) this.finish(outcome);
    else {
      const answer = (last: Outcome): void =>
        last === outcome ? this.finish(this.#certain(last)) : this.#answer(this.#certain(last));
      resubmissions.expired(this.#submission, answer, this.#since, outcome);
    }
  }

  fail(outcome: "not-applied" | "unknown"): void {
    if (outcome === "not-applied") this.finish(this.#certain(this.#options.refusal()));
    else
      this.finish({ kind: "indeterminate", why: "this replica stopped or fell behind before the command was final" });
  }

  /**
   * Turns a refusal into an indeterminate outcome if a Byzantine member could copy the signed command into its own block. A
   * refusal promises that the command will never be applied, and this replica cannot promise that for such a copy. An expiry
   * makes the same promise, which holds only if the signature covers the expiry time.
   */
  #certain(outcome: Outcome): Outcome {
    if (!this.#canBeCopied) return outcome;
    const outlivesExpiry = isExpiry(outcome) && this.#options.resubmissions.isCopyable(this.#submission);
    return outcome.kind === "refused" || outlivesExpiry ? SEEN_BY_OTHERS : outcome;
  }

  finish(outcome: Outcome): void {
    const { clock, observer, resubmissions } = this.#options;
    if (outcome.kind !== "refused") resubmissions.ended(this.#submission);
    observer.answered(outcome.kind, clock.monotonic() - this.#arrivedAt);
    this.#answer(outcome);
  }
}
