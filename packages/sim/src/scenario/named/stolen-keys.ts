// In crash mode, a thief has the key of a removed member, and is at first the only peer of another member. The thief supplies a
// false state, which has the checksum of the true one.
import type { Millis } from "@quorate/core";
import { EPOCH_CERTIFICATE, FOLLOW, NO_OFFER, POSITION } from "@quorate/engine/internals";
import { cryptographicDigester } from "@quorate/machine";
import { withCollisions } from "../../adversary/checksum-collision.ts";
import { type OfferedState, offeredState, ScriptedSource } from "../../adversary/scripted-source.ts";
import type { TimedFault } from "../../fault/fault.ts";
import { machineWorkload } from "../../machine/machine-workload.ts";
import { replyValue, wordsOf } from "../../machine/words.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { createToyCrypto, toyKey } from "../../world/toy-crypto.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectEvents, expectNote, expectThat, when } from "./expect.ts";
import { FAR_ROUND, forgeState, forgetDiscardedStates } from "./false-states.ts";
import { supplySnapshots, FAULTY as THIEF, VICTIM } from "./faulty-source.ts";
import { steal } from "./removed-keys.ts";

const HONEST = [1, 2];
const VALUE = "honest".repeat(30);
const ATTACK_AT: Millis = 2_000;
const CRASH: TimedFault = { at: 100, fault: { verb: "crash", member: VICTIM, power: false } };

interface Theft extends Pick<Scenario, "name" | "about"> {
  /** The faults of the scenario, in addition to the removal of the member whose key is stolen. */
  readonly faults: readonly TimedFault[];
  /** The trace event that must occur at least once, because it shows that the attacked member has rejected the forged state. */
  readonly event: "snapshot-abandoned" | "follower-state-discarded";
  /**
   * Starts the attacked member, which is cut off from the honest members, and offers it the `forged` state. It must call `leave`
   * when that member may reach the others again.
   */
  attack(run: ScenarioRun, forged: OfferedState, leave: () => void): void;
}

function theft({ attack, faults, event, ...parts }: Theft): Scenario {
  return defineScenario({
    ...parts,
    stakes: equalStakes(4),
    uses: machineWorkload({ otherDigester: cryptographicDigester(createToyCrypto({ self: 0, seed: 0 }).hash) }),
    workload: { ...DEFAULT_WORKLOAD, clients: 0 },
    faults: [{ at: 300, fault: { verb: "change", change: "remove", member: THIEF } }, ...faults],
    chaosMs: [6_000, 6_000],
    script(run) {
      const forged = forgeLastState(run);
      run.after(150, () => run.submit(THIEF, ["SET", "owner", VALUE]));
      run.after(ATTACK_AT, () => {
        const { network } = run.world;
        for (const member of HONEST) network.block(member, VICTIM, true);
        attack(run, forged(), () => {
          network.heal();
          keepReading(run);
        });
        // The removed replica has retired. The thief uses its links.
        run.world.replicas[THIEF]!.start();
      });
      forgetDiscardedStates(run);
    },
    check: (run) => [
      ...expectThat(!run.notes.has("false reads"), "safety", `${run.notes.get("false reads")} false reads`),
      ...expectThat(hasTrueValue(run), "safety", "the member has kept the false state"),
      ...expectNote(run, "true reads", { least: 10 }),
      ...expectEvents(run, event, 1),
    ],
  });
}

/**
 * Returns a function that forges a copy of the state at the end of the latest epoch. The copy has an altered value, but the same
 * checksum as the true state.
 */
function forgeLastState({ recorder, world }: ScenarioRun): () => OfferedState {
  const honest = world.replicas[HONEST[0]!]!;
  const { onEvent } = recorder;
  let last = honest.machine.snapshot();
  recorder.onEvent = (member, event) => {
    if (member === honest.self && event === "end-signed") last = honest.machine.snapshot();
    onEvent(member, event);
  };
  return () => offeredState({ ...last, ...withCollisions(last.pieces, VALUE) });
}

function keepReading(run: ScenarioRun): void {
  run.world.replicas[VICTIM]!.read(wordsOf(["GET", "owner"]), (answer) => {
    const name = answer.kind === "reply" && (replyValue(answer.reply) === VALUE ? "true reads" : "false reads");
    if (name) run.note(name, (run.notes.get(name) ?? 0) + 1);
    if (run.open) run.after(50, () => keepReading(run));
  });
}

function hasTrueValue({ world }: ScenarioRun): boolean {
  const result = world.replicas[VICTIM]!.machine.query(wordsOf(["GET", "owner"]), 0);
  return "reply" in result && replyValue(result.reply) === VALUE;
}

/**
 * Runs an attack with the stolen key of a removed member. The attacker sends its victim, an honest member, the real certificate
 * that ends epoch 0. It then offers the victim a snapshot of the `forged` state, which it signs for epoch 1 with the stolen key.
 */
function showEnd(run: ScenarioRun, forged: OfferedState, leave: () => void): void {
  const { replicas } = run.world;
  const source = new ScriptedSource(() => forged);
  const send = steal(run, (from, frame) => {
    if (frame.kind === FOLLOW) send(from, { kind: NO_OFFER, id: frame.id, isGone: true, ageMs: 0 });
    const answer = source.answer(from, frame, toyKey(THIEF, 0), 1);
    if (answer !== undefined) send(from, answer);
  });
  replicas[VICTIM]!.start();
  run.after(300, () => {
    send(VICTIM, { kind: EPOCH_CERTIFICATE, certificate: replicas[HONEST[0]!]!.disk.certificates[0]! });
    send(VICTIM, { kind: POSITION, epoch: 1, isRunning: false });
  });
  run.after(1_000, leave);
}

/**
 * Runs an attack with the stolen key of a removed member. The thief hides the epoch certificates from the attacked member, which
 * therefore still takes the thief for a member of epoch 0. The thief then supplies the forged `state` in that role.
 */
function hideCertificates(run: ScenarioRun, state: OfferedState, leave: () => void): void {
  const victim = run.world.replicas[VICTIM]!;
  const stop = supplySnapshots(run, { round: FAR_ROUND, choose: () => state });
  victim.start();
  when(
    run,
    () => victim.index === state.claim.last,
    () => {
      stop();
      leave();
    },
  );
}

/** Adds a commit point to a snapshot that the attacker offers, because a runtime accepts only a snapshot that has one. */
function withPoint(run: ScenarioRun, { claim, snapshot }: OfferedState): OfferedState {
  return { claim: { ...claim, point: forgeState(run, claim.last).claim.point }, snapshot };
}

export const STOLEN_KEYS: readonly Scenario[] = [
  theft({
    name: "stolen-key-after-end",
    about:
      "a removed key supplies a state with the right checksum to a member that has the epoch certificate: the member refuses it",
    faults: [CRASH],
    event: "snapshot-abandoned",
    attack: showEnd,
  }),
  theft({
    name: "stolen-key-between-two-ends",
    about:
      "a member takes a false state from a key that only the next epoch removes: that proof does not count in the next epoch",
    faults: [CRASH, { at: 200, fault: { verb: "change", change: "stake", member: HONEST[0]! } }],
    event: "follower-state-discarded",
    attack(run, { claim }, leave) {
      // In the epoch that the victim knows, the victim trusts the thief's claim alone, so the check of targets would fail.
      run.recorder.transfers.checksTargets = false;
      showEnd(run, forgeState(run, claim.last + 2_000, 1), leave);
    },
  }),
  theft({
    name: "stolen-key-after-lost-disk",
    about:
      "a member loses its disk, and takes a false state from a removed key: the epoch certificate makes it discard that state",
    faults: [{ ...CRASH, at: 1_500 }],
    event: "follower-state-discarded",
    attack(run, { claim }, leave) {
      run.world.replicas[VICTIM]!.disk.replace();
      hideCertificates(run, forgeState(run, claim.last + 2_000), leave);
    },
  }),
  theft({
    name: "stolen-key-before-two-ends",
    about:
      "a removed key supplies a state with the checksum of a later epoch certificate: the member discards that state",
    faults: [CRASH, { at: 1_000, fault: { verb: "change", change: "stake", member: HONEST[0]! } }],
    event: "follower-state-discarded",
    attack: (run, forged, leave) => hideCertificates(run, withPoint(run, forged), leave),
  }),
];
