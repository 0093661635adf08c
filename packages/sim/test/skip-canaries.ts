// Broken rules for work that ends replicas.
import { SkipAgreement } from "@quorate/engine/internals";
import { randomFatalScenario } from "../src/scenario/fatal-work.ts";
import { equalStakes } from "../src/scenario/scenario.ts";
import { type Canary, replace } from "./canary.ts";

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
];
