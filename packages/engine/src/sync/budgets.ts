// Limits the work that each member can cause per second. A request is served if its member has budget left, and is
// charged afterwards. So a member exceeds its budget by one request at most, and never uses another's budget.
import type { AuthorIndex, Millis } from "@quorate/core";
import type { Tuning } from "../options.ts";
import type { Tracer } from "../trace-events.ts";

/**
 * A kind of work that this replica does for another member, and that is limited per second for each member:
 *
 * - `bytes`: reading blocks from the block log for that member, or sending blocks to it, counted in bytes.
 * - `certificates`: checking certificates from that member for blocks that are then not kept.
 */
export type Resource = "bytes" | "certificates";

/** The burst size of each budget, as a time: a member that was idle may use at once as much as its rate allows in this time. */
const BURST_MS: Readonly<Record<Resource, Millis>> = { bytes: 50, certificates: 1000 };
const CERTIFICATES_PER_SECOND = 100;

interface Account {
  /**
   * The time at which the member's rate limit will have covered all work that this replica has done for the member so far. Each
   * request moves this time forward by its cost divided by the allowed rate.
   */
  paidAt: Millis;
  isExhausted: boolean;
}

export class Budgets {
  readonly #perSecond: Readonly<Record<Resource, number>>;
  readonly #accounts: readonly Readonly<Record<Resource, Account>>[];
  readonly #trace: Tracer;

  constructor(members: number, { answerBytesPerSecond }: Tuning, trace: Tracer) {
    const open = (): Account => ({ paidAt: Number.NEGATIVE_INFINITY, isExhausted: false });
    this.#perSecond = {
      bytes: answerBytesPerSecond,
      certificates: CERTIFICATES_PER_SECOND,
    };
    this.#accounts = Array.from({ length: members }, () => ({
      bytes: open(),
      certificates: open(),
    }));
    this.#trace = trace;
  }

  /**
   * Whether this replica may spend more of `resource` (bytes or certificates) on the member now, without exceeding that member's
   * rate limit.
   */
  allows(member: AuthorIndex, resource: Resource, now: Millis): boolean {
    const account = this.#accounts[member]![resource];
    if (now >= account.paidAt) account.isExhausted = false;
    if (now >= this.allowedAt(member, resource)) return true;
    if (!account.isExhausted) this.#trace("budget-exhausted", { member, resource });
    account.isExhausted = true;
    return false;
  }

  /**
   * Returns the time from which this replica may again do work of the kind `resource` for the member, without exceeding that
   * member's budget.
   */
  allowedAt(member: AuthorIndex, resource: Resource): Millis {
    return this.#accounts[member]![resource].paidAt - BURST_MS[resource];
  }

  charge(member: AuthorIndex, resource: Resource, amount: number, now: Millis): void {
    const account = this.#accounts[member]![resource];
    account.paidAt = Math.max(account.paidAt, now) + (1000 * amount) / this.#perSecond[resource];
  }
}
