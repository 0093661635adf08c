// The genesis that the first founder proposes.
import { isDeepStrictEqual } from "node:util";
import { checkLevel, defaultCrash, fromHex, type Genesis } from "@quorate/core";
import type { FoundingReport } from "@quorate/engine";
import { tokenHash } from "@quorate/server";
import { newGenesis } from "../../config/genesis-file.ts";
import type { JoinConfig } from "../../config/join-config.ts";
import { completeServices } from "../../services/services.ts";
import { copyFirstBackup, type FirstBackupOptions } from "./first-backup.ts";
import { configProblem } from "./problem.ts";
import { readSecret } from "./secret-file.ts";

export async function firstGenesis(
  options: FirstBackupOptions & { readonly join: JoinConfig },
  founders: readonly FoundingReport[],
): Promise<Genesis> {
  const { config, join } = options;
  if (config.access === "users" && (join.admin ?? join.restore) === undefined)
    throw configProblem("join.admin", "missing; with access: users, no client could sign in to the new cluster");
  const backup = await copyFirstBackup(options);
  if (backup !== undefined) checkLevel(backup.facts.level);
  const services = backup?.facts.services;
  // Such data are derived from the private keys of all members, and no founder has those.
  if (!isDeepStrictEqual(await completeServices(services, []), services))
    throw configProblem("join.restore", "the backup is of a cluster whose members stake selects; use quorate restore");
  const users = [...(await userOf("admin", join.admin, "+@all")), ...(await userOf("monitor", join.monitor))];
  return newGenesis(
    {
      members: founders.map(({ key, name }) => ({ name, stake: 1, publicKey: fromHex(key) })),
      fault: { crash: defaultCrash(founders.length, 0), byzantine: 0 },
      services,
      users: users.length === 0 ? undefined : users,
    },
    backup && { ...backup.facts, hash: backup.hash },
  );
}

/** A backup may have a user of this name. */
async function userOf(name: string, path: string | undefined, ...rules: string[]): Promise<readonly string[][]> {
  if (path === undefined) return [];
  return [[name, "RESET", "TOKENHASH", tokenHash(await readSecret(`join.${name}`, path)), ...rules]];
}
