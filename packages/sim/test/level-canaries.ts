// Broken rules of rolling upgrades.
import { LEVEL_MAX } from "@quorate/core";
import { Levels } from "@quorate/machine/internals";
import { tallyOf } from "../src/machine/exercises/levels.ts";
import { findScenario } from "../src/scenario/registry.ts";
import { upgradeWorkload } from "../src/scenario/upgrade.ts";
import { type Canary, replace } from "./canary.ts";

const rollingUpgrade: Canary["scenario"] = () => findScenario("rolling-upgrade", 1)!;

export const LEVEL_CANARIES: readonly Canary[] = [
  {
    name: "change-without-level",
    about: "the new build uses its new behaviour at the old level",
    scenario: rollingUpgrade,
    broken: { uses: upgradeWorkload({ modulesOf: (build) => [tallyOf(build, LEVEL_MAX)] }) },
    report: /agreement/,
  },
  {
    name: "commit-without-voucher",
    about: "the new build applies a commit in which a counter of the old one has decided",
    scenario: () => findScenario("upgrade-with-other-counts", 1)!,
    broken: {
      uses: upgradeWorkload({
        countsDiffer: true,
        prepare: (machine) =>
          Object.defineProperties(machine, { counterDecidedAt: { value: 0 }, hasCounterDecided: { value: false } }),
      }),
    },
    report: /agreement/,
  },
  {
    name: "raise-without-reports",
    about: "the level rises although a member has not reported it",
    scenario: rollingUpgrade,
    sabotage: () => replace(Levels.prototype, "lacking", () => []),
    report: /before all members were upgraded/,
  },
  {
    name: "report-not-withdrawn",
    about: "the old build leaves the report of the new one",
    scenario: rollingUpgrade,
    broken: {
      uses: upgradeWorkload({
        prepare(machine) {
          if (machine.build.level === LEVEL_MAX) machine.levelToReport = () => undefined;
        },
      }),
    },
    verdict: "no-progress",
    report: /report after the rollback/,
  },
  {
    name: "report-repeated",
    about: "the state forgets how many reports a member has signed, so a client can repeat one",
    scenario: rollingUpgrade,
    sabotage() {
      const { setReports } = Levels.prototype;
      return replace(Levels.prototype, "setReports", function (this: Levels, reports) {
        const uncounted = [...reports].map(([replica, report]) => [replica, { ...report, count: 0 }] as const);
        setReports.call(this, new Map(uncounted));
      });
    },
    report: /counted twice/,
  },
  {
    name: "old-build-continues",
    about: "a build applies commits of a level that it lacks",
    scenario: () => findScenario("rollback-during-raise", 1)!,
    broken: {
      uses: upgradeWorkload({ prepare: (machine) => Object.assign(machine, { checkLevel: () => undefined }) }),
    },
    report: /agreement/,
  },
];
