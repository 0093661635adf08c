// Checks a history with Porcupine, a checker of linearizability that shares no code with this project. Needs Go.
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { judgeHistory, type Operation, pairOperations } from "@quorate/sim";
import { temporaryDirectory } from "@quorate/test-kit";
import type { KeyHistory } from "./key-history.ts";

type History = Pick<KeyHistory, "mismatches" | "recorder">;

/** Builds the Porcupine checker, and returns a function that checks a history and returns its problems. */
export function buildPorcupine(): (history: History) => readonly string[] {
  const program = join(temporaryDirectory("porcupine"), "porcupine");
  const cwd = join(import.meta.dirname, "porcupine");
  execFileSync("go", ["build", "-buildvcs=false", "-o", program, "."], { cwd, stdio: ["ignore", 2, 2] });
  return ({ mismatches, recorder }) => {
    const operations = pairOperations(recorder.events);
    const input = JSON.stringify(inputOf(operations, mismatches));
    const results: Record<string, string> = JSON.parse(execFileSync(program, { input, encoding: "utf8" }));
    return Object.entries(results).flatMap(([key, result]) => {
      if (result === "Ok") return [];
      if (result !== "Illegal") return `Porcupine has not decided the history of ${key} in time`;
      const { verdict } = judgeHistory(operations.filter((operation) => operation.key === key));
      const reason = verdict.kind === "holds" ? "a comparison has failed although the value was equal" : verdict.report;
      return `Porcupine: the history of ${key} is not linearizable\n${reason}`;
    });
  };
}

/**
 * Converts the recorded operations into the input of the linearizability checker in porcupine/main.go, grouped by key. That
 * program models the content of a key as one string: either its value, or the elements of its list with a space after each.
 */
function inputOf(operations: readonly Operation[], mismatches: History["mismatches"]): Record<string, object[]> {
  const seen = new Set<string>();
  for (const { f, key, value } of operations)
    if (f === "read" && Array.isArray(value)) for (const element of value) seen.add(`${key} ${element}`);
  const keys: Record<string, object[]> = {};
  for (const { end, f, key, outcome, process, start, value } of operations) {
    const isUnknown = outcome === "info";
    const isMismatch = mismatches.has(process);
    if ((outcome === "fail" && !isMismatch) || (isUnknown && f === "read")) continue;
    // Such an append always fits at the end. Each one would multiply the orders that the checker tries.
    if (isUnknown && f === "append" && !seen.has(`${key} ${value}`)) continue;
    const [expected, next] = f === "cas" ? (value as readonly string[]) : ["", f === "append" ? [value] : value];
    const text = Array.isArray(next) ? next.map((element) => `${element} `).join("") : (next ?? "");
    (keys[key] ??= []).push({
      f: isMismatch ? "mismatch" : f,
      expected,
      value: text,
      isUnknown,
      start,
      end: Math.min(end, Number.MAX_SAFE_INTEGER),
    });
  }
  return keys;
}
