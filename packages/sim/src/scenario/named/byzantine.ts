// Scenarios with Byzantine members: one scenario for each behaviour, in which one of four members is Byzantine, and regression
// cases that random scenarios found.

import { BEHAVIOURS, type Behaviour } from "../../adversary/adversary.ts";
import { withoutDigest } from "../../adversary/attacks.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectThat } from "./expect.ts";

const ABOUT: Readonly<Record<Behaviour, string>> = {
  silent: "sends nothing",
  equivocate: "shows different blocks of a round to different members",
  withhold: "keeps signatures and proposals from some members",
  delay: "sends some frames late",
  misreport: "reports false rounds and clocks, and offers a false state",
  flood: "repeats frames, sends changed and meaningless ones, and pads the lists that it signs",
  forge: "forges proposals in the names of others, certificates, and blocks for members that catch up",
  malform: "signs malformed digests, and sends malformed proposals and certificates",
  replay: "repeats old certificates",
  request: "sends bursts of expensive requests",
  refuse: "claims that it cannot sign the proposals of other members",
  "false-snapshot": "offers itself as the source of snapshots, and sends old or damaged ones",
  "bad-commands": "submits well-formed commands with bad arguments",
};

/**
 * A regression scenario with two members that are close to each other and one that is far away. The close members get the
 * signatures for the distant member's blocks before that member does, and reads must still be linearizable. A random scenario
 * found this case.
 */
const farSignatures = defineScenario({
  name: "far-signatures",
  about: "reads see writes whose blocks other members count on before their authors do",
  stakes: [1, 3, 2],
  fault: { crash: 0, byzantine: 1 },
  adversaries: { members: [0], behaviours: ["withhold"] },
  delays: {
    kind: "places",
    places: [0, 1, 2],
    matrix: [
      [1, 80, 80],
      [80, 1, 1],
      [80, 1, 1],
    ],
    jitter: 0.1,
  },
  workload: { ...DEFAULT_WORKLOAD, clients: 6, keys: 1, thinkMs: 5, timeoutMs: 4_000, roam: 0.1 },
  chaosMs: [1_500, 1_500],
});

const oneOfFour = BEHAVIOURS.map((behaviour) =>
  defineScenario({
    name: `byzantine-${behaviour}`,
    about: `one member of four ${ABOUT[behaviour]}, and another one was away for long: clients notice nothing`,
    stakes: equalStakes(4),
    fault: { crash: 0, byzantine: 1 },
    adversaries: { members: [3], behaviours: [behaviour] },
    rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 16 },
    // This limit prevents the others from retaining, for a member that requests a snapshot, the blocks that the absent member
    // needs.
    tuning: { retainedBytesMax: 100_000 },
    delays: { kind: "even", from: 1, to: 3 },
    noticeMs: [20, 60],
    workload: { ...DEFAULT_WORKLOAD, clients: 4, thinkMs: 2 },
    faults: [
      { at: 500, fault: { verb: "partition", groups: [[0], [1, 2, 3]] } },
      { at: 2_500, fault: { verb: "heal" } },
    ],
    chaosMs: [3_500, 20_000],
    // Remove the digests from the frames to the Byzantine member, because a runtime that sees digests that differ from its own
    // sends no snapshot.
    script: ({ world }) => {
      if (behaviour === "misreport")
        world.network.tamper = (frame, _, to) => (to === 3 ? withoutDigest(frame, 4) : frame);
    },
    check: ({ operations }) => expectThat(operations > 100, "no-progress", `only ${operations} operations`),
  }),
);

export const BYZANTINE: readonly Scenario[] = [...oneOfFour, farSignatures];
