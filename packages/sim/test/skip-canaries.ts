// Broken rules for work that ends replicas.
import { SkipAgreement } from "@quorate/engine/internals";
import { randomFatalScenario } from "../src/scenario/fatal-work.ts";
import { randomIncidentScenario } from "../src/scenario/random-incidents.ts";
import { equalStakes } from "../src/scenario/scenario.ts";
import { type Canary, replace, replaceGetter } from "./canary.ts";

export const SKIP_CANARIES: readonly Canary[] = [
  {
    name: "skip-by-quorum",
    about: "the promises of a quorum suffice to skip work",
    scenario: (seed) => ({
      ...randomFatalScenario(seed, { rounds: 40, replicas: 3, byzantine: 0 }),
      stakes: equalStakes(3),
      fault: { crash: 1, byzantine: 0 },
    }),
    sabotage: () => replace(SkipAgreement.prototype, "stakeToSkip", 2),
    report: /the logs differ/,
  },
  {
    name: "skip-and-patch-wait",
    about: "the members that work has ended, and those without the counts, wait for each other",
    scenario: randomIncidentScenario,
    sabotage() {
      const { get } = Object.getOwnPropertyDescriptor(SkipAgreement.prototype, "maySign")!;
      replaceGetter(
        SkipAgreement.prototype,
        "maySign",
        (owner) => !(owner.isHeld && owner.wait === "fatal-work") && get!.call(owner),
      );
    },
    verdict: "no-progress",
    report: /not quiet/,
  },
];
