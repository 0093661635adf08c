// Broken rules of the engine.
import type { Thresholds } from "@quorate/core";
import {
  Certifier,
  Decider,
  decodeMessage,
  EpochCore,
  EpochSupervisor,
  encodeMessage,
  FRONTIER,
  Signer,
  StrippedBlocks,
  TargetSearch,
  WithheldBlocks,
} from "@quorate/engine/internals";
import { createRng } from "../src/rng.ts";
import { randomFaults } from "../src/scenario/random-faults.ts";
import { findScenario } from "../src/scenario/registry.ts";
import { defineScenario, equalStakes, type Scenario } from "../src/scenario/scenario.ts";
import { DEFAULT_WORKLOAD } from "../src/workload/workload.ts";
import { Disk } from "../src/world/disk.ts";
import { type Canary, replace } from "./canary.ts";

function troubled(parts: Partial<Scenario>): Canary["scenario"] {
  return (seed) => {
    const scenario = defineScenario({
      name: "engine-canary",
      about: "random faults",
      delays: { kind: "tail", base: 1, mean: 2 },
      noticeMs: [5, 50],
      disk: { syncMs: 0.3, syncTailMs: 1, flushEveryMs: 20 },
      workload: { ...DEFAULT_WORKLOAD, clients: 6, keys: 1, thinkMs: 1, timeoutMs: 100, roam: 0.5 },
      chaosMs: [1_000, 1_000],
      ...parts,
    });
    const plan = { members: scenario.stakes.length, count: 12, withinMs: 900, lastsMs: 100 };
    return parts.faults === undefined
      ? { ...scenario, faults: randomFaults(plan, createRng(seed).fork("faults")) }
      : scenario;
  };
}

const ofThree = troubled({});
const ofFive = troubled({ stakes: equalStakes(5), fault: { crash: 2, byzantine: 0 } });

/**
 * A scenario with a Byzantine member that forges blocks. Each honest member in turn is cut off for a while. When it returns, it
 * can at first fetch the blocks that it has missed only from the Byzantine member.
 */
const returnToForger: Canary["scenario"] = () => ({
  ...findScenario("byzantine-forge", 1)!,
  rules: {},
  faults: [0, 1, 2, 0, 1, 2].flatMap((away, nth) => {
    const others = [0, 1, 2].filter((member) => member !== away);
    const at = 500 + 1_000 * nth;
    return [
      { at, fault: { verb: "partition", groups: [[away], [...others, 3]] } },
      { at: at + 500, fault: { verb: "partition", groups: [[away, 3], others] } },
      { at: at + 800, fault: { verb: "heal" } },
    ] as const;
  }),
  chaosMs: [6_500, 30_000],
});

/**
 * Introduces a defect by adding `by` to one of the stake thresholds of all members. `skip` is the stake of blames that skips a
 * slot. `link` is the stake of votes with which an anchor commits an earlier slot.
 */
function change(name: "link" | "skip", by: number): void {
  const { iterate: turn } = EpochCore.prototype;
  const changed = new WeakSet<Thresholds>();
  replace(EpochCore.prototype, "iterate", function (this: EpochCore, ...args) {
    const thresholds = this.committee.thresholds as { -readonly [Name in keyof Thresholds]: Thresholds[Name] };
    if (!changed.has(thresholds)) thresholds[name] += by;
    changed.add(thresholds);
    turn.apply(this, args);
  });
}

export const ENGINE_CANARIES: readonly Canary[] = [
  {
    name: "commit-threshold",
    about: "one vote commits a block",
    scenario: ofThree,
    sabotage: () => replace(Decider.prototype, "isCommitted", ({ voteStake }) => voteStake >= 1),
    report: /log/,
  },
  {
    name: "skip-threshold",
    about: "one member less skips a slot",
    scenario: ofFive,
    sabotage: () => change("skip", -1),
    report: /the logs differ/,
  },
  {
    name: "link-threshold",
    about: "an anchor must show one vote more",
    scenario: ofFive,
    sabotage: () => change("link", 1),
    report: /the logs differ/,
  },
  {
    name: "read-frontier",
    about: "members answer a read with the round of an older block",
    scenario: () => findScenario("stale-read", 1)!,
    broken: {
      script({ world: { committee, network } }) {
        network.tamper = (frame) => {
          const message = frame[0] === FRONTIER ? decodeMessage(frame, committee.members.length) : undefined;
          if (message?.kind !== FRONTIER) return frame;
          return encodeMessage({ ...message, round: Math.max(0, message.round - 3) });
        };
      },
    },
    report: /not linearizable/,
  },
  {
    name: "certified-frontier",
    about: "members answer a read with their newest block that has a certificate here",
    scenario: () => findScenario("far-signatures", 1)!,
    sabotage() {
      const { durable } = EpochCore.prototype;
      replace(EpochCore.prototype, "durable", function (this: EpochCore, upTo) {
        durable.call(this, upTo);
        Object.defineProperty(this.own, "durableRound", {
          get: () => this.dag.headRound(this.self),
          configurable: true,
        });
      });
    },
    report: /not linearizable/,
  },
  {
    name: "false-sync",
    about: "disks report a sync before the data is durable",
    scenario: () => findScenario("power-loss", 1)!,
    broken: {
      boundMs: 3_000,
      script({ replicas }) {
        for (const { disk } of replicas) disk.isHonest = false;
      },
    },
    report: /not in the log|the logs differ/,
  },
  {
    name: "forgotten-loss",
    about: "a member that lost its disk starts like a new one",
    scenario: () => findScenario("lost-disk-of-three", 1)!,
    sabotage: () => replace(EpochSupervisor.prototype, "hasLostLog", () => false),
    report: /the logs differ/,
  },
  {
    name: "signed-twice",
    about: "members sign several blocks of an author in a round",
    scenario: () => findScenario("byzantine-equivocate", 1)!,
    sabotage: () => replace(Signer.prototype, "mayFollow", () => true),
    report: /the logs differ/,
  },
  {
    name: "shared-certificate",
    about: "a certificate counts for all blocks that its first signature covers",
    scenario: () => findScenario("byzantine-equivocate", 1)!,
    sabotage: () => replace(Certifier.prototype, "isCovered", () => true),
    // The member passes on a certificate that does not prove its block.
    report: /the honest member \d+ is ignored/,
  },
  {
    name: "borrowed-certificate",
    about: "a member checks the signatures of a certificate, but not which blocks they cover",
    scenario: () => findScenario("borrowed-certificates", 1)!,
    sabotage: () => replace(Certifier.prototype, "isFor", () => true),
    report: /the logs differ/,
  },
  {
    name: "equal-suspects",
    about: "an honest author whose certificates arrive early counts as much as an author that withholds its blocks",
    scenario: () => findScenario("early-certificates", 1)!,
    sabotage: () => replace(WithheldBlocks.prototype, "hasWithheld", () => false),
    verdict: "no-progress",
    report: /rounds/,
  },
  {
    name: "unchecked-digest",
    about: "a member takes over unsigned blocks without comparing their digests",
    scenario: returnToForger,
    sabotage: () => replace(StrippedBlocks.prototype, "isPrevious", () => true),
    report: /log/,
  },
  {
    name: "false-previous-digest",
    about: "members sign blocks with a false digest of the block before",
    scenario: returnToForger,
    sabotage: () => replace(Signer.prototype, "isChained", () => true),
    report: /log/,
  },
  {
    name: "unconfirmed-state",
    about: "a member takes over a state that no honest member confirms",
    scenario: () => findScenario("byzantine-false-snapshot", 1)!,
    sabotage: () => replace(TargetSearch.prototype, "isHonest", () => true),
    report: /has the state|the logs differ|does not match/,
  },
  {
    name: "endless-log",
    about: "members keep records that the durable state has replaced",
    scenario: troubled({ faults: [], rules: { gcDepth: 16, checkpointCommits: 8 }, chaosMs: [2_000, 2_000] }),
    sabotage: () => replace(Disk.prototype, "forget", () => undefined),
    report: /memory: logRecords/,
  },
];
