// Broken rules for riders.
import { type Block, Decider, OwnBlocks } from "@quorate/engine/internals";
import { randomRiderScenario } from "../src/scenario/random-riders.ts";
import { findScenario } from "../src/scenario/registry.ts";
import { type Canary, replace } from "./canary.ts";

export const RIDER_CANARIES: readonly Canary[] = [
  {
    name: "second-rider",
    about: "a member sends a rider directly after its start",
    scenario: randomRiderScenario,
    sabotage() {
      replace(OwnBlocks.prototype, "isRestarted", false);
      replace(OwnBlocks.prototype, "mayRide", function (this: OwnBlocks, round) {
        return round > 1 && this.durableRound === round - 1;
      });
    },
    report: /makes a second rider/,
  },
  {
    name: "restart-not-flagged",
    about: "the first block after a start lacks the flag `restarted`",
    scenario: randomRiderScenario,
    sabotage: () => replace(OwnBlocks.prototype, "isRestarted", false),
    report: /denies its rider/,
  },
  {
    name: "restart-ignored",
    about: "replicas skip a forgotten rider in spite of the flag `restarted`",
    scenario: (seed) => findScenario("rider-forgotten", seed)!,
    sabotage() {
      const { hasNoRider } = Decider.prototype;
      replace(Decider.prototype, "hasNoRider", function (this: Decider, state, author) {
        const blocks = state.blocks.map((block) => block && ({ hasRider: block.hasRider, restarted: false } as Block));
        return hasNoRider.call(this, { ...state, blocks }, author);
      });
    },
    report: /rule 36|agreement/,
  },
];
