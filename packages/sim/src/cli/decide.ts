// `decide`: prints the decision on each slot of DAG files, and the log.
import type { Command } from "commander";
import { type DagAnswer, decideDag, parseDagFile } from "../dag-file/dag-file.ts";
import { describeError, EXIT, type ExitCode } from "./exit-code.ts";
import { columns, type Io, inputName, readText } from "./text.ts";

const HELP = `
Files:
  A DAG as text; - is standard input. docs/reference/dag-files.md describes the notation.
  The exit code is 1 if a file is invalid or its log differs from its line "expect". The other files are still decided.

--json prints one line for each file:
  { slots: [{ slot, state: "direct" | "indirect" | "empty" | "skipped" | "open", because }], log, unmet?: text }
  { error: { code, message } }   if the file is invalid

Example:
  npm run sim -- decide packages/sim/testdata/left-out-round.dag`;

export function decideCommand(command: Command, io: Io, finish: (code: ExitCode) => void): void {
  command
    .description("print the decision on each slot of DAG files, and the log")
    .argument("<files...>")
    .option("--json", "print JSON")
    .addHelpText("after", HELP)
    .action(async (files: readonly string[], { json = false }: { readonly json?: boolean }) => {
      let allMet = true;
      for (const file of files) allMet = (await decideFile(file, io, json)) && allMet;
      finish(allMet ? EXIT.ok : EXIT.failed);
    });
}

/**
 * Applies the commit rules to the block graph in one DAG file, and prints the decision on each slot and the resulting log.
 * Returns whether the file is valid, and the log is the one that the file expects.
 */
async function decideFile(file: string, io: Io, json: boolean): Promise<boolean> {
  try {
    const dag = parseDagFile(await readText(file));
    const answer = decideDag(dag);
    const isMet = dag.expected === undefined || dag.expected === answer.log;
    const unmet = isMet ? {} : { unmet: `expected ${dag.expected}` };
    io.stdout(json ? `${JSON.stringify({ ...answer, ...unmet })}\n` : print(file, answer, unmet.unmet));
    return isMet;
  } catch (error) {
    const { code, details, message } = describeError(error);
    if (json) io.stdout(`${JSON.stringify({ error: { code, message } })}\n`);
    io.stderr(`error: ${inputName(file)}: ${details}\n`);
    return false;
  }
}

function print(file: string, { log, slots }: DagAnswer, unmet: string | undefined): string {
  const rows = slots.map(({ because, slot, state }) => [slot, state, because]);
  const end = unmet === undefined ? [] : [`  ${unmet}`];
  return [inputName(file), ...columns(rows), `  log: ${log}`, ...end, ""].join("\n");
}
