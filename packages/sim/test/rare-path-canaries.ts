// Broken rules on rare paths of the engine. Each has a named scenario, and a campaign counts the random seeds that detect it.
import {
  Answers,
  type Block,
  BlockManager,
  CertificateForm,
  Certifier,
  EpochCore,
  hasMember,
  OwnBlocks,
  Recovery,
} from "@quorate/engine/internals";
import { findScenario } from "../src/scenario/registry.ts";
import type { Scenario } from "../src/scenario/scenario.ts";
import { type Canary, replace } from "./canary.ts";

/**
 * Introduces a deliberate defect. A member's recovery from a lost disk ends with a block of its own that has the flag
 * `recovered`. With the defect, a member that restarts during a recovery mistakes such a block from an earlier recovery for the
 * end of the current one.
 */
function endRecoveryAtOldBlock(): void {
  const { found, resume } = Recovery.prototype;
  const foundBlock = OwnBlocks.prototype.found;
  let end: (() => void) | undefined;
  replace(Recovery.prototype, "found", function (this: Recovery, bytes) {
    found.call(this, bytes);
    end = () => found.call(this, Uint8Array.of(bytes[0]!, 0));
  });
  replace(OwnBlocks.prototype, "found", function (this: OwnBlocks, round, block) {
    foundBlock.call(this, round, block);
    if (block?.recovered === true) end?.();
  });
  replace(Recovery.prototype, "resume", function (this: Recovery) {
    end = undefined;
    resume.call(this);
  });
}

/**
 * Introduces a deliberate defect. A member fetches snapshots that it does not need, and drops its own blocks afterwards. It then
 * adds its next block to the DAG, although its own earlier blocks, which are parents of that block, are missing.
 */
function dropOwnBlocks(): void {
  const { durable, restore } = EpochCore.prototype;
  const { lacksAbove } = Answers.prototype;
  replace(Answers.prototype, "lacksAbove", function (this: Answers, round, author) {
    return Number.isFinite(lacksAbove.call(this, round, author)) ? round : Number.POSITIVE_INFINITY;
  });
  replace(BlockManager.prototype, "mustKeep", () => false);
  // Own blocks are dropped only if they are far ahead of the DAG, so the blocks of the other members must go too.
  replace(EpochCore.prototype, "restore", function (this: EpochCore, point) {
    const { blockManager, self } = this;
    blockManager.offer = (block) => {
      if (block.author === self) BlockManager.prototype.offer.call(blockManager, block, self);
    };
    restore.call(this, point);
    Reflect.deleteProperty(blockManager, "offer");
  });
  replace(EpochCore.prototype, "durable", function (this: EpochCore, upTo) {
    const { dag, blockManager, committer, own, self } = this;
    blockManager.offer = (block) => {
      const parents: (Block | undefined)[] = [];
      for (let member = 0; member < dag.members; member++)
        if (member !== self && hasMember(block.strongParents, member)) parents.push(dag.get(block.round - 1, member));
      block.forEachWeakParent(dag.members, (round, author) => author !== self && parents.push(dag.get(round, author)));
      if (block.previous <= committer.horizon || dag.get(block.previous, self) || parents.includes(undefined)) {
        BlockManager.prototype.offer.call(blockManager, block, self);
        return;
      }
      dag.add(block, parents as Block[]);
      committer.accepted(block);
      own.accepted(block);
    };
    durable.call(this, upTo);
    Reflect.deleteProperty(blockManager, "offer");
  });
}

function submitWithdrawnAgain(): void {
  const { withdraw } = OwnBlocks.prototype;
  replace(OwnBlocks.prototype, "withdraw", function (this: OwnBlocks, roundMin, now) {
    withdraw.call(this, roundMin, now);
    this.submitAgain(this.round);
  });
}

interface RarePathCanary extends Canary {
  /**
   * Returns whether a random scenario has the faults that can reveal this canary's defect. The campaign skips the other scenarios
   * to save time. Absent if only the canary's own hand-written scenario reveals the defect.
   */
  readonly appliesTo?: (scenario: Scenario) => boolean;
}

const has = ({ faults }: Scenario, verb: string): boolean => faults.some(({ fault }) => fault.verb === verb);
const isByzantine = ({ fault }: Scenario): boolean => fault.byzantine > 0;

export const RARE_PATH_CANARIES: readonly RarePathCanary[] = [
  {
    name: "recovery-ended-early",
    about: "a restart ends a recovery at an own block from an earlier recovery",
    scenario: () => findScenario("restart-during-second-recovery", 1)!,
    sabotage: endRecoveryAtOldBlock,
    appliesTo: (scenario) => has(scenario, "reboot"),
    report: /the logs differ|not in the log|chains: /,
  },
  {
    name: "own-blocks-dropped",
    about: "a member drops own blocks after a snapshot, and continues its chain without them",
    scenario: () => findScenario("snapshot-keeps-own-blocks", 1)!,
    sabotage: dropOwnBlocks,
    appliesTo: (scenario) => !isByzantine(scenario) && scenario.rounds > 512,
    report: /the logs differ/,
  },
  {
    name: "signature-of-any-size",
    about: "members store signatures for digests of any size",
    scenario: () => findScenario("padded-signatures", 1)!,
    sabotage: () => replace(CertificateForm.prototype, "admits", () => true),
    appliesTo: ({ adversaries }) => adversaries.members.length > 0 && adversaries.behaviours.includes("malform"),
    report: /honest member \d+ (is ignored|sent a malformed frame)/,
  },
  {
    name: "withdrawn-submitted-again",
    about: "an author submits the commands of a withdrawn proposal again at once",
    scenario: () => findScenario("withdrawn-and-ordered", 1)!,
    sabotage: submitWithdrawnAgain,
    // The withdrawn block must be named within one message delay, and carry a command without a session.
    report: /took effect 2 times/,
  },
  {
    name: "refusal-ignored",
    about: "an author keeps proposals that a recovered member cannot sign",
    scenario: () => findScenario("recovered-signer-old-chain", 1)!,
    sabotage() {
      replace(Certifier.prototype, "refused", () => undefined);
      replace(EpochCore.prototype, "leavesOutRounds", () => false);
    },
    verdict: "no-progress",
    appliesTo: (scenario) => isByzantine(scenario) && scenario.adversaries.members.length === 0,
    report: /write with five members|not quiet/,
  },
];
