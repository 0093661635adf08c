// Rule 22 of docs/safety.md: when a member gives up the block that carries its commands.
import { expect, it } from "vitest";
import { ScriptedCluster } from "./scripted-cluster.ts";

it("a member puts a command into a second block only when its horizon has reached the first one", () => {
  const gcDepth = 8;
  const cluster = new ScriptedCluster({ rules: { gcDepth, weakDepth: 2 } });
  const carriers = () => cluster.ownBlocks.filter(({ commands }) => commands > 0);
  cluster.submit();
  // The others never reference member 0, so no commit orders its blocks.
  for (let round = 1; round < 30 && carriers().length < 2; round++) cluster.sendRounds(round, round, { tick: true });
  expect(carriers().length).toBe(2);
  expect(cluster.runtime.status().undecidedRound - gcDepth).toBeGreaterThanOrEqual(carriers()[0]!.round);
});
