// The users of the genesis.

import { SYSTEM } from "../../access/principals.ts";
import { utf8 } from "../../base/byte-string.ts";
import type { Reply } from "../../base/reply.ts";
import type { KernelContext } from "../../run/kernel-context.ts";

/**
 * Creates the users that the genesis lists, and returns the reply of USER.SET for each. Call it at the start of the first commit.
 * If the cluster starts from a backup, the backup's users stay, and those that the genesis also lists are changed accordingly.
 */
export function createFirstUsers(context: KernelContext): readonly Reply[] {
  const { users = [] } = context.members.cluster;
  const run = (...words: string[]): Reply => context.runAs(SYSTEM, "cluster", words.map(utf8));
  // A user never leaves its tenant, and could not administer the cluster from there.
  const administrator = users[0]?.[0];
  if (administrator !== undefined && context.users.tenantOf(administrator) !== 0)
    run("USER.DROP", administrator, "CASCADE");
  return users.map((args) => run("USER.SET", ...args));
}
