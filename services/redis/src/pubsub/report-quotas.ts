// Limits the work that the subscriptions of a tenant cause. Each replica applies the reports of all servers, and no user pays for a
// report in the state: otherwise a Byzantine member could use up the steps of any tenant. So each server charges its own subscriptions
// to a token bucket, which has one member's part of the tenant's step quota.
import { performance } from "node:perf_hooks";
import { afterTaking, type ByteString, hasTokensAt } from "@quorate/machine";
import type { SubscriptionKind } from "../module/subscribers/totals.ts";

/** The capacity of a bucket. It is large, because all subscribers of a failed replica subscribe again at once. */
const SAVED_MS = 60_000;
/** The further steps that only switches may use, so that new subscriptions of a tenant do not end its existing ones. */
const RESERVED_MS = 60_000;

/** The steps with which reports add a subscription and remove it again. Its end cannot be refused, so its start pays for both. */
export const stepsOfSubscription = (kind: SubscriptionKind, name: ByteString): number =>
  (kind === "pattern" ? 210 : 160) + Math.ceil(name.length / 16);

/** A tenant, and the steps per second that its subscriptions may use at this server; 0 if there is no limit. */
export interface ReportQuota {
  readonly tenant: number;
  readonly perSecond: number;
}

export class ReportQuotas {
  /** By tenant, the time in microseconds at which the bucket is full again, and the rate for which that holds. */
  readonly #buckets = new Map<number, { readonly fullAt: number; readonly perSecond: number }>();

  /** Whether no steps are left for a subscription. `isSwitch` says that a proxy restores it. */
  isUsedUp(quota: ReportQuota, isSwitch: boolean): boolean {
    return hasTokensAt(this.#fullAt(quota), SAVED_MS + (isSwitch ? RESERVED_MS : 0)) > performance.now();
  }

  charge(quota: ReportQuota, steps: number): void {
    const { perSecond, tenant } = quota;
    if (perSecond === 0) return;
    this.#buckets.set(tenant, {
      fullAt: afterTaking(this.#fullAt(quota), performance.now(), steps, perSecond),
      perSecond,
    });
  }

  /** Forgets the full buckets. Call it every second. */
  sweep(): void {
    for (const [tenant, { fullAt }] of this.#buckets)
      if (fullAt <= 1000 * performance.now()) this.#buckets.delete(tenant);
  }

  /** A new quota does not inherit the debt of the old one. */
  #fullAt({ perSecond, tenant }: ReportQuota): number {
    const bucket = this.#buckets.get(tenant);
    return bucket?.perSecond === perSecond ? bucket.fullAt : 0;
  }
}
