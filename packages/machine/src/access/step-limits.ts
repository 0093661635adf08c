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

/** The lowest setting. Administrators must still be able to change it. */
export const STEP_LIMIT_MIN = 20_000;

/** At its rate limit, a member pays for one command in this time. Its other clients wait meanwhile, and must not time out. */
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
   * The limit of the cluster for a command that this member pays for. Without a setting, it follows the rate limit of that member
   * alone, so a member with little stake lowers no limit of the others.
   */
  ofCluster(payer: MemberNumber): number {
    const { rateLimits, config, members, meta } = this.#parts;
    if (meta.stepsMax !== 0 || !members.isByzantine) return meta.stepsMax || config.stepsPerCommand;
    const affordable = Math.floor(REPAYMENT_SECONDS * rateLimits.stepsPerSecondOf(payer));
    return Math.min(config.stepsPerCommand, Math.max(config.stepsPerByzantineCommand, affordable));
  }

  /** For a command in the log, of a timer, or of a hook. `own` is the limit of its definition. */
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
