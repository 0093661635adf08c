// `check`: checks recorded histories, also those of other systems. An undecided history never passes.
import { type Command, Option } from "commander";
import { type HistoryModel, type HistoryResult, judgeHistory } from "../checkers/check-history.ts";
import { UnsuitableHistoryError } from "../checkers/types.ts";
import type { Operation } from "../history/operation.ts";
import { parseHistory } from "../history/parse.ts";
import { describeError, EXIT, type ExitCode } from "./exit-code.ts";
import { counted, type Io, inputName, readText } from "./text.ts";

const HELP = `
Files:
  JSON lines, an invocation and a completion for each operation; - is standard input. docs/reference/histories.md has the format.

Models:
  auto      transactions, if the history has any; else each key by its operations
  register  read, write, cas
  append    read, append
  txn       every operation counts as a transaction

Exit codes:
  0 if all histories are valid; 10 if one is violated; 1 if one cannot be read or decided and none is violated

--json prints one object for each file:
  { file, property: "linearizable" | "strictly-serializable", verdict: "holds" | "violated" | "unknown",
    operations: count, evidence?, report? }
  linearizable           evidence: { key, model, operations: [operation], cutOpen, elementsErased, operationsTotal }
  strictly-serializable  evidence: { anomaly, transactions: [operation],
                                     dependencies: [{ from, to, kind, reason }], reasons }
  operation              { process, f, key, value, outcome, start, end }; end is null if the operation never completed
  { file, error: { code, message } }   if the file cannot be read

Examples:
  npm run sim -- check history.jsonl
  npm run sim -- --seed 7 --history run.jsonl && npm run sim -- check run.jsonl --json`;

interface CheckOptions {
  readonly model: HistoryModel;
  readonly json?: boolean;
}

export function checkCommand(command: Command, io: Io, finish: (code: ExitCode) => void): void {
  command
    .description("check that histories are linearizable or strictly serializable; print the smallest violation")
    .argument("<files...>")
    .addOption(
      new Option("--model <model>", "the type of the objects")
        .choices(["auto", "register", "append", "txn"] satisfies HistoryModel[])
        .default("auto"),
    )
    .option("--json", "print JSON")
    .addHelpText("after", HELP)
    .action(async (files: readonly string[], { json = false, model }: CheckOptions) => {
      let worst: ExitCode = EXIT.ok;
      for (const file of files) {
        const result = await checkFile(file, model);
        if ("error" in result) io.stderr(`error: ${result.error.details}\n`);
        if (json) io.stdout(`${JSON.stringify(toJson(result))}\n`);
        else if ("result" in result) io.stdout(print(result));
        const code = exitCode(result);
        // A violation outweighs a file that cannot be read.
        if (code > worst) worst = code;
      }
      finish(worst);
    });
}

interface Checked {
  readonly file: string;
  readonly count: number;
  readonly result: HistoryResult;
}

interface Refused {
  readonly file: string;
  readonly error: { readonly code: string; readonly message: string; readonly details: string };
}

async function checkFile(file: string, model: HistoryModel): Promise<Checked | Refused> {
  const name = inputName(file);
  const refuse = (code: string, message: string, details = message): Refused => ({
    file,
    error: { code, message, details },
  });
  let lines: ReadonlyMap<number, number> = new Map();
  try {
    const history = parseHistory(await readText(file), name);
    lines = history.lines;
    const count = history.operations.length;
    // A recorder that wrote nothing must not look like a correct system.
    if (count === 0) return refuse("empty-history", `${name}: the history is empty`);
    return { file, count, result: judgeHistory(history.operations, { model }) };
  } catch (error) {
    const { code, details, message } = describeError(error);
    if (code === "unreadable-history") return refuse(code, message);
    const at = error instanceof UnsuitableHistoryError ? `${name}:${lines.get(error.index) ?? 1}` : name;
    return refuse(code, `${at}: ${message}`, `${at}: ${details}`);
  }
}

function print({ count, file, result: { property, verdict } }: Checked): string {
  const words = property.replace("-", " ");
  switch (verdict.kind) {
    case "holds":
      return `${inputName(file)}: ${words} (${counted(count, "operation")})\n`;
    case "unknown":
      return `${inputName(file)}: undecided whether ${words}: ${verdict.report}\n`;
    case "violated":
      return `${inputName(file)}: ${verdict.report}\n`;
  }
}

function toJson(result: Checked | Refused): unknown {
  const { file } = result;
  if ("error" in result) return { file, error: { code: result.error.code, message: result.error.message } };
  const { property, verdict } = result.result;
  const base = { file, property, verdict: verdict.kind, operations: result.count };
  if (verdict.kind === "holds") return base;
  if (verdict.kind === "unknown") return { ...base, report: verdict.report };
  return { ...base, evidence: withNullEnds(verdict.evidence), report: verdict.report };
}

/**
 * Returns the evidence with null in place of the infinite end of each operation that never completed, because JSON has no
 * infinity.
 */
function withNullEnds(evidence: object): unknown {
  const closed = (one: Operation) => ({ ...one, end: Number.isFinite(one.end) ? one.end : null });
  return Object.fromEntries(
    Object.entries(evidence).map(([name, value]) =>
      name === "operations" || name === "transactions"
        ? [name, (value as readonly Operation[]).map(closed)]
        : [name, value],
    ),
  );
}

function exitCode(result: Checked | Refused): ExitCode {
  if ("error" in result) return EXIT.failed;
  const { kind } = result.result.verdict;
  return kind === "holds" ? EXIT.ok : kind === "violated" ? EXIT.safetyViolated : EXIT.failed;
}
