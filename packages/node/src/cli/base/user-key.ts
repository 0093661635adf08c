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

/** Adds the options for signing with a user's key, such as `--user-key`, to each subcommand that signs in at a replica. */
export function addUserKeyOptions(command: CommandUnknownOpts): void {
  for (const verb of command.commands) addUserKeyOptions(verb);
  if (!["--url", "--token"].every((flag) => command.options.some(({ long }) => long === flag))) return;
  command.option("--user-key <file>", "key that signs; the file name is the default of --user (QUORATE_USER_KEY)");
  command.option("--genesis-hash <hex>", "sign only for this cluster (QUORATE_GENESIS_HASH; default: ask the replica)");
}

/**
 * Returns the user that signs its commands and the path of its private key, or undefined if no key is given. `--token` takes
 * precedence over a key that only the environment names.
 */
export function keyUserOf(options: UserKeyOptions, env: Context["env"]): { user: string; path: string } | undefined {
  if (options.userKey !== undefined && options.token !== undefined)
    throw new UsageError("--user-key and --token exclude each other");
  const path = options.userKey ?? (options.token === undefined ? env["QUORATE_USER_KEY"] : undefined);
  if (!path) return undefined;
  // If the environment names a key, its user belongs to that key, and does not apply to another key.
  const isOtherKey = path !== (env["QUORATE_USER_KEY"] || path);
  const user = options.user ?? ((!isOtherKey && env["QUORATE_USER"]) || parse(path).name);
  if (!USER_NAME.test(user) && user !== OPERATORS_PANEL)
    throw new UsageError(`${JSON.stringify(user)} is not a user name; give --user`);
  return { user, path };
}

/**
 * Wraps the function `send` so that it signs each request with the user's private key. Returns `send` itself if the flags and the
 * environment name no key.
 */
export function signing(send: typeof fetch, options: UserKeyOptions, env: Context["env"]): typeof fetch {
  const named = keyUserOf(options, env);
  if (named === undefined) return send;
  const cluster = options.genesisHash ?? (env["QUORATE_GENESIS_HASH"] || undefined);
  if (cluster !== undefined && !/^[0-9a-f]{64}$/.test(cluster))
    throw new UsageError("--genesis-hash takes 64 hexadecimal digits: the field genesis of /v1/epochs");
  const privateKey = readKey(named.path);
  const key = { sign: (message: Uint8Array) => Promise.resolve(sign(null, message, privateKey)) };
  return keyUser({ user: named.user, key, cluster, fetch: send }).fetch;
}

/** Reads an unencrypted Ed25519 private key from a PEM file. Users, voters and operators have the same kind of file. */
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
  throw new UsageError(`${path} is not an unencrypted Ed25519 private key in PEM; make one with quorate key make`);
}

/**
 * Returns the words of a `USER.SET` or `USER.RULES` command with its passwords and tokens hashed, and other commands unchanged.
 * The client must do the hashing, for two reasons. A replica cannot rewrite a command that is signed or attached to a vote. And a
 * Byzantine replica must not see the secrets.
 */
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
