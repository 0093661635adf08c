// `quorate ledger`: exports a ledger, moves another chain into one, and admits or blocks accounts. The actions load the EVM only when they run.
import { type Command, InvalidArgumentError } from "@commander-js/extra-typings";
import type { Hex } from "@quorate/evm";
import { EXIT } from "./base/exit-code.ts";
import type { Context } from "./base/io.ts";
import { address, JSON_HELP, text, wholeNumber } from "./base/options.ts";
import type { LedgerActions, Result } from "./ledger/actions.ts";
import { ProgressBar } from "./ledger/progress-bar.ts";
import { withRemoteOptions } from "./remote-commands.ts";

const DUMP_HELP = "a genesis of geth or Besu, a dump of geth or anvil, or state.jsonl of an export";
const blockNumber = wholeNumber(0, 2 ** 40);

function hash(value: string): Hex {
  if (/^0x[\da-f]{64}$/i.test(value)) return value.toLowerCase() as Hex;
  throw new InvalidArgumentError("Give a hash: 0x and 64 digits.");
}

export function addLedger(program: Command, context: Context): void {
  const ledger = program
    .command("ledger")
    .description("export a ledger, move another chain into one, or admit and block accounts")
    .addHelpText(
      "after",
      `
See docs/ledger-migration.md and docs/ledger.md.
prepare, import and export sort the state in the temporary folder, which needs 300 bytes for each slot.

Exit codes:
  ${EXIT.ok} done; ${EXIT.failed} refused; ${EXIT.unavailable} no quorum; ${EXIT.indeterminate} the outcome is not known; ${EXIT.notAllowed} not allowed

--json prints one object:
  export:  { from, block, accounts, slots, stateRoot }
  prepare: { accounts, slots, stateRoot, importHash }
  import:  { accounts, slots, stateRoot, chunks, sent }
  admit, block: { vote }

Examples:
  quorate ledger export quarter-1 --block 81000
  quorate ledger prepare dump.jsonl --chain-id 4711 --block 81000 --state-root 0x5c1e…
  quorate ledger import dump.jsonl
  quorate ledger block 0x70997970C51812dc3A010C7d01b50e0d17dc79C8`,
    );
  const verb = (name: string, description: string) => ledger.command(name).description(description);
  const run = async (options: { readonly json?: true }, act: (actions: LedgerActions) => Promise<Result> | Result) => {
    const { LedgerActions } = await import("./ledger/actions.ts");
    const bar = new ProgressBar(context);
    let result: Result;
    try {
      result = await act(new LedgerActions(context, bar.show));
    } finally {
      bar.end();
    }
    context.stdout(`${options.json ? JSON.stringify(result.json) : result.text}\n`);
  };

  withRemoteOptions(verb("export", "write blocks.jsonl, receipts.jsonl and state.jsonl"))
    .argument("<dir>", "folder for the files", text)
    .option("--from <n>", "the first block (default: the oldest one)", blockNumber)
    .option("--block <n>", "the last block, whose state is written (default: the newest one)", blockNumber)
    .option("--json", JSON_HELP)
    .action((dir, options) => run(options, (actions) => actions.export(dir, options)));
  verb("prepare", "check a dump against its state root, and write the settings of a ledger that waits for it")
    .argument("<dump>", DUMP_HELP, text)
    .requiredOption("--chain-id <n>", "chain id of the new ledger", wholeNumber(1, 2 ** 47))
    .requiredOption("--block <n>", "number of the block whose state the dump has", blockNumber)
    .option("--state-root <hash>", "stateRoot of that block (default: the root that the dump names)", hash)
    .option("--out <file>", "file for quorate init --ledger", text, "ledger.json")
    .option("--json", JSON_HELP)
    .action((dump, options) => run(options, (actions) => actions.prepare(dump, options)));
  withRemoteOptions(verb("import", "send a dump to the ledger that waits for it; continues an interrupted import"))
    .argument("<dump>", DUMP_HELP, text)
    .option("--json", JSON_HELP)
    .action((dump, options) => run(options, (actions) => actions.import(dump, options)));
  for (const name of ["admit", "block"] as const)
    withRemoteOptions(verb(name, `open a vote of the operators to ${name} a sender`))
      .argument("<address>", "the account", address)
      .option("--deployer", `${name} it as a deployer instead`)
      .option("--json", JSON_HELP)
      .action((account, options) => run(options, (actions) => actions.propose(name, account, options)));
}
