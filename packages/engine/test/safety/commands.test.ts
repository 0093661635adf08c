// Rule 22 of docs/safety.md: when a member gives up the block that carries its commands.
import { expect, it } from "vitest";
import { Follower } from "../../src/epochs/follower.ts";
import { Handover } from "../../src/epochs/handover.ts";
import { DEFAULT_RULES, DEFAULT_TUNING } from "../../src/options.ts";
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

it.each([
  { way: "has applied the last commits without its block", takesSnapshot: false, outcomes: [], moved: 1 },
  { way: "takes a snapshot instead of those commits", takesSnapshot: true, outcomes: ["unknown"], moved: 0 },
])("a member that $way moves $moved commands to the next epoch", ({ moved, outcomes, takesSnapshot }) => {
  const failed: string[] = [];
  const handover = new Handover(3, DEFAULT_RULES, DEFAULT_TUNING);
  const block = { round: 7, payload: Uint8Array.of(1, 1), tickets: [{ fail: (how: string) => void failed.push(how) }] };
  handover.begin(0, 0, { commands: [block], reads: [] }, 1_000);
  const follower = new Follower({ handover, history: { index: 5 }, trace: () => undefined } as never);
  if (takesSnapshot) follower.restored({ first: 0, last: 9, bytes: 0, digest: "", point: new Uint8Array(0) }, 1, 1, 0);
  handover.passed();
  expect([failed, handover.take().commands.length]).toEqual([outcomes, moved]);
});
