// The block logs are many times as large as the memory for blocks, and members restart, lose their disks and lose their states.
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectEvents, expectNote } from "./expect.ts";

const VALUE = "v".repeat(4_000);
const BLOCK_BYTES_MAX = 50_000;
const WRITES_MS = 2_000;

function writeLargeValues(run: ScenarioRun, member: number): void {
  if (run.now >= WRITES_MS) return;
  run.submit(member, ["SET", `large ${member}`, VALUE + run.clients.unique()], () => writeLargeValues(run, member));
}

/** Notes the largest size of the blocks in the memory of any member, and the largest size of a block log. */
function watchSizes(run: ScenarioRun): void {
  const noteLargest = (name: string, size: number): void => run.note(name, Math.max(size, run.notes.get(name) ?? 0));
  for (const { disk, runtime } of run.replicas) {
    noteLargest("bytes in memory", runtime?.status().blockBytes ?? 0);
    if (run.now < WRITES_MS || run.notes.has("bytes in the log")) continue;
    run.note(
      "bytes in the log",
      disk.records.reduce((sum, { bytes }) => sum + bytes.length, 0),
    );
  }
  if (run.open) run.after(0.5, () => watchSizes(run));
}

const largeLog = defineScenario({
  name: "large-log",
  about:
    "members return from a loss of power, of a state and of a disk, and keep only a small part of their logs in memory",
  delays: { kind: "constant", ms: 1 },
  rules: { gcDepth: 128, weakDepth: 32, checkpointCommits: 64 },
  tuning: { blockBytesMax: BLOCK_BYTES_MAX, bulkBytesMax: 10_000 },
  workload: { ...DEFAULT_WORKLOAD, clients: 2, thinkMs: 200 },
  faults: [
    { at: WRITES_MS + 50, fault: { verb: "blackout", restartMs: 20 } },
    { at: WRITES_MS + 500, fault: { verb: "wipe", member: 2, restartMs: 20 } },
    { at: WRITES_MS + 2_000, fault: { verb: "corrupt", member: 1, restartMs: 20 } },
  ],
  chaosMs: [WRITES_MS + 3_000, WRITES_MS + 3_000],
  script(run) {
    run.after(100, () => {
      for (const member of [0, 1, 2]) writeLargeValues(run, member);
    });
    watchSizes(run);
  },
  check: (run) => [
    ...expectNote(run, "bytes in the log", { least: 10 * BLOCK_BYTES_MAX }),
    ...expectNote(run, "bytes in memory", { most: 2 * BLOCK_BYTES_MAX }),
    ...expectEvents(run, "snapshot-restored", 1),
  ],
});

export const LARGE_LOGS: readonly Scenario[] = [
  largeLog,
  { ...largeLog, name: "large-log-byzantine", stakes: equalStakes(4), fault: { crash: 0, byzantine: 1 } },
  {
    ...largeLog,
    name: "large-log-in-window",
    about: `${largeLog.about}, with a window`,
    window: 2,
    rules: { gcDepth: 96, weakDepth: 32, checkpointCommits: 16 },
  },
];
