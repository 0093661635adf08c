import { expect, it } from "vitest";
import { ScriptedCluster } from "./safety/scripted-cluster.ts";

it("a deadline that has passed during a long commit gets its commit without waiting for a keep-alive", () => {
  const cluster = new ScriptedCluster({ stakes: [1] });
  const { machine } = cluster;
  const apply = machine.apply.bind(machine);
  let steps = 0;
  machine.apply = (commit) => {
    if (++steps % 5 !== 0) return "working";
    machine.nextDeadline = commit.time + 1;
    return apply(commit);
  };
  machine.nextDeadline = 1;
  cluster.run(2000);
  expect(machine.commits.length).toBeGreaterThan(200);
});
