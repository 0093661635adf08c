import { expect, it } from "vitest";
import { makePlan, type OldCluster, printPlan, type SurvivorReport } from "./plan.ts";

const members = ["a", "b", "c", "d", "e"].map((name) => ({ name, stake: 1, runsAt: null }));
const old: OldCluster = { cluster: "c1", epoch: 0, byzantine: 0, quorum: 3, members, nonMembers: ["paris", "rome"] };

function survivor(name: string, commit: number, isDiverged = false): SurvivorReport {
  return { name, commit, undecided: 0, keys: 1, time: 0, isComplete: !isDiverged, isDiverged, problems: [] };
}

it("a plan prefers an older survivor to a diverged one", () => {
  const plan = makePlan(old, [survivor("a", 5), survivor("b", 9, true)], undefined);
  expect(plan).toMatchObject({ newest: "a", risks: [] });
  expect(printPlan(plan)).toContain("diverged: b");
});

it("a plan counts an observer as a survivor, and names the observers that it has not read", () => {
  const plan = makePlan(old, [survivor("a", 5), survivor("paris", 9)], undefined);
  expect(plan.risks).toEqual(["paris has newer data than a; recover there"]);
  expect(printPlan(plan).join("\n")).toContain("stop rome, and run the plan there");
});
