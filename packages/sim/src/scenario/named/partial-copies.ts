// A member fetches only the part of a state that its own disk lacks.
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { megabits } from "../../world/network.ts";
import { defineScenario, type Scenario } from "../scenario.ts";
import { expectEvents, expectNote, when } from "./expect.ts";

const BEHIND = 2;
const KEYS = 1_000;
const VALUE = "v".repeat(500);

function partialCopy(parts: Pick<Scenario, "name" | "about"> & Partial<Scenario>, shareMax: number): Scenario {
  return defineScenario({
    rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 },
    tuning: { chunkBytes: 2048, snapshotBytesPerSecond: 300_000 },
    bandwidth: megabits(100),
    workload: { ...DEFAULT_WORKLOAD, clients: 0 },
    chaosMs: [7_000, 7_000],
    ...parts,
    script(run) {
      const { transfers } = run.recorder;
      const { traced: marked } = transfers;
      transfers.traced = (self, event, facts) => {
        if (event === "snapshot-copied")
          run.note("fetched share", Number(facts["fetchedBytes"]) / Number(facts["doneBytes"]));
        marked.call(transfers, self, event, facts);
      };
      for (let key = 0; key < KEYS; key++) run.submit(0, ["SET", `key${key}`, VALUE]);
      parts.script?.(run);
    },
    check: (run) => [
      ...expectEvents(run, "snapshot-restored", 1, 1),
      ...expectNote(run, "fetched share", { most: shareMax }),
    ],
  });
}

/** Overwrites one key every `everyMs` until the clients finish. It cycles through `keys` keys, which are spread over the state. */
function keepChanging(run: ScenarioRun, keys: number, everyMs: number, nth = 0): void {
  run.submit(0, ["SET", `key${((nth % keys) * 97) % KEYS}`, `${nth}${VALUE}`]);
  if (run.open) run.after(everyMs, () => keepChanging(run, keys, everyMs, nth + 1));
}

const changedRanges = partialCopy(
  {
    name: "changed-ranges",
    about: "ten keys have changed while a member was away: it fetches less than a fifth of the state",
    faults: [
      { at: 1_000, fault: { verb: "crash", member: BEHIND, power: false } },
      { at: 4_000, fault: { verb: "restart", member: BEHIND } },
    ],
    script: (run) => keepChanging(run, 10, 20),
  },
  1 / 5,
);

const resumedCopy = partialCopy(
  {
    name: "resumed-copy",
    about:
      "a member is killed at 80 % of a copy while all keys change: it keeps its target, and fetches less than a third again",
    faults: [{ at: 2_000, fault: { verb: "wipe", member: BEHIND, restartMs: 10 } }],
    script(run) {
      const replica = run.world.replicas[BEHIND]!;
      const isFar = (): boolean => {
        const { bytes = Number.POSITIVE_INFINITY, doneBytes = 0 } = replica.runtime?.transfer ?? {};
        return doneBytes >= 0.8 * bytes;
      };
      keepChanging(run, KEYS, 5);
      when(run, isFar, () => {
        replica.crash();
        replica.start();
      });
    },
  },
  1 / 3,
);

export const PARTIAL_COPIES: readonly Scenario[] = [changedRanges, resumedCopy];
