// Turns the engine's result for a command of a client into its outcome.
import type { BlockRef, CommitIndex, Millis } from "@quorate/core";
import { EXPIRED, POSTPONED, type Reply } from "@quorate/machine";
import type { Outcome, Resubmissions, Submission } from "@quorate/server";
import type { InstanceOptions } from "./instance-options.ts";
import type { CommandTicket } from "./machine.ts";

export interface ClientCommandOptions extends Pick<InstanceOptions, "clock" | "observer"> {
  /** Why the replica refuses commands now. */
  readonly refusal: () => Outcome;
  readonly resubmissions: Resubmissions;
}

/** A command of a client until it is answered. */
export class ClientCommand implements CommandTicket {
  readonly #options: ClientCommandOptions;
  readonly #submission: Submission;
  readonly #answer: (outcome: Outcome) => void;
  readonly #since: Millis;
  /** A Byzantine member can write this command into its own block, because the command has a signature and that member has seen it. */
  #canBeCopied = false;

  constructor(options: ClientCommandOptions, submission: Submission, answer: (outcome: Outcome) => void) {
    this.#submission = submission;
    this.#options = options;
    this.#answer = answer;
    this.#since = options.clock.monotonic();
  }

  proposed(): void {
    this.#canBeCopied = this.#submission.clientSignature !== undefined;
  }

  reply(reply: Reply, index: CommitIndex, block: BlockRef): void {
    const { observer, resubmissions } = this.#options;
    if (reply === POSTPONED) {
      observer.postponed();
      resubmissions.postponed(this.#submission, (outcome) => this.#answer(this.#certain(outcome)), this.#since);
      return;
    }
    const outcome: Outcome = { kind: "reply", reply, index, block };
    if (reply !== EXPIRED) this.finish(outcome);
    else {
      const answer = (last: Outcome): void => (last === outcome ? this.finish(last) : this.#answer(last));
      resubmissions.expired(this.#submission, answer, this.#since, outcome);
    }
  }

  fail(outcome: "not-applied" | "unknown"): void {
    if (outcome === "not-applied") this.finish(this.#certain(this.#options.refusal()));
    else
      this.finish({ kind: "indeterminate", why: "this replica stopped or fell behind before the command was final" });
  }

  /** A refusal promises that the command is never applied. This replica cannot promise that for a copy. */
  #certain(outcome: Outcome): Outcome {
    if (outcome.kind !== "refused" || !this.#canBeCopied) return outcome;
    return {
      kind: "indeterminate",
      why: "this replica has not applied the signed command, but other members have seen it",
    };
  }

  finish(outcome: Outcome): void {
    const { clock, observer, resubmissions } = this.#options;
    if (outcome.kind !== "refused") resubmissions.ended(this.#submission);
    observer.answered(outcome.kind, clock.monotonic() - this.#since);
    this.#answer(outcome);
  }
}
