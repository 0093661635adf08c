// `quorate stake`: what candidates and delegators do with the contract `Validators`. The actions load the EVM only when they run.
import { resolve } from "node:path";
import { type Command, InvalidArgumentError } from "@commander-js/extra-typings";
import { loadConfig } from "../config/load-config.ts";
import { CONFIG_FILE } from "../config/new-cluster.ts";
import { isMemberName } from "../config/settings.ts";
import { EXIT } from "./base/exit-code.ts";
import type { Context } from "./base/io.ts";
import { hostAndPort, JSON_HELP, text } from "./base/options.ts";
import { withRemoteOptions } from "./remote-commands.ts";
import type { Options, Result } from "./stake/actions.ts";
import { readLock } from "./stake/lock.ts";
import { addSettingOptions } from "./start.ts";

type Actions = typeof import("./stake/actions.ts");

const LOCK_HELP = "notice period, as in 30d, 12h, 5m or 90s (default: the current one, or none)";

/** Parses an amount of ether, and returns it in wei. */
function ether(value: string): bigint {
  const [, whole, fraction = ""] = /^(\d{1,20})(?:\.(\d{1,18}))?$/.exec(value) ?? [];
  if (whole === undefined) throw new InvalidArgumentError("Give ether, as in 100 or 0.5.");
  return BigInt(whole + fraction.padEnd(18, "0"));
}

/** Parses a percentage, and returns it in hundredths of a percent. */
function percent(value: string): number {
  if (/^\d{1,3}(\.\d{1,2})?$/.test(value) && Number(value) <= 100) return Math.round(100 * Number(value));
  throw new InvalidArgumentError("Give a number from 0 to 100.");
}

function name(value: string): string {
  if (isMemberName(value)) return value;
  throw new InvalidArgumentError("Give 1 to 63 letters, digits, dots, hyphens or underscores.");
}

export function addStake(program: Command, context: Context): void {
  const stake = program
    .command("stake")
    .description("bond tokens, and run a candidate, in a cluster whose members are selected by stake (preview)")
    .addHelpText(
      "after",
      `
Amounts are in ether. CANDIDATE is a name or a bonding account; the default is your own account. See docs/stake.md.
The file of --account has the private key of an account of the ledger, in hexadecimal.

Exit codes:
  ${EXIT.ok} done; ${EXIT.failed} the contract has refused it; ${EXIT.notFound} no such candidate; ${EXIT.unavailable} no quorum; ${EXIT.indeterminate} the outcome is not known

Examples:
  quorate stake list
  quorate stake register paris 1000 --lock 30d --dir paris --account bonding.key
  quorate stake bond 50 paris --account holder.key`,
    );
  const reading = (verb: string, description: string) =>
    withRemoteOptions(stake.command(verb).description(description)).option("--json", JSON_HELP);
  const signing = (verb: string, description: string) =>
    reading(verb, description).option(
      "--account <file>",
      "key of the account (default: the key in QUORATE_ACCOUNT_KEY)",
      text,
    );
  const run = async (options: Options, act: (actions: InstanceType<Actions["StakeActions"]>) => Promise<Result>) => {
    const { StakeActions } = await import("./stake/actions.ts");
    const { json, lines } = await act(new StakeActions(options, context));
    context.stdout(`${options.json ? JSON.stringify(json) : lines.join("\n")}\n`);
  };
  const replicaOf = (options: { dir: string; address?: string }, flags: ReadonlyMap<string, string>) => {
    const directory = resolve(options.dir);
    const load = () =>
      loadConfig({ file: resolve(directory, CONFIG_FILE), env: context.env, flags, directory: process.cwd() });
    return { directory, flags, load, address: options.address };
  };
  const withReplica = (verb: string, description: string) =>
    signing(verb, description)
      .requiredOption("--dir <dir>", "folder for the key, the configuration and the data of the new replica", text)
      .option("--address <host:port>", "where the other replicas reach it (default: as for quorate join)", hostAndPort);

  reading("list", "show the candidates, their weights and seats, and the proposals").action((options) =>
    run(options, (actions) => actions.list()),
  );
  signing("show", "show the positions, fees and withdrawals of an account")
    .argument("[holder]", "an address (default: your own account)")
    .action((holder, options) => run(options, (actions) => actions.show(holder)));
  const register = withReplica("register", "become a candidate, and make the folder of its replica")
    .argument("<name>", "name of the candidate; it never changes", name)
    .argument("<amount>", "tokens to bond", ether)
    .option("--lock <time>", LOCK_HELP, readLock)
    .option("--commission <percent>", "share of the fees that the candidate keeps (default: 0)", percent);
  const registerFlags = addSettingOptions(register, ["member", "genesis", "key"]);
  register.action((chosen, amount, options) =>
    run(options, (actions) => actions.register(chosen, amount, replicaOf(options, registerFlags(options)))),
  );
  const replace = withReplica(
    "replace",
    "give the candidate a new replica with new keys; the old keys end at once",
  ).option("--force", "proceed even if another member is down");
  const replaceFlags = addSettingOptions(replace, ["member", "genesis", "key"]);
  replace.action((options) => run(options, (actions) => actions.replace(replicaOf(options, replaceFlags(options)))));
  signing("adopt", "after quorate restore: give the candidate the member of the same name")
    .requiredOption("--config <file>", "configuration of that member", text)
    .requiredOption("--address <host:port>", "where the other replicas reach it", hostAndPort)
    .action((options) => run(options, (actions) => actions.adopt(options.config, options.address)));
  signing("set-address", "change the address at which the other replicas reach the candidate")
    .argument("<host:port>", "the new address", hostAndPort)
    .action((address, options) => run(options, (actions) => actions.setAddress(address)));
  signing("bond", "bond tokens to your own candidate, or delegate them to another one")
    .argument("<amount>", "tokens to bond; with 0, only --lock changes", ether)
    .argument("[candidate]")
    .option("--lock <time>", LOCK_HELP, readLock)
    .action((amount, candidate, options) => run(options, (actions) => actions.bond(amount, candidate)));
  signing("unbond", "unbond tokens: they lose their weight, and their notice period begins")
    .argument("<amount>", "tokens to unbond", ether)
    .argument("[candidate]")
    .action((amount, candidate, options) => run(options, (actions) => actions.unbond(amount, candidate)));
  signing("withdraw", "withdraw all tokens whose notice period is over").action((options) =>
    run(options, (actions) => actions.withdraw()),
  );
  signing("claim", "claim the fees of a position")
    .argument("[candidate]")
    .action((candidate, options) => run(options, (actions) => actions.claim(candidate)));
}
