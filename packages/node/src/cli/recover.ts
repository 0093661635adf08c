// `quorate recover`: continues a cluster that has lost its quorum for good as a new cluster of one member.

import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import type { Command } from "@commander-js/extra-typings";
import { genesisHash } from "@quorate/core";
import { checkBackup, createNodeCrypto, nodeFiles, readCipher, StorageError } from "@quorate/replica";
import { loadConfig } from "../config/load-config.ts";
import { CONFIG_FILE, INITIAL_STATE_FILE } from "../config/new-cluster.ts";
import { readReplicaFiles } from "../config/replica-files.ts";
import { EXIT } from "./base/exit-code.ts";
import { type Context, commandName } from "./base/io.ts";
import { MISSING_BACKUPS } from "./base/missing-backups.ts";
import { JSON_HELP, text } from "./base/options.ts";
import { RemoteError } from "./base/remote.ts";
import { withoutSettings } from "./encryption.ts";
import type { Member } from "./recover/examine.ts";
import { claim, isClaimed, writeSuccessor } from "./recover/new-cluster.ts";
import { printPlan } from "./recover/plan.ts";
import { loadMemberConfig, skipArgument } from "./skip.ts";

export function addRecover(program: Command, context: Context): void {
  const recover = program
    .command("recover")
    .description("continue as a new cluster when a quorum of the members is lost for good")
    .addHelpText(
      "after",
      `
Stop all members, and run the command on the machine of a survivor. It reads the state and the block log there.
apply writes the folder of a new cluster with this one member; quorate member add makes it larger. It deletes nothing,
and you can repeat it after an interruption. The old replica then refuses to start. See docs/recover.md.

Exit codes:
  ${EXIT.ok} done; ${EXIT.failed} refused, and nothing changed; ${EXIT.configuration} no data; ${EXIT.corruption} only corrupt data; ${EXIT.dataDirectoryInUse} the replica still runs

--json prints one object:
  plan:  { cluster, epoch, byzantine, quorum, newest, members: [{ name, stake, runsAt }], nonMembers, risks,
           survivors: [{ name, commit, undecided, keys, time, isComplete, isDiverged, problems }] }
  apply: { cluster, config }

Examples:
  quorate recover plan --config b/${CONFIG_FILE} --json > b.json
  quorate recover plan --config a/${CONFIG_FILE} --with b.json
  quorate recover apply --config a/${CONFIG_FILE} --with b.json --dir recovered`,
    );
  const verb = (name: string, description: string) =>
    recover
      .command(name)
      .description(description)
      .option("--config <file>", `configuration of the survivor (QUORATE_CONFIG; default: ${CONFIG_FILE})`, text)
      .option("--with <file...>", "what recover plan --json has printed on the other survivors")
      .option("--skip <work...>", "leave out work that ends this command, such as 1200/3")
      .option("--uncounted", "apply the commits of another version too; that may apply a command that it has refused")
      .option("--json", JSON_HELP);
  verb("plan", "name the newest survivor, and what may be lost; change nothing").action((options) =>
    withMember(options, context, async (member) => {
      const { examine } = await import("./recover/examine.ts");
      await examine(member, options.with ?? [], (plan) => {
        const lines = [...printPlan(plan), ...plan.risks.map((risk) => `needs --force: ${risk}`)];
        const next = `On the machine of ${plan.newest}, run: ${commandName(context.env)} recover apply --dir DIR`;
        context.stdout(`${options.json ? JSON.stringify(plan) : [...lines, next].join("\n")}\n`);
      });
    }),
  );
  verb("apply", "write the folder of a new cluster with the data of this survivor")
    .requiredOption("--dir <dir>", "where to write; must be new or empty", text)
    .option("--force", "proceed even if the plan names a risk")
    .action((options) => withMember(options, context, (member) => apply(member, options, context)));
}

interface ApplyOptions {
  readonly dir: string;
  readonly with?: readonly string[];
  readonly force?: true;
  readonly json?: true;
}

async function apply(member: Member, options: ApplyOptions, context: Context): Promise<void> {
  const directory = resolve(options.dir);
  const config = join(directory, CONFIG_FILE);
  const isResumed = await isClaimed(member, directory);
  if (!isResumed || !existsSync(config)) {
    // Loaded here, because the other verbs do not need the modules of a replica.
    const { examine } = await import("./recover/examine.ts");
    await examine(member, options.with ?? [], async (plan, survivor) => {
      if (!isResumed && options.force !== true && plan.risks.length > 0) {
        const what = `${plan.risks.join(". ")}. Nothing has changed. If it is intended, repeat it with --force`;
        throw new RemoteError("needs-force", what);
      }
      if (!isResumed) await claim(member, directory);
      if (!options.json) context.stdout(`${printPlan(plan).join("\n")}\n`);
      await writeSuccessor(member, survivor, directory);
    });
  }
  const env = withoutSettings(context.env);
  const loaded = await loadConfig({ file: config, env, flags: new Map(), directory });
  const { genesis } = await readReplicaFiles(loaded);
  const quorate = commandName(context.env);
  const lines = [
    `${directory} is the only member of the new cluster ${genesis.clusterId}. Start it, and add members:`,
    `  ${quorate} start --config ${config}`,
    `  ${quorate} member add NAME`,
  ];
  context.stdout(`${options.json ? JSON.stringify({ cluster: genesis.clusterId, config }) : lines.join("\n")}\n`);
  // The member keeps its own settings, but a lost member may have made the backups.
  if (loaded.config.backup !== undefined) return;
  const { facts } = await checkBackup(join(directory, INITIAL_STATE_FILE), member.encryptionKeys);
  if (facts.expectsBackups === true) context.stderr(MISSING_BACKUPS);
}

/**
 * Loads the configuration and the files of the stopped member, and calls `use` while it holds the lock of the member's data
 * directory.
 */
async function withMember(
  {
    config: given,
    skip = [],
    uncounted = false,
  }: { readonly config?: string; readonly uncounted?: boolean; readonly skip?: readonly string[] },
  { env }: Context,
  use: (member: Member) => Promise<void>,
): Promise<void> {
  const skips = skip.map(skipArgument);
  const loaded = await loadMemberConfig(given, env);
  const files = await readReplicaFiles(loaded);
  const { data } = loaded.config;
  if (!existsSync(data))
    throw new StorageError("configuration", `${data} does not exist; run the command on another member`);
  const { encryptionKeys, genesis } = files;
  const cluster = {
    clusterId: genesis.clusterId,
    genesisHash: genesisHash(genesis, createNodeCrypto({ publicKeys: [] })),
  };
  const cipher = await readCipher(nodeFiles, { ...cluster, directory: data, encryptionKeys });
  const unlock = await nodeFiles.lock(data);
  await use({ ...loaded, ...files, cipher, skips, uncounted }).finally(unlock);
}
