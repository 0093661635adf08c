// The users of a tenant share one pool for sessions, and one for stored replies. Each user can open sessions, even a reader. So the
// pools are apart from the tenant's byte quota, and no user can empty them:
//
// - A pool has twice the limit of a single user, and a user may hold as much as it leaves free. So idle users cost nothing, and
//   beside a user at its limit, the next one still gets half as much.
// - Each user is guaranteed a share, however much the others hold. The shares of all possible users add up to one more limit.
import type { RecordUsage } from "../../accounts/usage.ts";
import type { KernelContext } from "../../run/kernel-context.ts";
import type { RecordKind } from "../../run/module.ts";

interface Holder {
  readonly owner: { readonly id: number };
  readonly tenant: number;
}

/** Returns how much a user holds of a pool, and how much it may hold now. `singleMax` is the limit of a user that is alone. */
export function partOfPool(
  context: KernelContext,
  kind: RecordKind,
  unit: keyof RecordUsage,
  { owner, tenant }: Holder,
  singleMax: number,
): { readonly held: number; readonly limit: number } {
  const held = context.records(kind).usageOf(owner.id)[unit];
  const ofOthers = Math.max(0, context.usage.ofPool(kind.name, tenant)[unit] - held);
  return { held, limit: Math.ceil(Math.max(singleMax - ofOthers / 2, singleMax / context.config.usersMax)) };
}
