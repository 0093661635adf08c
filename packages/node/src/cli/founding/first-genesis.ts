// The genesis that the first founder proposes.
import { checkLevel, defaultCrash, fromHex, type Genesis } from "@quorate/core";
import type { FoundingReport } from "@quorate/engine";
import { tokenHash } from "@quorate/server";
import { newGenesis } from "../../config/genesis-file.ts";
import type { JoinConfig } from "../../config/join-config.ts";
import type { LoadedConfig } from "../../config/load-config.ts";
import { firstBackup } from "./first-backup.ts";
import { configProblem } from "./problem.ts";
import { readSecret } from "./secret-file.ts";

export async function firstGenesis(
  { config, env, join }: Pick<LoadedConfig, "config" | "env"> & { readonly join: JoinConfig },
  founders: readonly FoundingReport[],
): Promise<Genesis> {
  if (config.access === "users" && (join.admin ?? join.restore) === undefined)
    throw configProblem("join.admin", "missing; with access: users, no client could sign in to the new cluster");
  const backup = await firstBackup({ config, env });
  if (backup !== undefined) checkLevel(backup.facts.level);
  const users = [...(await userOf("admin", join.admin, "ALLOW", "all")), ...(await userOf("monitor", join.monitor))];
  return newGenesis(
    {
      members: founders.map(({ key, name }) => ({ name, stake: 1, publicKey: fromHex(key) })),
      fault: { crash: defaultCrash(founders.length, 0), byzantine: 0 },
      services: backup?.facts.services,
      users: users.length === 0 ? undefined : users,
    },
    backup && { hash: backup.hash, level: backup.facts.level },
  );
}

/** A backup may have a user of this name. */
async function userOf(name: string, path: string | undefined, ...rules: string[]): Promise<readonly string[][]> {
  if (path === undefined) return [];
  return [[name, "RESET", "TOKENHASH", tokenHash(await readSecret(`join.${name}`, path)), ...rules]];
}
