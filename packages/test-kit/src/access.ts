import { type Access, createAccess, type RunningReplica } from "@quorate/server";
import type { AccessOptions } from "@quorate/server/internals";

/** Access with cheap password hashes. With the default cost, each check takes 0.2 s. */
export function createTestAccess(replica: RunningReplica, options: AccessOptions = {}): Access {
  return createAccess(replica, { passwordCost: { ln: 4, r: 8, p: 1 }, ...options });
}
