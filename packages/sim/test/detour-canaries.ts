// Broken rules for detours.
import { Detours } from "@quorate/engine/internals";
import { findScenario } from "../src/scenario/registry.ts";
import { type Canary, replace } from "./canary.ts";

const deadLink = () => findScenario("dead-link", 1)!;

export const DETOUR_CANARIES: readonly Canary[] = [
  {
    name: "no-detour",
    about: "the ends of a dead link fetch each other's blocks one by one",
    scenario: deadLink,
    sabotage: () => replace(Detours.prototype, "reported", () => undefined),
    verdict: "no-progress",
    report: /dead link write.*\n.*dead link read/,
  },
  {
    name: "needless-detour",
    about: "members ask for detours although they have all their links",
    scenario: deadLink,
    sabotage() {
      const { reported } = Detours.prototype;
      replace(Detours.prototype, "reported", function (this: Detours, from, trips, now) {
        reported.call(this, from, trips, now);
        this.askAll(from, 1000);
      });
    },
    verdict: "no-progress",
    report: /forwarded before/,
  },
  {
    name: "endless-detour",
    about: "a detour continues when its link is back",
    scenario: deadLink,
    sabotage: () => replace(Detours.prototype, "linkUp", () => undefined),
    verdict: "no-progress",
    report: /outlives/,
  },
  {
    name: "frozen-forwarder-kept",
    about: "a detour keeps a forwarder that delivers nothing",
    scenario: () => findScenario("forwarder-freezes", 1)!,
    sabotage: () => replace(Detours.prototype, "delivered", () => undefined),
    verdict: "no-progress",
    report: /second write/,
  },
];
