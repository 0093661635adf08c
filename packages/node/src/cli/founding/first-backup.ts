import { type Backup, checkBackup } from "@quorate/replica";
import { readEncryptionKeys } from "../../config/encryption-keys.ts";
import type { LoadedConfig } from "../../config/load-config.ts";
import { configProblem } from "./problem.ts";

/** Checks the backup of `join.restore`. Undefined without that setting. */
export async function firstBackup({
  config,
  env,
}: Pick<LoadedConfig, "config" | "env">): Promise<(Backup & { readonly path: string }) | undefined> {
  const path = config.join?.restore;
  if (path === undefined) return undefined;
  const [source] = config.encryption;
  const backup = await checkBackup(path, source && (await readEncryptionKeys(source, env))).catch((error: unknown) => {
    const { code, syscall } = error as NodeJS.ErrnoException;
    throw syscall === undefined
      ? error
      : configProblem("join.restore", `cannot read ${path} (${code}); check the path`);
  });
  return { ...backup, path };
}
