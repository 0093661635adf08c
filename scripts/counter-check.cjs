// Makes a program exit with 1 if a counter decides in any replica that it starts: `node --require ./scripts/counter-check.cjs`.
//
// The examples and benchmarks run replicas in their own process, in children and in grandchildren, and kill some of them, so the
// metrics cannot be collected at the end. But a replica replaces its file `counters` after each decision. This file loads itself
// into all descendants, and notes these replacements.
const fs = require("node:fs");
const { syncBuiltinESMExports } = require("node:module");
const { tmpdir } = require("node:os");
const { basename, dirname, join } = require("node:path");

if (process.env.TEST_COUNTER_DECISIONS === undefined) {
  process.env.TEST_COUNTER_DECISIONS = join(tmpdir(), `counter-decisions-${crypto.randomUUID()}`);
  process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ""} --require ${JSON.stringify(__filename)}`;
  process.on("exit", report);
}
/** A file with one line for each decision: the data directory of the replica. It is missing until the first decision. */
const notes = process.env.TEST_COUNTER_DECISIONS;

const { renameSync } = fs;
fs.renameSync = (from, to) => {
  if (basename(String(to)) === "counters") fs.appendFileSync(notes, `${dirname(String(to))}\n`);
  renameSync(from, to);
};
syncBuiltinESMExports();

function report() {
  if (!fs.existsSync(notes)) return;
  const directories = fs.readFileSync(notes, "utf8").split("\n");
  fs.rmSync(notes);
  const count = directories.filter((directory) => directory === directories[0]).length;
  console.error(
    `a counter has decided in ${count} of the commits of ${directories[0]}; declare more steps (CONTRIBUTING.md, "Counted code")`,
  );
  process.exitCode ||= 1;
}
