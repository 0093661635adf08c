// The genesis that the first initial member proposes.
import { isDeepStrictEqual } from "node:util";
import { checkLevel, defaultCrash, fromHex, type Genesis } from "@quorate/core";
import type { BootstrapReport } from "@quorate/engine";
import { tokenHash } from "@quorate/server";
import { newGenesis } from "../../config/genesis-file.ts";
import type { JoinConfig } from "../../config/join-config.ts";
import { completeServices } from "../../services/services.ts";
import { copyFirstBackup, type FirstBackupOptions } from "./first-backup.ts";
import { configProblem } from "./problem.ts";
import { readSecret } from "./secret-file.ts";

export async function firstGenesis(
  options: FirstBackupOptions & { readonly join: JoinConfig },
  initialMembers: readonly BootstrapReport[],
): Promise<Genesis> {
  const { config, join } = options;
  if (config.access === "users" && (join.admin ?? join.restore) === undefined)
    throw configProblem("join.admin", "missing; with access: users, no client could sign in to the new cluster");
  const backup = await copyFirstBackup(options);
  if (backup !== undefined) checkLevel(backup.facts.level);
  const services = backup?.facts.services;
  // Data that need completion are derived from the private keys of all members, and no initial member has all those keys.
  if (!isDeepStrictEqual(await completeServices(services, []), services))
    throw configProblem("join.restore", "the backup is of a cluster whose members stake selects; use quorate restore");
  const users = [...(await userOf("admin", join.admin, "+@all")), ...(await userOf("monitor", join.monitor))];
  return newGenesis(
    {
      members: initialMembers.map(({ key, name }) => ({ name, stake: 1, publicKey: fromHex(key) })),
      fault: { crash: defaultCrash(initialMembers.length, 0), byzantine: 0 },
      services,
      users: users.length === 0 ? undefined : users,
    },
    backup && { ...backup.facts, hash: backup.hash },
  );
}

/**
 * Returns the entry of the genesis that creates a user with the token in the file `path`, or no entry without a path. The entry
 * begins with `RESET`, which clears the user first, because the cluster may start from a backup that has a user of this name.
 */
async function userOf(name: string, path: string | undefined, ...rules: string[]): Promise<readonly string[][]> {
  if (path === undefined) return [];
  return [[name, "RESET", "TOKENHASH", tokenHash(await readSecret(`join.${name}`, path)), ...rules]];
}
