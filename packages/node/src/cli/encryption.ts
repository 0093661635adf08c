// `quorate encryption`: makes keys, and moves backups to another key. Also the options by which other verbs get keys.
import { existsSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { resolve } from "node:path";
import type { Command, OptionValues } from "@commander-js/extra-typings";
import {
  checkBackup,
  type EncryptionKeys,
  makeEncryptionKey,
  parseEncryptionKeys,
  reencryptArchive,
  reencryptBackup,
  viaDraft,
} from "@quorate/replica";
import { type KeySource, keySources, readEncryptionKeys } from "../config/encryption-keys.ts";
import { variableOf } from "../config/settings.ts";
import { UsageError } from "./base/exit-code.ts";
import type { Context } from "./base/io.ts";
import { text } from "./base/options.ts";
import { counted } from "./base/text.ts";

export function addEncryption(program: Command, context: Context): void {
  const encryption = program
    .command("encryption")
    .description("make keys for encryption at rest, and encrypt backups")
    .addHelpText(
      "after",
      `
A replica reads its keys from encryption.file, encryption.variable or encryption.command: one key on each line. The first
key encrypts, and the others only decrypt. See docs/encryption.md.

Examples:
  quorate encryption key data.key
  quorate encryption backups --encryption-file data.key monday.backup
  quorate encryption backups --plain --encryption-file data.key sunday.backup`,
    );
  encryption
    .command("key")
    .description("make a key")
    .argument("[file]", "where to write; must not exist (default: print the key)", text)
    .action(async (file) => {
      const key = `${makeEncryptionKey()}\n`;
      if (file === undefined) return context.stdout(key);
      if (existsSync(file)) throw new UsageError(`${file} exists; name another file`);
      await viaDraft(file, (draft) => writeFile(draft, key, { mode: 0o600, flush: true }));
      context.stdout(`${file}: key ${parseEncryptionKeys(key)[0].id}\n`);
    });
  withKeyOptions(
    encryption
      .command("backups")
      .description("encrypt backups and their archives with the first key, in place")
      .argument("<file...>")
      .option("--plain", "also accept backups without encryption; give only files that you trust"),
  ).action(async (paths, options) => {
    const keys = await keysOf(options, context);
    if (keys === undefined)
      throw new UsageError("give --encryption-file, --encryption-variable or --encryption-command");
    const trust = { acceptsPlain: options.plain };
    for (const path of paths) {
      await checkBackup(path, keys, trust);
      const isChanged = await reencryptBackup(path, keys, trust);
      const files = await reencryptArchive(path, keys, trust);
      const archive = files === 0 ? "" : `; ${counted(files, "file")} of its archive moved to that key`;
      context.stdout(`${path}: key ${keys[0].id}${isChanged ? "" : ", as before"}${archive}\n`);
    }
  });
}

export interface KeyOptions {
  readonly encryptionFile?: string;
  readonly encryptionVariable?: string;
  readonly encryptionCommand?: string;
}

export function withKeyOptions<Args extends unknown[], Options extends OptionValues>(
  command: Command<Args, Options>,
): Command<Args, Options & KeyOptions> {
  return command
    .option("--encryption-file <file>", "file with the keys of the backup (QUORATE_ENCRYPTION_FILE)", text)
    .option("--encryption-variable <name>", "instead, the variable with these keys", text)
    .option("--encryption-command <command>", "instead, the shell command that prints them", text) as never;
}

/**
 * Returns where to read the encryption keys from: a file, an environment variable or a command. The flags decide, or else the
 * environment variables of the `encryption.*` settings.
 */
export function keySourceOf(options: KeyOptions, { env }: Context): KeySource | undefined {
  const { encryptionCommand: command, encryptionFile: file, encryptionVariable: variable } = options;
  const flagged = keySources((kind) => ({ file, variable, command })[kind]);
  const [source, second] = flagged.length > 0 ? flagged : keySources((kind) => env[variableOf(`encryption.${kind}`)]);
  if (second !== undefined)
    throw new UsageError(`give only one of --encryption-${source!.kind} and --encryption-${second.kind}`);
  return source?.kind === "file" ? { kind: "file", value: resolve(source.value) } : source;
}

export async function keysOf(options: KeyOptions, context: Context): Promise<EncryptionKeys | undefined> {
  const source = keySourceOf(options, context);
  return source && (await readEncryptionKeys(source, context.env));
}

/**
 * Returns the environment without the `QUORATE_*` variables, so that they cannot override a configuration file. The other
 * variables stay, because the encryption keys may come from one of them, or from a command that needs them.
 */
export function withoutSettings(env: Context["env"]): Context["env"] {
  return Object.fromEntries(Object.entries(env).filter(([name]) => !name.startsWith("QUORATE_")));
}
