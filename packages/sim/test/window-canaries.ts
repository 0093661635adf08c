// Broken rules for epochs with a window.
import { Committer, OwnBlocks, Slots, votingOf } from "@quorate/engine/internals";
import { randomWindowScenario } from "../src/scenario/random-windows.ts";
import { findScenario } from "../src/scenario/registry.ts";
import { committeeOf } from "../src/scenario/scenario.ts";
import { type Canary, replace, replaceGetter } from "./canary.ts";

const WINDOW = votingOf(committeeOf({ stakes: [1], fault: { crash: 0, byzantine: 0 }, window: 2 }));

export const WINDOW_CANARIES: readonly Canary[] = [
  {
    name: "anchor-within-window",
    about: "the anchor lies two rounds after its slot, as without a window",
    scenario: randomWindowScenario,
    sabotage() {
      const { use } = Slots.prototype;
      replace(Slots.prototype, "use", function (this: Slots, credits) {
        return use.call(Object.assign(this, { wave: 2 }), credits);
      });
    },
    report: /agreement|rule 21/,
  },
  {
    name: "read-by-older-block",
    about: "a read passes by an own block from before its start",
    scenario: randomWindowScenario,
    sabotage() {
      const { passesRead } = WINDOW;
      replace(WINDOW, "passesRead", (reader, ownRound) => passesRead(reader, ownRound - reader.committee.window));
    },
    report: /rule 21/,
  },
  {
    name: "return-within-wave",
    about: "a member that has lost a whole window of blocks returns one round too early",
    scenario: (seed) => findScenario("window-lost-with-disk", seed)!,
    sabotage() {
      const { becomeBroken } = OwnBlocks.prototype;
      replace(OwnBlocks.prototype, "becomeBroken", function (this: OwnBlocks, roundMin) {
        becomeBroken.call(this, roundMin - 1);
      });
    },
    report: /rule 4/,
  },
  {
    name: "rounds-never-pause",
    about: "the members keep their pace although no owner of slots gets its votes",
    scenario: randomWindowScenario,
    sabotage: () => replaceGetter(Committer.prototype, "stalledRound", () => Number.POSITIVE_INFINITY),
    verdict: "no-progress",
    report: /committed no write/,
  },
];
