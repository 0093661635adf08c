import { type Access, createAccess, type RunningReplica } from "@quorate/server";
import type { AccessOptions } from "@quorate/server/internals";

/**
 * Creates an `Access`, the object with which servers authenticate clients, for tests. It uses cheap password hashes, because with
 * the default cost each password check takes 0.2 s.
 */
export function createTestAccess(replica: RunningReplica, options: AccessOptions = {}): Access {
  return createAccess(replica, { passwordCost: { ln: 4, r: 8, p: 1 }, ...options });
}
