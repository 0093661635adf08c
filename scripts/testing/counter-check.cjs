// Makes a program exit with 1 if a counter decides in any replica that it starts: `node --require ./scripts/testing/counter-check.cjs`.
//
// The examples and benchmarks run replicas in their own process, in children and in grandchildren, and kill some of them, so the
// metrics cannot be collected at the end. But a replica publishes each decision on a diagnostics channel. This file loads
// itself into all descendants, and notes these decisions.
const { subscribe } = require("node:diagnostics_channel");
const fs = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");

if (process.env.TEST_COUNTER_DECISIONS === undefined) {
  process.env.TEST_COUNTER_DECISIONS = join(tmpdir(), `counter-decisions-${crypto.randomUUID()}`);
  process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ""} --require ${JSON.stringify(__filename)}`;
  process.on("exit", report);
}
/** A file with one line for each decision: the index of its commit. It is missing until the first decision. */
const notes = process.env.TEST_COUNTER_DECISIONS;

subscribe("quorate:counter-decision", (index) => fs.appendFileSync(notes, `${index}\n`));

function report() {
  if (!fs.existsSync(notes)) return;
  const { size } = new Set(fs.readFileSync(notes, "utf8").trim().split("\n"));
  fs.rmSync(notes);
  console.error(
    `a counter has decided in ${size} of the commits; declare more steps (docs/contributing/checks.md, "Counted code")`,
  );
  process.exitCode ||= 1;
}
