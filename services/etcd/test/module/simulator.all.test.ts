import { array, integer, type Reply } from "@quorate/machine";
import {
  machineWorkload,
  randomMemberScenario,
  randomScenario,
  randomTransferScenario,
  runScenario,
  type Workload,
} from "@quorate/sim";
import { SEED, scaled } from "@quorate/test-kit";
import { FEW_STEPS } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { etcdModule } from "../../src/module/index.ts";
import { itemsIn, numberIn } from "../../src/replies.ts";
import { type Canary, LARGE_REVISION, watches } from "./exercise.ts";

const SEEDS = scaled({ small: 3, all: 9, long: 2000 });
const SLOW_COMMIT_MS = 100;
const SLICE = Math.min(SEEDS, 50);
const FIRST_SEEDS = Array.from({ length: SEEDS / SLICE }, (_, at) => (SEED - 1) * SEEDS + 1 + at * SLICE);

/** Runs the simulation of this seed. A third of the seeds change the members, and another third make replicas fetch snapshots. */
function run(seed: number, canary?: Canary) {
  const options = { rounds: 30, replicas: 4, ...(seed % 4 === 1 && { byzantine: 1 }) };
  const scenario = [randomMemberScenario, randomScenario, randomTransferScenario][seed % 3]!(seed, options);
  const isSlow = seed % 2 === 0;
  const config = { ...FEW_STEPS, ...(isSlow && { backgroundStepsPerCommit: 50, backgroundStepsPerStep: 1 }) };
  const uses: Workload = {
    ...machineWorkload({ modules: [etcdModule], config }),
    open: (host) =>
      machineWorkload({ exercises: [{ of: (context) => watches(context, host, canary), weight: 1 }] }).open(host),
  };
  // A slow deletion or compaction needs a commit for each event, and the cluster is not quiet until then.
  const boundMs = scenario.boundMs + (isSlow ? 3 * LARGE_REVISION * SLOW_COMMIT_MS : 0);
  return runScenario({ ...scenario, boundMs, uses }, { seed });
}

it("a compaction of one event in each commit ends, also in epochs of six rounds", () => {
  expect(run(1572).reasons).toEqual([]);
});

it.each(FIRST_SEEDS)(
  `watches on replicas with faults get each event once, in whole revisions and before progress, in ${SLICE} seeds from %i`,
  { timeout: 3_600_000 },
  (first) => {
    const sums: Record<string, number> = {};
    for (let seed = first; seed < first + SLICE; seed++) {
      const { reasons, stats, verdict } = run(seed);
      expect(verdict, `seed ${seed}: ${reasons.join("; ")}`).toBe("held");
      for (const [name, count] of Object.entries(stats.counts))
        if (name.startsWith("watch ")) sums[name] = (sums[name] ?? 0) + count;
    }
    console.info(`seeds from ${first}: ${JSON.stringify(sums)}`);
    for (const name of ["events", "progress", "resumed"]) expect(sums[`watch ${name}`]).toBeGreaterThan(SLICE);
  },
);

/**
 * Returns a deliberate defect for the simulator to detect: it alters, with `change`, the pages of events that the watch server
 * reads from the state. If `isScan` is true, it alters the pages without values, with which the server scans for changed keys.
 * Otherwise it alters the pages that it reads for the individual watches.
 */
const changing = (isScan: boolean, change: (page: readonly Reply[]) => readonly Reply[]): Canary => ({
  read: (honest) => (words, user, tenant) => {
    const reply = honest(words, user, tenant);
    const page = itemsIn(reply);
    return words.includes("KEYSONLY") === isScan && itemsIn(page[4]).length > 1 ? array(change(page)) : reply;
  },
});

const CANARIES: readonly (readonly [name: string, finding: RegExp, canary: Canary])[] = [
  ["a page in reverse", /wrong order/, changing(false, (page) => page.with(4, array(itemsIn(page[4]).toReversed())))],
  ["a page without its first event", /gap/, changing(false, (page) => page.with(4, array(itemsIn(page[4]).slice(1))))],
  [
    "a page that is sent twice",
    /duplicate/,
    {
      sink(honest) {
        let last: Parameters<typeof honest.add>[0] = [];
        const send = (id: string, revision: number): void => {
          honest.send(id, revision);
          honest.add(last.slice(-1));
          honest.send(id, revision);
        };
        return Object.assign(Object.create(honest), { add: (page: typeof last) => honest.add((last = page)), send });
      },
    },
  ],
  [
    "a page that ends inside a revision",
    /part of revision/,
    changing(false, (page) => page.with(4, array(itemsIn(page[4]).slice(0, -1)))),
  ],
  [
    "a scan that claims a revision more",
    /progress to \d+ before an event/,
    changing(true, (page) => page.with(2, integer(numberIn(page[2]) + 1))),
  ],
];

it.each(CANARIES)("the checks find %s", (_, finding, canary) => {
  const reasons = (seed: number): string => run(seed, canary).reasons.join("; ");
  expect(Array.from({ length: 20 }, (_, at) => 1 + 3 * at).some((seed) => finding.test(reasons(seed)))).toBe(true);
});
