// Signing for the verbs that talk to a replica.
import { createPrivateKey, type KeyObject, sign } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { parse } from "node:path";
import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { keyUser } from "@quorate/client/keys";
import { OPERATORS_PANEL } from "@quorate/core";
import { CommandError, textOf, USER_NAME, utf8 } from "@quorate/machine";
import { hashPassword, hashSecrets, sealRules } from "@quorate/server";
import { UsageError } from "./exit-code.ts";
import type { Context } from "./io.ts";

export interface UserKeyOptions {
  readonly user?: string | undefined;
  readonly token?: string | undefined;
  readonly userKey?: string | undefined;
  readonly genesisHash?: string | undefined;
}

/** Adds the options to each verb that signs in at a replica. */
export function addUserKeyOptions(command: CommandUnknownOpts): void {
  for (const verb of command.commands) addUserKeyOptions(verb);
  if (!["--url", "--token"].every((flag) => command.options.some(({ long }) => long === flag))) return;
  command.option("--user-key <file>", "key that signs; the file name is the default of --user (QUORATE_USER_KEY)");
  command.option("--genesis-hash <hex>", "sign only for this cluster (QUORATE_GENESIS_HASH; default: ask the replica)");
}

/** The user and its key file. A token in a flag takes precedence over a key in the environment. */
export function keyUserOf(options: UserKeyOptions, env: Context["env"]): { user: string; path: string } | undefined {
  if (options.userKey !== undefined && options.token !== undefined)
    throw new UsageError("--user-key and --token exclude each other");
  const path = options.userKey ?? (options.token === undefined ? env["QUORATE_USER_KEY"] : undefined);
  if (!path) return undefined;
  // Beside a key in the environment, the user of the environment belongs to that key.
  const isOtherKey = path !== (env["QUORATE_USER_KEY"] || path);
  const user = options.user ?? ((!isOtherKey && env["QUORATE_USER"]) || parse(path).name);
  if (!USER_NAME.test(user) && user !== OPERATORS_PANEL)
    throw new UsageError(`${JSON.stringify(user)} is no user name; give --user`);
  return { user, path };
}

/** Returns `send` if the flags and the environment name no key. */
export function signing(send: typeof fetch, options: UserKeyOptions, env: Context["env"]): typeof fetch {
  const named = keyUserOf(options, env);
  if (named === undefined) return send;
  const cluster = options.genesisHash ?? (env["QUORATE_GENESIS_HASH"] || undefined);
  if (cluster !== undefined && !/^[0-9a-f]{64}$/.test(cluster))
    throw new UsageError("--genesis-hash takes 64 hexadecimal digits: the field genesis of /v1/ends");
  const privateKey = readKey(named.path);
  const key = { sign: (message: Uint8Array) => Promise.resolve(sign(null, message, privateKey)) };
  return keyUser({ user: named.user, key, cluster, fetch: send }).fetch;
}

/** Users, voters and operators have the same kind of file. */
export function readKey(path: string): KeyObject {
  if (!existsSync(path))
    throw new UsageError(`the key ${path} does not exist; create it with quorate key make ${path}`);
  try {
    const key = createPrivateKey(readFileSync(path));
    if (key.asymmetricKeyType === "ed25519") return key;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).syscall !== undefined)
      throw new UsageError(`the key ${path} cannot be read (${(error as NodeJS.ErrnoException).code})`);
  }
  throw new UsageError(`${path} is no unencrypted Ed25519 private key in PEM; make one with quorate key make`);
}

/** A replica cannot hash the secrets of a signed or attached change of a user, and a Byzantine one must not see them. */
export async function withHashedSecrets(words: readonly string[]): Promise<readonly string[]> {
  const name = words[0]?.toUpperCase();
  if ((name !== "USER.SET" && name !== "USER.RULES") || words.length < 2) return words;
  const hash = (password: string): Promise<string> => hashPassword(password);
  try {
    const sealed =
      name === "USER.SET"
        ? await hashSecrets(words.map(utf8), hash)
        : await sealRules(words.map(utf8), [], { hash, find: async () => undefined });
    return sealed.map((word) => textOf(word)!);
  } catch (error) {
    throw error instanceof CommandError ? new UsageError(error.reply.replace(/^ERR /, "")) : error;
  }
}
