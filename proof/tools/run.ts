// Checks the proof, and replays runs of the engine in the proved model. proof/README.md describes the arguments.
import { parseArgs } from "node:util";
import { loadSources } from "./bundle.ts";
import { Build, hasCoq } from "./coq.ts";
import { checkMutation, REPLAYED_MUTATIONS } from "./mutations.ts";
import { type Run, replay, runsOf } from "./replay.ts";
import { checkGap, checkWeakening, GAPS, WEAKENINGS } from "./weakenings.ts";

const USAGE =
  "npm run test:proof -- [SOURCE[:FIRST[..LAST]]]... [--seeds N [--from SEED]] [--mutations] [--weakenings] [--only TEXT]";
const SAMPLE = [
  "graphs:1..200",
  "window-graphs:1..60",
  "rider-forgotten",
  "rider-committed-indirectly",
  "answer-names-erased-block",
  "lost-disk-byzantine",
  "riders:1..2",
  "writers:1..3",
  "members:3",
  "window-lost-with-disk",
  "window-changes",
  "transfers:110",
  "forgeries:1..2",
];
/** What the sample must contain. Otherwise it would also pass if the recorder missed a kind of event. */
const SAMPLED = [
  "changes of the owners",
  "epochs with a window",
  "forgotten riders",
  "proposals",
  "random graphs with a window",
  "reads after a new slot",
  "waits for released blocks",
  "reads in random graphs",
  "reads in simulations",
  "recoveries answered in Byzantine mode",
  "recoveries answered in crash mode",
  "restores",
  "signatures in Byzantine mode",
  "slots of riders committed indirectly",
];

function exit(message: string): never {
  console.error(`test:proof: ${message}`);
  process.exit(2);
}

function readArguments() {
  const text = { type: "string" } as const;
  const flag = { type: "boolean" } as const;
  const options = { from: text, mutations: flag, only: text, seeds: text, weakenings: flag };
  try {
    return parseArgs({ allowPositionals: true, options });
  } catch (error) {
    return exit(`${(error as Error).message}\nUsage: ${USAGE}`);
  }
}

const tests = { failed: 0, passed: 0 };

/** Runs one test, which returns its result as text, or throws. */
async function test(title: string, run: () => string | Promise<string>): Promise<void> {
  try {
    console.log(`ok    ${title}: ${await run()}`);
    tests.passed += 1;
  } catch (error) {
    console.log(`FAIL  ${title}: ${(error as Error).message}`);
    tests.failed += 1;
  }
}

const counts = new Map<string, number>();
const count = (what: string, more = 1): void => void counts.set(what, (counts.get(what) ?? 0) + more);

function replayAll(runs: readonly Run[]): string {
  for (const run of runs) {
    const outcome = replay(sources, driver, run);
    count(`runs ${outcome.kind}`);
    if (outcome.kind !== "allowed")
      throw new Error(`${outcome.reason}\n      To repeat it, run: npm run test:proof -- ${run.source}:${run.seed}`);
    for (const [what, number] of outcome.counts) count(what, number);
    if (outcome.counts.some(([what]) => what === "epochs in Byzantine mode")) count("runs allowed in Byzantine mode");
  }
  return "the model allows each event";
}

function finish(): never {
  for (const what of [...counts.keys()].sort()) console.log(String(counts.get(what)).padStart(9), what);
  console.log(`Tests  ${tests.failed > 0 ? `${tests.failed} failed | ` : ""}${tests.passed} passed`);
  process.exit(tests.failed > 0 ? 1 : 0);
}

const { positionals, values } = readArguments();
const { from = "1", only = "", seeds = "0" } = values;
if (![from, seeds].every((text) => /^\d+$/.test(text))) exit("give whole numbers for --seeds and --from");
const chosen = <T extends { readonly name: string }>(isWanted: boolean | undefined, all: readonly T[]): T[] =>
  isWanted ? all.filter(({ name }) => name.includes(only)) : [];
const mutations = chosen(values.mutations, REPLAYED_MUTATIONS);
const weakenings = chosen(values.weakenings, WEAKENINGS);
const gaps = chosen(values.weakenings, GAPS);
if (only !== "" && mutations.length + weakenings.length + gaps.length === 0)
  exit(`--only ${only} selects nothing; give --mutations or --weakenings, and a part of a name`);
if (!hasCoq()) exit("it needs Coq 8.16 and OCaml. On Debian 12, run: sudo apt-get install --no-install-recommends coq");

const sources = await loadSources();
for (const text of positionals)
  if (!sources.isSource(runsOf(text)[0]?.source ?? ""))
    exit(`unknown runs "${text}"; name graphs or a scenario of the simulator, such as riders:1..20`);
const drawn = Array.from({ length: Number(seeds) }, (_, at) => Number(from) + at).map(
  (seed) => `${sources.CAMPAIGNS[seed % sources.CAMPAIGNS.length]}:${seed}`,
);
const isSample = process.argv.length === 2;

const build = new Build();
await test("proofs", () => `${build.checkProofs().length} theorems and examples hold without axioms`);
if (tests.failed > 0) finish();
const driver = build.buildDriver();
for (const text of isSample ? SAMPLE : [...positionals, ...drawn]) await test(text, () => replayAll(runsOf(text)));
if (isSample)
  await test("sample", () => {
    const missing = SAMPLED.filter((what) => !counts.has(what));
    if (missing.length > 0) throw new Error(`it has no ${missing.join(", no ")}`);
    return "it has each required kind of event";
  });
if (isSample)
  await test("incomplete traces", () => {
    const whole = sources.record("graphs", 1);
    const empty = { ...whole, commits: 0, text: "0" };
    const short = { ...whole, commits: 1_000_000 };
    for (const recording of [empty, short])
      if (replay({ record: () => recording }, driver, { seed: 1, source: "graphs" }).kind !== "not replayed")
        throw new Error("a trace that lacks blocks or commits counts as replayed");
    return "they do not count as replayed";
  });
for (const mutation of mutations) await test(mutation.name, () => checkMutation(mutation, sources, driver));
for (const weakening of weakenings) await test(weakening.name, () => checkWeakening(weakening));
for (const gap of gaps) await test(gap.name, () => checkGap(gap));
finish();
