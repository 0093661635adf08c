// `quorate skip`: leaves out work that ends the replicas, although a member cannot promise that it has released nothing of it.
import type { Command } from "@commander-js/extra-typings";
import { parseSkip } from "@quorate/core";
import { readWorkReport, requestSkip, type SkipAnswer } from "@quorate/replica";
import { type LoadedConfig, loadConfig } from "../config/load-config.ts";
import { CONFIG_FILE } from "../config/new-cluster.ts";
import { readReplicaFiles } from "../config/replica-files.ts";
import { EXIT, UsageError } from "./base/exit-code.ts";
import type { Context } from "./base/io.ts";
import { JSON_HELP, text } from "./base/options.ts";
import { RemoteError } from "./base/remote.ts";

const PROBLEMS: Readonly<Record<Exclude<SkipAnswer, "signed">, string>> = {
  "not-held": "this member does not wait for that commit; quorate explain names the work, if there is any",
  finished: "another member has finished that commit, so the work stands; see quorate explain",
  "no-quorum":
    "too few members have promised to skip it; start a quorum, or see docs/recover.md; after a change of the version, start the previous one first",
  "signed-other": "this member has signed another skip of that commit; give the one that quorate explain names",
};

export function addSkip(program: Command, context: Context): void {
  program
    .command("skip")
    .description("skip work that ends the replicas, although a member is missing")
    .argument("[work]", "the work that quorate explain names, such as 1200/3; 1200 means all commands of that commit")
    .option("--config <file>", `configuration of the member (QUORATE_CONFIG; default: ${CONFIG_FILE})`, text)
    .option("--report", "print the last commit that has ended this replica, with its data, for a bug report")
    .option("--json", JSON_HELP)
    .addHelpText(
      "after",
      `
The cluster skips such work by itself if all members run. Use this command only if quorate explain names it, on the
machine of a running member. In Byzantine mode, the operators of a quorum must each run it on their own member.

If a missing member has applied the commit, it discards its state when it returns, and its replies may have been false.
See docs/fatal-work.md.

Exit codes:
  ${EXIT.ok} the member has signed the skip; ${EXIT.failed} it has refused; ${EXIT.unavailable} it does not run; ${EXIT.notFound} there is no report

--json prints one object:
  { member, work }

Examples:
  quorate skip 1200/3 --config a/${CONFIG_FILE}
  quorate skip --report --config a/${CONFIG_FILE} > report.json`,
    )
    .action(async (work, options) => {
      if ((options.report === true) === (work !== undefined)) throw new UsageError("give either the work, or --report");
      if (work !== undefined) skipArgument(work);
      const loaded = await loadMemberConfig(options.config, context.env);
      const { data, member } = loaded.config;
      if (work === undefined) {
        const report = readWorkReport(data, (await readReplicaFiles(loaded)).encryptionKeys);
        if (report === undefined) throw new RemoteError("not-found", `no work has ended ${member}; try another member`);
        return context.stdout(report);
      }
      const answer = await requestSkip(data, work);
      if (answer === undefined)
        throw new RemoteError("unavailable", `${member} does not answer in ${data}; start it first`);
      if (answer !== "signed") throw new RemoteError("failed", `cannot skip ${work}: ${PROBLEMS[answer]}`);
      const done = `${member} has signed the skip of ${work}. The cluster continues when a quorum has signed it.`;
      context.stdout(`${options.json ? JSON.stringify({ member, work }) : done}\n`);
    });
}

/** Parses the name of a skip on the command line. */
export function skipArgument(name: string): NonNullable<ReturnType<typeof parseSkip>> {
  const parsed = parseSkip(name);
  if (parsed === undefined) throw new UsageError(`${name} names no work; give COMMIT/PLACE or COMMIT, such as 1200/3`);
  return parsed;
}

/** Loads the configuration of the member on this machine: from the given file, the environment, or the current folder. */
export function loadMemberConfig(given: string | undefined, env: Context["env"]): Promise<LoadedConfig> {
  const file = given ?? (env["QUORATE_CONFIG"] || (env["QUORATE_MEMBER"] ? undefined : CONFIG_FILE));
  return loadConfig({ file, env, flags: new Map(), directory: process.cwd() });
}
