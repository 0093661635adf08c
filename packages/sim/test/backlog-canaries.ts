// Broken rules for slow members.
import { Backpressure, Detours, EpochChain, EpochSupervisor, Shortcut } from "@quorate/engine/internals";
import { findScenario } from "../src/scenario/registry.ts";
import { defineScenario } from "../src/scenario/scenario.ts";
import { DEFAULT_WORKLOAD } from "../src/workload/workload.ts";
import { type Canary, replace, replaceGetter } from "./canary.ts";

const named = (name: string) => () => findScenario(name, 1)!;
const slowSpare = named("slow-spare");

export const BACKLOG_CANARIES: readonly Canary[] = [
  {
    name: "vote-waits-for-state",
    about: "a member makes no block while it has a backlog",
    scenario: slowSpare,
    sabotage: () =>
      replaceGetter(Backpressure.prototype, "allowedAt", ({ isOn }) => (isOn ? Number.MAX_SAFE_INTEGER : 0)),
    verdict: "no-progress",
    report: /pause: a quorum could vote/,
  },
  {
    name: "backlog-grows",
    about: "a member that the quorum needs lets the cluster commit faster than it applies",
    scenario: slowSpare,
    sabotage() {
      replace(Backpressure.prototype, "derived", () => undefined);
      replace(Shortcut.prototype, "decide", () => undefined);
    },
    verdict: "no-progress",
    report: /last backlog/,
  },
  {
    name: "single-blocks-in-debt",
    about: "a member without credit makes only single blocks, however long no commit follows",
    scenario: named("window-in-debt"),
    sabotage() {
      const { derived } = Backpressure.prototype;
      replace(Backpressure.prototype, "derived", function (this: Backpressure, weight: number, isNeeded: boolean) {
        derived.call(this, weight, isNeeded, Number.POSITIVE_INFINITY);
      });
    },
    verdict: "no-progress",
    report: /pause: a quorum could vote/,
  },
  {
    name: "no-shortcut",
    about: "a slow member copies no snapshot before its backlog is full",
    scenario: named("shortcut"),
    sabotage: () => replace(Shortcut.prototype, "decide", () => undefined),
    verdict: "no-progress",
    report: /largest backlog/,
  },
  ...["stall", "cut"].map(
    (cause): Canary => ({
      name: `shortcut-after-${cause}`,
      about: "a member with clients copies a snapshot that saves little time",
      scenario: named(`${cause}-without-shortcut`),
      sabotage() {
        const { decide } = Shortcut.prototype;
        replace(Shortcut.prototype, "decide", function (this: Shortcut, now, inputs) {
          decide.call(this, now, inputs && { ...inputs, hasClients: false });
        });
      },
      verdict: "no-progress",
      report: /shortcut-wanted/,
    }),
  ),
  {
    name: "copy-at-full-rate",
    about: "a member that the quorum needs ends its backpressure while it copies a snapshot",
    scenario: named("replace-after-long-copy"),
    sabotage: () => replaceGetter(Shortcut.prototype, "weightPerMs", () => 0),
    verdict: "no-progress",
    report: /last epoch under load/,
  },
  {
    name: "bridge-waits-for-copy",
    about: "a member with a full backlog applies nothing during a copy, although the ends of a dead link depend on it",
    scenario: named("slow-bridge"),
    sabotage: () => replaceGetter(Detours.prototype, "isBridge", () => false),
    verdict: "no-progress",
    report: /pause: a quorum could vote/,
  },
  {
    name: "hasty-replacement",
    about: "a new member gets its seat although the quorum of the old members is far behind",
    scenario: named("replace-waits-for-backlog"),
    sabotage: () => replace(EpochSupervisor.prototype, "laggingMembers", () => []),
    verdict: "no-progress",
    report: /longest pause/,
  },
  {
    name: "endless-epoch",
    about: "the members sign the end of an epoch, and never make its certificate",
    scenario: () =>
      defineScenario({
        name: "idle-change",
        about: "an operator changes the window of a cluster without clients",
        workload: { ...DEFAULT_WORKLOAD, clients: 0 },
        faults: [{ at: 0, fault: { verb: "window", rounds: 2 } }],
        chaosMs: [500, 500],
        boundMs: 2000,
      }),
    sabotage: () => replace(EpochChain.prototype, "assemble", () => undefined),
    verdict: "no-progress",
    report: /not quiet/,
  },
];
