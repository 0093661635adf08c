// `quorate start`: runs one replica in the foreground.

import { dirname, join } from "node:path";
import { type Command, Option } from "@commander-js/extra-typings";
import { readS3Credentials, syncWithParents } from "@quorate/replica";
import { checkNode } from "@quorate/server";
import { type EffectiveSetting, type LoadedConfig, loadConfig } from "../config/load-config.ts";
import { INITIAL_STATE_FILE } from "../config/new-cluster.ts";
import { readReplicaFiles } from "../config/replica-files.ts";
import { configJsonSchema, flagOf, SETTINGS } from "../config/settings.ts";
import { EXIT } from "./base/exit-code.ts";
import type { Context } from "./base/io.ts";
import { JSON_HELP, text } from "./base/options.ts";
import { columns } from "./base/text.ts";

export function addStart(program: Command, context: Context): void {
  const command = program
    .command("start")
    .description("run one replica in the foreground")
    .option("--config <file>", "configuration file, YAML or JSON (QUORATE_CONFIG)", text)
    .option("--rebuild", "if the log is corrupt or the state has diverged, recover from the other members")
    .option("--show-config", "print every setting with its value and source, then exit")
    .option("--schema", "print the JSON Schema of configuration files, then exit")
    .option("--json", JSON_HELP)
    .addHelpText(
      "after",
      `
Configuration:
  Each setting is a key of the file, a variable and a flag: redis.tls.key, QUORATE_REDIS_TLS_KEY and
  --redis-tls-key. Flags override variables, and variables override the file. See docs/configuration.md.
  With --join-secret and --join-members, replicas need no quorate init: see docs/bootstrap.md.

Signals:
  SIGTERM, SIGINT   accept no new commands, answer pending ones, close the log, exit 0
  SIGINT again      exit 130 at once
  SIGHUP            reload the configuration: log.level, encryption keys and certificates apply; in a terminal: stop

  Certificates also reload by themselves, about two seconds after their files have changed.

Exit codes:
  ${EXIT.ok} stopped by a signal, or removed from the cluster; ${EXIT.configuration} configuration or version;
  ${EXIT.corruption} corruption, or the state differs from a majority's;
  ${EXIT.dataDirectoryInUse} another process uses the data directory; ${EXIT.failed} any other failure

--json with --show-config prints one object:
  { settings: [{ key, value, origin }] }

Examples:
  quorate start --config cluster/a/quorate.yaml
  quorate start --config cluster/a/quorate.yaml --log-level debug --show-config`,
    );
  const flagsOf = addSettingOptions(command, []);
  command.action(async (options) => {
    if (options.schema) {
      context.stdout(`${JSON.stringify(configJsonSchema(), undefined, 2)}\n`);
      return;
    }
    const flags = flagsOf(options);
    const load = () => loadConfig({ file: options.config, env: context.env, flags, directory: process.cwd() });
    if (!options.showConfig) {
      // A bootstrap would otherwise take the failure for a member that does not answer, and try again forever.
      await checkNode();
      return await runConfigured(load, options.rebuild === true, context);
    }
    const { settings } = await load();
    context.stdout(options.json ? `${JSON.stringify({ settings })}\n` : printSettings(settings));
  });
}

/**
 * Adds a command-line flag to `command` for each setting whose key is not in `omitted`. Returns a function that takes the parsed
 * options, and returns the text of each given flag by the key of its setting.
 */
export function addSettingOptions(
  command: { addOption(option: Option): unknown },
  omitted: readonly string[],
): (options: Readonly<Record<string, unknown>>) => ReadonlyMap<string, string> {
  const added = SETTINGS.filter(({ key }) => !omitted.includes(key)).map(({ key, help, value }) => {
    const option = new Option(value === undefined ? `--${flagOf(key)}` : `--${flagOf(key)} <${value}>`, help);
    if (value !== undefined) option.argParser(text);
    command.addOption(option);
    return { key, name: option.attributeName() };
  });
  return (options) =>
    new Map(added.flatMap(({ key, name }) => (options[name] === undefined ? [] : [[key, String(options[name])]])));
}

/** Runs the replica of a configuration until it stops. */
export async function runConfigured(
  load: () => Promise<LoadedConfig>,
  rebuild: boolean,
  context: Context,
): Promise<void> {
  const reload = async () => {
    const current = await load();
    return { config: current.config, files: await readReplicaFiles(current) };
  };
  const loaded = await load();
  const { config, env } = loaded;
  syncConfiguredFiles(loaded);
  // Otherwise the replica would run without backups.
  if (config.backup?.s3 !== undefined) await readS3Credentials(config.backup.s3);
  if (config.join !== undefined) {
    const { runWithSecret } = await import("./bootstrap/run-with-secret.ts");
    return await runWithSecret({ config, env, join: config.join, rebuild, reload }, context);
  }
  const first = await reload();
  // Loaded here, because the other verbs do not need the modules of a replica.
  const { runReplica } = await import("./start/run-replica.ts");
  await runReplica({ ...first, rebuild, reload }, context);
}

/**
 * Syncs the configuration, genesis and key files to disk. A member's folder is often copied into place, and copy programs do not
 * fsync. Without this sync, a power loss could leave a replica that has acknowledged writes, but has lost its genesis or its key.
 */
function syncConfiguredFiles({ config, file, paths }: LoadedConfig): void {
  const others = [join(dirname(config.genesis), INITIAL_STATE_FILE), join(config.data, "meta.json")];
  syncWithParents(
    [file, config.genesis, config.key, ...paths.values(), ...others].filter((path) => path !== undefined),
  );
}

function printSettings(settings: readonly EffectiveSetting[]): string {
  const rows = settings.map(({ key, value, origin }) => [key, printValue(value), origin]);
  return [...columns([["setting", "value", "source"], ...rows]), ""].join("\n");
}

function printValue(value: unknown): string {
  if (value === undefined) return "-";
  return typeof value === "string" ? value : JSON.stringify(value);
}
