// Broken rules of the hand-over between epochs. Each has a named scenario.
import { epochEndStatement, isSigned, ReceiptVerifier } from "@quorate/core";
import {
  Applier,
  EngineRuntime,
  EpochChain,
  EpochSupervisor,
  Follower,
  Forwarder,
  Handover,
  Health,
  Prover,
  statementOf,
  TargetSearch,
} from "@quorate/engine/internals";
import { BASIC_WORKLOAD } from "../src/machine/machine-workload.ts";
import { findScenario } from "../src/scenario/registry.ts";
import { CLUSTER, toyKey, toyKeys } from "../src/world/toy-crypto.ts";
import { type Canary, replace } from "./canary.ts";

const named = (name: string): Canary["scenario"] => {
  const scenario = findScenario(name, 1)!;
  return () => scenario;
};

const frequentEpochs = named("frequent-epochs");

export const EPOCH_CANARIES: readonly Canary[] = [
  {
    name: "end-with-one-signature",
    about: "the signature of one honest member ends an epoch",
    scenario: named("first-signer-crashes"),
    sabotage() {
      replace(EpochChain.prototype, "stakeNeeded", 1);
      replace(EpochChain.prototype, "isValid", () => true);
    },
    report: /ends epoch 0 without a quorum of signatures/,
  },
  {
    name: "stop-before-end",
    about: "a member stops its runtime as soon as it has the last commit",
    scenario: named("sealed-member-answers"),
    sabotage() {
      const { receive } = EngineRuntime.prototype;
      replace(EngineRuntime.prototype, "receive", function (this: EngineRuntime<never>, from, frame) {
        if (this.isOpenToReads) receive.call(this, from, frame);
      });
    },
    verdict: "no-progress",
    report: /write in the next epoch: missing/,
  },
  {
    name: "leave-at-end",
    about: "a removed member leaves as soon as it has the epoch certificate",
    scenario: named("only-member-replaced"),
    sabotage: () => replace(EpochSupervisor.prototype, "hasNextEpochStarted", true),
    report: /leaves before a quorum runs epoch 1/,
  },
  {
    name: "no-directory-id",
    about: "a member without records of an epoch takes itself for new in that epoch",
    scenario: named("lost-disk-in-new-epoch"),
    sabotage: () => replace(EpochSupervisor.prototype, "hasLostLog", () => false),
    report: /the logs differ|two blocks in round/,
  },
  {
    name: "reads-ignore-end",
    about: "a sealed state answers linearizable reads",
    scenario: named("read-after-the-end"),
    sabotage: () => replace(EngineRuntime.prototype, "isOpenToReads", true),
    report: /a stale read returned 0/,
  },
  {
    name: "commit-after-end",
    about: "a member applies the commits that follow the last one of the epoch",
    scenario: frequentEpochs,
    sabotage: () => replace(Applier.prototype, "isBeyondEpoch", () => false),
    // No member is at the last commit any more, so none signs the end.
    verdict: "no-progress",
    report: /not quiet/,
  },
  {
    name: "ordered-submitted-again",
    about: "a late member submits commands again that the last commits have ordered",
    scenario: frequentEpochs,
    sabotage: () => replace(Handover.prototype, "applied", () => undefined),
    report: /took effect 2 times|applied after one that was submitted later/,
  },
  {
    name: "frames-of-another-epoch",
    about: "a runtime gets the frames that a peer has sent in another epoch",
    scenario: frequentEpochs,
    sabotage: () => replace(EpochSupervisor.prototype, "isInEpoch", () => true),
    report: /sent a malformed frame|the logs differ/,
  },
  {
    name: "end-checked-with-new-keys",
    about: "the next committee may sign the epoch certificate",
    scenario: named("forged-end"),
    sabotage: () =>
      replace(EpochChain.prototype, "isValid", (certificate) =>
        isSigned(
          certificate.next,
          1,
          epochEndStatement(CLUSTER, certificate),
          certificate.signatures,
          toyKeys([]).verify,
        ),
      ),
    report: /has two committees/,
  },
  {
    name: "minority-reports-dead",
    about: "a member without a quorum reports the other members as dead",
    scenario: named("spare-with-minority"),
    sabotage: () => replace(Health.prototype, "hasQuorum", () => true),
    report: /a member has lost its seat/,
  },
  {
    name: "follower-without-proof",
    about: "a follower takes the word of its source",
    scenario: named("false-state-for-follower"),
    sabotage() {
      replace(TargetSearch.prototype, "isHonest", () => true);
      // Otherwise the search asks again for more signers, which also rejects a lone source.
      replace(TargetSearch.prototype, "hasHonestProof", () => false);
    },
    report: /which no honest member has pinned/,
  },
  {
    name: "state-kept-without-proof",
    about: "a member keeps a state that it has received under the rule of an earlier epoch",
    scenario: named("false-state-after-end"),
    sabotage: () => replace(EpochSupervisor.prototype, "isStateProven", true),
    report: /\d+ false reads/,
  },
  {
    name: "checksum-in-end",
    about: "the epoch certificate that removes a key has only the checksum of crash mode",
    scenario: named("stolen-key-after-end"),
    broken: { uses: BASIC_WORKLOAD },
    report: /\d+ false reads/,
  },
  {
    name: "state-of-removed-key-kept",
    about: "in crash mode, a member keeps a state that a key has supplied before the member knew of its removal",
    scenario: named("stolen-key-after-lost-disk"),
    sabotage: () => replace(EpochSupervisor.prototype, "isStateProven", true),
    report: /false reads|has kept the false state/,
  },
  {
    name: "checksum-proves-state",
    about: "the checksum in a later epoch certificate proves a state from before the removal of a key",
    scenario: named("stolen-key-before-two-ends"),
    sabotage() {
      const { add } = EpochChain.prototype;
      replace(EpochChain.prototype, "add", function (this: EpochChain, bytes) {
        add.call(this, bytes);
        this.distrusting = this.epoch;
        this.provenDigest = this.last!.digest;
      });
    },
    report: /\d+ false reads/,
  },
  {
    name: "attestation-without-epoch",
    about: "an attestation counts in a later epoch than its signer knew",
    scenario: named("false-commits-attested"),
    sabotage() {
      const { isProven } = Follower.prototype;
      replace(Follower.prototype, "isProven", function (this: Follower<never>, attested) {
        const keys = toyKeys([]);
        const statement = statementOf(keys, 0, attested.claim);
        const valid = [...attested.signatures].filter(([member, signature]) =>
          keys.verify(toyKey(member, 0), statement, signature),
        );
        return valid.length > 1 || isProven.call(this, attested);
      });
    },
    report: /has applied a forged commit/,
  },
  {
    name: "commits-without-proof",
    about: "a follower applies commits that no honest member has attested",
    scenario: named("false-commits-attested"),
    sabotage: () => replace(Follower.prototype, "isProven", () => true),
    report: /has applied a forged commit/,
  },
  {
    name: "no-minimum-fault-model",
    about: "a replica ignores its minimum fault model",
    scenario: named("minimum-fault-model"),
    sabotage: () => replace(EpochSupervisor.prototype, "isTooWeak", false),
    report: /has taken a false state/,
  },
  {
    name: "follower-applies-unverified",
    about: "a follower applies commits before it verifies them",
    scenario: named("forged-commit"),
    sabotage: () => replace(Follower.prototype, "isClaimed", () => true),
    report: /has applied a forged commit/,
  },
  {
    name: "stall-without-tick",
    about: "a replica whose command was refused waits for a commit, but requests none",
    scenario: named("no-stall-after-refusal"),
    sabotage: () => replace(EpochSupervisor.prototype, "advanceTime", () => undefined),
    verdict: "no-progress",
    report: /has reported a stall/,
  },
  {
    name: "observer-reads-without-barrier",
    about: "an observer answers linearizable reads from the state that it has",
    scenario: named("observers-serve-clients"),
    sabotage: () => replace(Forwarder.prototype, "read", (read) => read.ready()),
    report: /lineariz/,
  },
  {
    name: "receipt-with-one-signature",
    about: "one member certifies the chain of receipts, and the light client believes it",
    scenario: named("light-client"),
    sabotage() {
      replace(Prover.prototype, "stakeNeeded", 1);
      replace(ReceiptVerifier.prototype, "stakeNeeded", () => 1);
    },
    report: /has accepted a forged receipt/,
  },
];
