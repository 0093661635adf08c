// The users of the genesis.

import { SYSTEM } from "../../access/principals.ts";
import { utf8 } from "../../base/byte-string.ts";
import type { Reply } from "../../base/reply.ts";
import type { KernelContext } from "../../run/kernel-context.ts";

/** Call it at the start of the first commit. The first state may be a backup; its users stay, or change. */
export function createFirstUsers(context: KernelContext): readonly Reply[] {
  const { users = [] } = context.members.cluster;
  const run = (...words: string[]): Reply => context.runAs(SYSTEM, "cluster", words.map(utf8));
  // A user never leaves its tenant, and could not administer the cluster from there.
  const administrator = users[0]?.[0];
  if (administrator !== undefined && context.users.tenantOf(administrator) !== 0)
    run("USER.DROP", administrator, "CASCADE");
  return users.map((args) => run("USER.SET", ...args));
}
