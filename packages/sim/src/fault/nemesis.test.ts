import { describe, expect, it } from "vitest";
import { runScenario } from "../run/run-scenario.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario/scenario.ts";
import { DEFAULT_WORKLOAD } from "../workload/workload.ts";
import type { Fault } from "./fault.ts";

const BASE = defineScenario({
  name: "counted",
  about: "some faults in turn",
  stakes: equalStakes(4),
  workload: { ...DEFAULT_WORKLOAD, clients: 1 },
  chaosMs: [800, 800],
});
const WITH_BYZANTINE: Partial<Scenario> = {
  fault: { crash: 0, byzantine: 1 },
  adversaries: { members: [3], behaviours: ["silent"] },
};

function countFaults(faults: readonly Fault[], parts: Partial<Scenario> = {}) {
  const timed = faults.map((fault, place) => ({ at: 50 * place + 50, fault }));
  const { reasons, stats } = runScenario({ ...BASE, ...parts, faults: timed }, { seed: 1 });
  expect(reasons).toEqual([]);
  return stats;
}

describe("the counts of faults", () => {
  it.each<[string, readonly Fault[], Partial<Scenario>?]>([
    ["a partition of one group", [{ verb: "partition", groups: [[0, 1, 2, 3]] }]],
    ["the end of faults that did not start", [{ verb: "heal" }, { verb: "release", from: [0] }]],
    [
      "the restart of a running process",
      [
        { verb: "restart", member: 0 },
        { verb: "resume", member: 0 },
      ],
    ],
    ["a crash of a Byzantine member", [{ verb: "crash", member: 3, power: true }], WITH_BYZANTINE],
  ])("exclude %s", (_, faults, parts) => expect(countFaults(faults, parts).faults).toEqual({}));

  it("include effective faults, and ends that have their own verb", () => {
    const { faults } = countFaults([
      { verb: "partition", groups: [[0], [1]] },
      { verb: "partition", groups: [[0], [1]] },
      { verb: "heal" },
      { verb: "lose", share: 0.01, forMs: 20 },
      { verb: "slow", member: 0, factor: 5, iterationMs: 1, syncMs: 1, forMs: 20 },
      { verb: "crash-at", member: 2, action: 1, restartMs: 50 },
    ]);
    expect(faults).toEqual({ partition: 1, heal: 1, lose: 1, slow: 1, "crash-at": 1 });
  });

  it("include a lost disk beyond the fault bounds as a crash", () => {
    const faults: readonly Fault[] = [{ verb: "wipe", member: 0, restartMs: 50 }];
    expect(countFaults(faults)).toMatchObject({ faults: { wipe: 1 }, crashes: 1, lostDisks: 1 });
    expect(countFaults(faults, WITH_BYZANTINE)).toMatchObject({ faults: { crash: 1 }, crashes: 1, lostDisks: 0 });
  });
});
