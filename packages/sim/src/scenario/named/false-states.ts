// A cluster enters Byzantine mode while one member is down. A faulty member reaches that member first, hides the epoch
// certificate, and supplies a false state under the rule of crash mode. Until the epoch certificate arrives, no rule can protect
// the member.
import { type CommitIndex, decodeEpochCertificate, encodeCommand } from "@quorate/core";
import type { Channel } from "@quorate/engine";
import {
  ATTEST,
  ATTESTATION,
  type CommitPoint,
  decodeCommits,
  decodeFrame,
  decodeMessage,
  encodeFrame,
  encodeMessage,
  FRONTIER,
  FRONTIER_REQUEST,
  type Frame,
  isSupervisorFrame,
  OFFER,
  PIECE,
  POSITION,
  READY,
  statementOf,
  TARGET,
  TARGET_REQUEST,
} from "@quorate/engine/internals";
import { byteString, bytesOf } from "@quorate/machine";
import { type OfferedState, offeredState, ScriptedSource } from "../../adversary/scripted-source.ts";
import type { TimedFault } from "../../fault/fault.ts";
import { BASIC_WORKLOAD } from "../../machine/machine-workload.ts";
import { replyValue, wordsOf } from "../../machine/words.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { CLUSTER, toyKey, toyKeys } from "../../world/toy-crypto.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectEvents, expectNote, expectThat, rebootAt, when } from "./expect.ts";
import { FAULTY, supplySnapshots, VICTIM } from "./faulty-source.ts";

const HONEST = [1, 2];
export const FAR_ROUND = 5_000;
/**
 * The delay after which the scenario delivers a forged answer to a snapshot request of the attacked member. The faulty member's
 * replica also sends a genuine answer, and this delay is short enough that the forged one arrives first.
 */
const REFLECT_MS = 5;
const CHANGE_MODEL: TimedFault = { at: 300, fault: { verb: "change", change: "model", member: 0 } };

/** Whether a commit point is one that `forgeState` makes. */
export const isForgedPoint = ({ digestHigh, digestLow, round }: CommitPoint): boolean =>
  round === FAR_ROUND && digestHigh === 0 && digestLow === 0;

export function forgeState({ world }: ScenarioRun, index: CommitIndex, epoch = 0): OfferedState {
  const machine = BASIC_WORKLOAD.createMachine({ id: CLUSTER, first: world.first, verify: () => false });
  const command = { notAfter: Number.MAX_SAFE_INTEGER, session: undefined, user: "", clientSignature: undefined };
  // The receipt gives the state a hash chain, whose head a member can attest.
  const payload = [encodeCommand({ ...command, words: wordsOf(["RECEIPT.RUN", "tag", "SET", "owner", "forged"]) })];
  const groups = [{ author: FAULTY, timestamp: 0, aheadMs: 0, payload }];
  while (machine.index < index)
    machine.apply({ index: machine.index + 1, time: 0, chainDigest: "" }, machine.index === 0 ? groups : []);
  const credits = world.first.members.map(() => 0);
  const anchor = {
    round: FAR_ROUND,
    author: FAULTY,
    covering: [],
    credits,
    ownersChanged: false,
    firstOwner: 0,
    writers: [],
  };
  const point = { ...anchor, index, time: 0, digestHigh: 0, digestLow: 0 };
  return offeredState(machine.snapshot(), { epoch, point });
}

/**
 * Makes the faulty member offer the forged `state`, with a valid signature of the new epoch, whenever the attacked member asks
 * for a snapshot. If `isJoined` is true, the same offer also comes from an honest member, signed for the old epoch, as if that
 * member had missed the epoch certificate.
 */
function offerAgain(run: ScenarioRun, state: OfferedState, isJoined: boolean): void {
  const { network, replicas } = run.world;
  const source = new ScriptedSource(() => state);
  network.sent = (from, to, bytes) => {
    const isFaulty = to === FAULTY;
    if (from !== VICTIM || !isSupervisorFrame(bytes) || !(isFaulty || (isJoined && to === HONEST[0]))) return;
    if (!isFaulty && run.notes.has("deceived offers")) return;
    const answer = source.answer(to, decodeFrame(bytes), toyKey(to, 0), isFaulty ? 1 : 0);
    if (answer === undefined) return;
    run.note(isFaulty ? "repeated offers" : "deceived offers", 1);
    run.after(REFLECT_MS, () => replicas[VICTIM]!.receive(to, encodeFrame(answer)));
  };
}

/**
 * Makes the faulty member change a value in the commits that it supplies to the replica `victim`. The forged commits also carry
 * the signature of an honest member, made for epoch 0. This simulates an honest member that was deceived into signing them
 * because it had not yet learned, from the epoch certificate, that the cluster has entered Byzantine mode.
 */
function forgeCommits(run: ScenarioRun, victim: number): void {
  const { network, replicas } = run.world;
  let offer: Extract<Frame, { readonly kind: typeof OFFER }> | undefined;
  network.tamper = (bytes, from, to) => {
    const frame = from === FAULTY && to === victim && isSupervisorFrame(bytes) ? decodeFrame(bytes) : undefined;
    if (frame?.kind === OFFER) offer = frame;
    if (frame?.kind !== PIECE) return frame?.kind === OFFER ? undefined : bytes;
    const forged = bytesOf(byteString(frame.bytes).replace("honest", "forged"));
    const claim = { ...offer!.claim, digest: decodeCommits(toyKeys([]), offer!.claim, forged)!.digest };
    const sign = (member: number) => {
      const keys = toyKeys([toyKey(member, 0)]);
      return [member, keys.sign(toyKey(member, 0), statementOf(keys, 0, claim))] as const;
    };
    const signatures =
      claim.digest === offer!.claim.digest ? offer!.signatures : new Map([FAULTY, HONEST[0]!].map(sign));
    replicas[victim]!.receive(FAULTY, encodeFrame({ ...offer!, claim, signatures }));
    return encodeFrame({ ...frame, bytes: forged });
  };
}

/**
 * Records the measurement "readable", which fails the scenario, if the attacked member would serve stale reads now. Call this at
 * a moment at which that member must refuse them, because its state may be forged.
 */
function noteReadable(run: ScenarioRun): void {
  if (!run.world.replicas[VICTIM]!.runtime!.isStateSuspect) run.note("readable", 1);
}

const expectStaleReads = ({ notes, world }: ScenarioRun) => [
  ...expectThat(!notes.has("readable"), "safety", "a state without a proof was open for stale reads"),
  ...expectThat(!world.replicas[VICTIM]!.runtime!.isStateSuspect, "no-progress", "the true state is not readable"),
];

/**
 * Makes the faulty member withhold the last commit of the epoch from the attacked member. Once the attacked member has the epoch
 * certificate, the faulty member asks it to sign its own state. The attacked member must refuse, because without the last commit
 * it cannot check its state against the certificate.
 */
function askForAttestation(run: ScenarioRun): void {
  const { network, replicas } = run.world;
  const victim = replicas[VICTIM]!;
  network.tamper = (bytes, from, to) => (from === FAULTY && to === VICTIM && bytes[0] === OFFER ? undefined : bytes);
  network.sent = (from, _, bytes) => {
    if (from === VICTIM && (bytes[0] === ATTESTATION || bytes[0] === TARGET)) run.note("unproven attestations", 1);
  };
  run.after(700, () => {
    run.note("epoch at the request", victim.runtime!.epoch.epoch);
    noteReadable(run);
    victim.receive(FAULTY, encodeFrame({ kind: ATTEST, topic: "chain", first: 0, last: 1 }));
    victim.receive(FAULTY, encodeFrame({ kind: TARGET_REQUEST, id: 1, indexMin: 0, step: 128, resumes: false }));
  });
  run.after(900, () => {
    network.tamper = (bytes) => bytes;
    network.sent = () => undefined;
  });
}

/**
 * Clears the commits that the checkers have recorded for the replica `victim`, whenever that replica discards a forged state. The
 * checkers then see only what it does after its last forged state.
 */
export function forgetDiscardedStates({ recorder, world }: ScenarioRun, victim: number = VICTIM): void {
  const { onEvent } = recorder;
  recorder.onEvent = (member, event) => {
    // A false state from before the epoch certificate can also be replaced before the replica has compared it.
    const isReplaced = event === "snapshot-chosen" && world.replicas[victim]!.disk.certificates.length > 0;
    if (member === victim && (event === "follower-state-discarded" || isReplaced)) recorder.forgetLog(victim);
    onEvent(member, event);
  };
}

export function keepReading(run: ScenarioRun, victim: number = VICTIM): void {
  run.world.replicas[victim]!.read(wordsOf(["GET", "owner"]), (answer) => {
    const name = answer.kind === "reply" && (replyValue(answer.reply) === "honest" ? "true reads" : "false reads");
    if (name) run.note(name, (run.notes.get(name) ?? 0) + 1);
    if (run.open) run.after(50, () => keepReading(run, victim));
  });
}

interface Attack extends Pick<Scenario, "name" | "about"> {
  /**
   * The number of commits by which the forged state claims to be ahead of the commit that the last epoch certificate names. It is
   * negative for an older state.
   */
  readonly ahead: number;
  readonly faults?: readonly TimedFault[];
  readonly reflects?: boolean;
  readonly asks?: boolean;
}

function falseState({ ahead, asks = false, faults = [], reflects = false, ...parts }: Attack): Scenario {
  return defineScenario({
    ...parts,
    stakes: equalStakes(4),
    workload: { ...DEFAULT_WORKLOAD, clients: 0 },
    faults: [{ at: 100, fault: { verb: "crash", member: VICTIM, power: false } }, CHANGE_MODEL, ...faults],
    chaosMs: asks ? [10_000, 10_000] : [6_000, 6_000],
    script(run) {
      const { network, replicas } = run.world;
      const victim = replicas[VICTIM]!;
      run.after(150, () => run.submit(FAULTY, ["SET", "owner", "honest"]));
      run.after(2_000, () => {
        const state = forgeState(
          run,
          decodeEpochCertificate(replicas[FAULTY]!.disk.certificates.at(-1)!)!.next.start + ahead,
        );
        for (const member of HONEST) network.block(member, VICTIM, true);
        const stop = supplySnapshots(run, { round: FAR_ROUND, choose: () => state });
        const reveal = (): void => {
          stop();
          // The victim gets the epoch certificate from the faulty member, and asks that member first.
          run.after(1_000, () => network.heal());
          if (reflects) offerAgain(run, state, ahead > 0);
          if (asks) askForAttestation(run);
          keepReading(run);
        };
        victim.start();
        when(run, () => victim.index === state.claim.last, reveal);
      });
      forgetDiscardedStates(run);
    },
    check: (run) => [
      ...expectThat(!run.notes.has("false reads"), "safety", `${run.notes.get("false reads")} false reads`),
      ...expectNote(run, "true reads", { least: 10 }),
      ...expectEvents(run, "follower-state-discarded", 1),
      ...expectThat(!run.notes.has("unproven attestations"), "safety", "a member has attested an unproven state"),
      ...expectStaleReads(run),
      ...(asks ? expectNote(run, "epoch at the request", { least: 1 }) : []),
      ...(reflects ? expectNote(run, "repeated offers", { least: 1 }) : []),
    ],
  });
}

/**
 * Creates a scenario in which a member has verified a genuine state against an epoch certificate, and is killed before that state
 * is durable. After the restart, the member is offered forged data. Its block log still records the earlier verification, and
 * that record must not make the member trust the forged data. `loses` selects what the member's disk loses.
 */
function outlivedProof(parts: Pick<Scenario, "name" | "about">, loses: "commits" | "state" | "certificates"): Scenario {
  return defineScenario({
    ...parts,
    stakes: equalStakes(4),
    workload: { ...DEFAULT_WORKLOAD, clients: 0 },
    faults: [{ at: 250, fault: { verb: "crash", member: VICTIM, power: false } }, CHANGE_MODEL],
    chaosMs: [6_000, 6_000],
    script(run) {
      const { network, replicas } = run.world;
      const victim = replicas[VICTIM]!;
      const { disk } = victim;
      const { model } = disk;
      const attack = (): void => {
        disk.keepsUnsynced = true;
        victim.crash();
        disk.model = model;
        const { start } = decodeEpochCertificate(disk.certificates[0]!)!.next;
        run.note("commits that are not durable", start - disk.state!.index);
        if (loses !== "commits") disk.state = undefined;
        if (loses === "certificates") disk.certificates = [];
        for (const member of HONEST) network.block(member, VICTIM, true);
        const state = forgeState(run, start);
        const stop =
          loses === "certificates" ? supplySnapshots(run, { round: FAR_ROUND, choose: () => state }) : undefined;
        if (loses === "commits") forgeCommits(run, VICTIM);
        if (loses === "state") offerAgain(run, state, false);
        victim.start();
        when(
          run,
          () => victim.index === start || run.notes.has("repeated offers"),
          () => {
            network.tamper = (bytes) => bytes;
            stop?.();
            // The second restart must not revive the proof.
            victim.crash();
            victim.start();
            run.after(500, () => network.heal());
            keepReading(run);
          },
        );
        forgetDiscardedStates(run);
      };
      run.submit(FAULTY, ["SET", "owner", "nobody"]);
      run.after(260, () => run.submit(FAULTY, ["SET", "owner", "honest"]));
      run.after(2_000, () => {
        disk.model = { ...model, syncMs: 40, flushEveryMs: 1_000 };
        victim.start();
        when(run, () => disk.records.some(({ round }) => round > FAR_ROUND), attack);
      });
    },
    check: (run) => [
      ...expectThat(!run.notes.has("false reads"), "safety", `${run.notes.get("false reads")} false reads`),
      ...expectNote(run, "commits that are not durable", { least: 1 }),
      ...expectNote(run, "true reads", { least: 10 }),
      ...expectEvents(run, loses === "state" ? "snapshot-refused" : "follower-state-discarded", 1),
    ],
  });
}

const OBSERVER = 4;

const falseCommitsAttested = defineScenario({
  name: "false-commits-attested",
  about:
    "a member that has missed the epoch certificate attests false commits: an observer that has the epoch certificate refuses them",
  stakes: equalStakes(4),
  spares: 1,
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  faults: [
    { at: 0, fault: { verb: "change", change: "observe", member: 0 } },
    { ...CHANGE_MODEL, at: 800 },
    { at: 2_000, fault: { verb: "partition", groups: [[OBSERVER], [...HONEST, VICTIM]] } },
  ],
  chaosMs: [4_500, 4_500],
  script(run) {
    run.after(3_000, () => {
      forgeCommits(run, OBSERVER);
      run.submit(FAULTY, ["SET", "owner", "honest"]);
    });
    run.after(4_400, () => {
      const read = run.world.replicas[OBSERVER]!.machine.query(wordsOf(["GET", "owner"]), 0);
      if ("reply" in read && replyValue(read.reply) === "forged") run.note("forged", 1);
      run.world.network.tamper = (bytes) => bytes;
    });
  },
  check: (run) => [
    ...expectThat(!run.notes.has("forged"), "safety", "an observer has applied a forged commit"),
    ...expectEvents(run, "follower-refused", 1),
  ],
});

const minimumFaultModel = defineScenario({
  name: "minimum-fault-model",
  about:
    "a faulty member hides the epoch certificate from a member with a minimum fault model: that member takes no state from it",
  stakes: equalStakes(4),
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  faults: [{ at: 100, fault: { verb: "crash", member: VICTIM, power: false } }, CHANGE_MODEL],
  chaosMs: [6_000, 6_000],
  script(run) {
    const { network, replicas } = run.world;
    const victim = replicas[VICTIM]!;
    run.after(150, () => run.submit(FAULTY, ["SET", "owner", "honest"]));
    run.after(2_000, () => {
      const state = forgeState(run, 2_000);
      for (const member of HONEST) network.block(member, VICTIM, true);
      const stop = supplySnapshots(run, { round: FAR_ROUND, choose: () => state });
      victim.tuning = { ...victim.tuning, byzantineMin: 1 };
      victim.start();
      keepReading(run);
      run.after(2_000, () => {
        run.note("false states", run.recorder.restores);
        noteReadable(run);
        stop();
        network.heal();
      });
    });
  },
  check: (run) => [
    ...expectThat(run.notes.get("false states") === 0, "safety", "the member has taken a false state"),
    ...expectNote(run, "true reads", { least: 10 }),
    ...expectEvents(run, "epoch-too-weak", 1, 1),
    ...expectStaleReads(run),
  ],
});

const learnerBehindEnd = defineScenario({
  name: "learner-behind-end",
  about:
    "a faulty member hides an epoch certificate from a learner, and passes on its earlier request: the learner gets no seat",
  stakes: equalStakes(4),
  spares: 1,
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  faults: [{ at: 0, fault: { verb: "change", change: "add", member: 0 } }],
  chaosMs: [3_000, 3_000],
  script(run) {
    const { network, replicas } = run.world;
    const learner = replicas[4]!;
    network.tamper = (request) => {
      if (request[0] !== READY) return request;
      network.tamper = (bytes) => bytes;
      learner.pause();
      run.submit(FAULTY, ["MEMBER.SET", "m1", "STAKE", 2, "FORCE"]);
      run.after(500, () => replicas[FAULTY]!.receive(learner.self, request));
      run.after(1_000, () => {
        run.note("members", replicas[FAULTY]!.machine.membership.members.length);
        learner.resume();
      });
      return undefined;
    };
  },
  check: (run) => expectThat(run.notes.get("members") === 4, "safety", "a request of the epoch before has won a seat"),
});

const positionOnOtherChannel = defineScenario({
  name: "position-on-other-channel",
  about:
    "a member states the new epoch on one channel: its late messages on the other channel still belong to the old epoch",
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  faults: [{ at: 0, fault: { verb: "change", change: "stake", member: 0 } }],
  chaosMs: [2_000, 2_000],
  script(run) {
    const { network, replicas } = run.world;
    const deliver = (frame: Uint8Array, channel: Channel) => replicas[0]!.runtime!.receive(1, frame, channel);
    const position = (epoch: number) => encodeFrame({ kind: POSITION, epoch, isRunning: true });
    const barrier = (id: number) => encodeMessage({ kind: FRONTIER_REQUEST, id });
    network.sent = (from, _, bytes) => {
      const message = from === 0 && bytes[0] === FRONTIER ? decodeMessage(bytes, 3) : undefined;
      if (message?.kind === FRONTIER) run.note(`answer ${message.id}`, 1);
    };
    run.after(1_500, () => {
      deliver(position(0), "blocks");
      deliver(position(1), "bulk");
      deliver(barrier(1_000), "blocks");
      deliver(position(1), "blocks");
      deliver(barrier(1_001), "blocks");
    });
  },
  check: (run) => [
    ...expectThat(!run.notes.has("answer 1000"), "safety", "a member has taken a message of the old epoch"),
    ...expectNote(run, "answer 1001", { least: 1 }),
  ],
});

export const FALSE_STATES: readonly Scenario[] = [
  positionOnOtherChannel,
  learnerBehindEnd,
  falseCommitsAttested,
  minimumFaultModel,
  falseState({
    name: "false-state-before-end",
    about:
      "a member has a false state from before the epoch certificate: it applies the last commit, and discards the result",
    ahead: -1,
  }),
  falseState({
    name: "false-state-at-end",
    about: "a member has a false state with the index of the epoch certificate: it discards that state",
    ahead: 0,
  }),
  falseState({
    name: "false-state-after-end",
    about:
      "a member has a false state that claims 2,000 commits after the epoch certificate: it takes an older, true state",
    ahead: 2_000,
  }),
  falseState({
    name: "false-state-restarts",
    about:
      "a member restarts after it has discarded a false state, and again after the snapshot: it reads the true state",
    ahead: 2_000,
    faults: [rebootAt("follower-state-discarded"), rebootAt("follower-snapshot-restored")],
  }),
  falseState({
    name: "false-state-two-ends",
    about: "a member has a false state, and the cluster has returned to crash mode: the member discards that state",
    ahead: 2_000,
    faults: [CHANGE_MODEL],
  }),
  falseState({
    name: "false-state-attested",
    about:
      "a member that has missed the epoch certificate signs a false state too: that signature proves nothing after the epoch certificate",
    ahead: 2_000,
    reflects: true,
  }),
  falseState({
    name: "false-state-offered-again",
    about:
      "a faulty member offers a discarded state again, with a valid signature: other members supply the next state",
    ahead: 0,
    reflects: true,
  }),
  falseState({
    name: "false-state-not-attested",
    about:
      "a member has the epoch certificate, and a state without a proof: it attests nothing, and refuses stale reads",
    ahead: -1,
    asks: true,
  }),
  outlivedProof(
    {
      name: "proof-before-state",
      about:
        "a member is killed before its proven state is durable, and then takes false commits: it discards the result",
    },
    "commits",
  ),
  outlivedProof(
    {
      name: "proof-without-state",
      about: "a member has lost its proven state but not its log, and is offered a false state: it refuses that",
    },
    "state",
  ),
  outlivedProof(
    {
      name: "proof-without-end",
      about:
        "a member has lost the epoch certificate too, and takes a false state under the old rule: it discards that",
    },
    "certificates",
  ),
];
