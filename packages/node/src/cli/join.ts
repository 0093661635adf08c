// `quorate join`: makes the folder of a new member, joins the cluster, and runs the replica.
import { resolve } from "node:path";
import type { Command } from "@commander-js/extra-typings";
import { checkNode, parseJoinToken } from "@quorate/server";
import { loadConfig } from "../config/load-config.ts";
import { CONFIG_FILE } from "../config/new-cluster.ts";
import { variableOf } from "../config/settings.ts";
import { UsageError } from "./base/exit-code.ts";
import type { Context } from "./base/io.ts";
import { hostAndPort, text } from "./base/options.ts";
import { addSettingOptions, runConfigured } from "./start.ts";

/** The settings that `quorate join` does not accept, because the token and the folder determine them. */
const FIXED: readonly string[] = ["member", "genesis", "key"];

export function addJoin(program: Command, context: Context): void {
  const command = program
    .command("join")
    .description("run a new replica that joins a cluster with a token")
    .argument("<token>", "the last line of quorate member add or quorate member replace")
    .requiredOption("--dir <dir>", "folder for the key, the configuration and the data of the new member", text)
    .option("--address <host:port>", "where the other members reach this one (default: see below)", hostAndPort)
    .addHelpText(
      "after",
      `
The replica makes its own key, copies the data of the cluster, becomes a member or an observer, and keeps running. The other flags are
those of quorate start; they are written to DIR/${CONFIG_FILE}. Later, run: quorate start --config DIR/${CONFIG_FILE}
If the command is interrupted, run it again: it continues.

Default addresses:
  The other members reach this one at the address from which this machine reaches them. Servers listen on 127.0.0.1.
  The ports are the first free ones, counted as in quorate local.

Examples:
  quorate join TOKEN --dir r4
  quorate join TOKEN --dir /var/lib/quorate --address db4.example.org:9001 --redis-listen off`,
    );
  const flagsOf = addSettingOptions(command, FIXED);
  command.action(async (word, options) => {
    if (word === "")
      throw new UsageError("the token is empty; if quorate member add or replace failed, repeat it first");
    const token = parseJoinToken(word.trim());
    if (token === undefined)
      throw new UsageError("the token is incomplete; copy the whole last line of quorate member add or replace");
    const flags = flagsOf(options);
    const directory = resolve(options.dir);
    const fixed = FIXED.map(variableOf).find((name) => context.env[name]);
    if (fixed !== undefined) throw new UsageError(`unset ${fixed}: the token and --dir determine this setting`);
    const load = () =>
      loadConfig({ file: resolve(directory, CONFIG_FILE), env: context.env, flags, directory: process.cwd() });
    // The first inquiry would report the failure as a member that does not answer.
    await checkNode();
    // Loaded here, because the other verbs do not need the modules of a replica.
    const { joinCluster } = await import("./join/join-cluster.ts");
    await joinCluster({ token, directory, flags, address: options.address, load }, context);
    await runConfigured(load, false, context);
  });
}
