// The steps that one command may use: the limit of the cluster, or a lower one of the command's user.

import type { MemberNumber } from "@quorate/core";
import type { StepLimit } from "../accounts/budget.ts";
import type { Meta } from "../accounts/meta.ts";
import type { MachineConfig } from "../base/config.ts";
import { errors } from "../base/errors.ts";
import type { Members } from "../cluster/members.ts";
import type { RateLimits } from "../cluster/rate-limits.ts";
import { SYSTEM } from "./principals.ts";
import type { Users } from "./users.ts";

/** The lowest step limit that can be set. It must leave administrators enough steps to change it again. */
export const STEP_LIMIT_MIN = 20_000;

/**
 * Bounds the step limit of one command: the limit is at most the steps that the rate limit of the submitting member allows in
 * this many seconds. After a command that uses all these steps, that member's other clients wait for up to this time, so it must
 * be shorter than their time-outs.
 */
const REPAYMENT_SECONDS = 4;

interface StepLimitParts {
  readonly rateLimits: RateLimits;
  readonly config: MachineConfig;
  readonly members: Members;
  readonly meta: Meta;
  readonly users: Users;
}

export class StepLimits {
  readonly #parts: StepLimitParts;
  #last: StepLimit = { steps: 0, exceeded: errors.commandSteps.reply };

  constructor(parts: StepLimitParts) {
    this.#parts = parts;
  }

  /**
   * Returns the cluster's step limit for one command of the member `payer`. In Byzantine mode, unless a limit is configured, it
   * is derived from that member's own rate limit. So a member with little stake, and thus a low rate limit, does not lower the
   * step limit of the others.
   */
  ofCluster(payer: MemberNumber): number {
    const { rateLimits, config, members, meta } = this.#parts;
    if (meta.stepsMax !== 0 || !members.isByzantine) return meta.stepsMax || config.stepsPerCommand;
    const affordable = Math.floor(REPAYMENT_SECONDS * rateLimits.stepsPerSecondOf(payer));
    return Math.min(config.stepsPerCommand, Math.max(config.stepsPerByzantineCommand, affordable));
  }

  /**
   * Returns the step limit for a command that a block, a timer or a hook runs as `user`. `own` is the limit in the command's
   * definition, if it has one; it replaces the cluster's limit.
   */
  ofCommand(user: string, payer: MemberNumber, own?: number): StepLimit {
    return this.#lowest(own ?? this.ofCluster(payer), user);
  }

  ofQuery(user: string): StepLimit {
    return this.#lowest(this.#parts.meta.stepsMax || this.#parts.config.stepsPerQuery, user);
  }

  #lowest(ofCluster: number, user: string): StepLimit {
    const ofUser = user === SYSTEM ? 0 : this.#parts.users.stepsMax(user);
    const isOfUser = ofUser !== 0 && ofUser <= ofCluster;
    const steps = isOfUser ? ofUser : ofCluster;
    const exceeded = isOfUser ? errors.userSteps.reply : errors.commandSteps.reply;
    if (this.#last.steps !== steps || this.#last.exceeded !== exceeded) this.#last = { steps, exceeded };
    return this.#last;
  }
}
