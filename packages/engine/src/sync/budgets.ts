// Limits the work that each member can cause per second. A request is served if its member has budget left, and is
// charged afterwards. So a member exceeds its budget by one request at most, and never uses another's budget.
import type { AuthorIndex, Millis } from "@quorate/core";
import type { Tuning } from "../options.ts";
import type { Tracer } from "../trace-events.ts";

/**
 * - `bytes`: bytes of blocks that are read from the block log or sent for the member.
 * - `certificates`: certificates from the member that were checked, and whose blocks were not kept.
 */
export type Resource = "bytes" | "certificates";

/** A member that was idle may spend the budget of this much time at once. */
const BURST_MS: Readonly<Record<Resource, Millis>> = { bytes: 50, certificates: 1000 };
const CERTIFICATES_PER_SECOND = 100;

interface Account {
  /** The time at which the budget has paid for all requests so far. */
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

  /** Whether the member has budget left. */
  allows(member: AuthorIndex, resource: Resource, now: Millis): boolean {
    const account = this.#accounts[member]![resource];
    if (now >= account.paidAt) account.isExhausted = false;
    if (now >= this.allowedAt(member, resource)) return true;
    if (!account.isExhausted) this.#trace("budget-exhausted", { member, resource });
    account.isExhausted = true;
    return false;
  }

  /** The time from which the member has budget left. */
  allowedAt(member: AuthorIndex, resource: Resource): Millis {
    return this.#accounts[member]![resource].paidAt - BURST_MS[resource];
  }

  charge(member: AuthorIndex, resource: Resource, amount: number, now: Millis): void {
    const account = this.#accounts[member]![resource];
    account.paidAt = Math.max(account.paidAt, now) + (1000 * amount) / this.#perSecond[resource];
  }
}
