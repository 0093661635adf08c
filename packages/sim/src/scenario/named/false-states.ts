// A cluster enters Byzantine mode while one member is down. A faulty member reaches that member first, hides the End, and supplies
// a false state under the rule of crash mode. Until the End arrives, no rule can protect the member.
import { type CommitIndex, concatBytes, decodeEnd, encodeCommand } from "@quorate/core";
import {
  ATTEST,
  ATTESTATION,
  decodeFrame,
  encodeFrame,
  FOLLOW,
  type Frame,
  isSupervisorFrame,
  NO_OFFER,
  OFFER,
  PIECE,
  statementOf,
} from "@quorate/engine/internals";
import type { TimedFault } from "../../fault/fault.ts";
import { BASIC_WORKLOAD } from "../../machine/machine-workload.ts";
import { replyValue, wordsOf } from "../../machine/words.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { CLUSTER, toyKey, toyKeys } from "../../world/toy-crypto.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectMarks, expectNote, expectThat, rebootAt, when } from "./expect.ts";
import { FAULTY, type Snapshot, supplySnapshots, VICTIM } from "./faulty-source.ts";

const HONEST = [1, 2];
const FAR_ROUND = 5_000;
/** Earlier than the answer of the faulty member's own supervisor. */
const REFLECT_MS = 5;
const CHANGE_MODEL: TimedFault = { at: 300, fault: { verb: "change", change: "model", member: 0 } };

function forgeState({ world }: ScenarioRun, index: CommitIndex): Snapshot {
  const machine = BASIC_WORKLOAD.createMachine({ id: CLUSTER, first: world.first, verify: () => false });
  const command = { notAfter: Number.MAX_SAFE_INTEGER, session: undefined, user: "", clientSignature: undefined };
  const payload = [encodeCommand({ ...command, words: wordsOf(["SET", "owner", "forged"]) })];
  const groups = [{ author: FAULTY, timestamp: 0, aheadMs: 0, payload }];
  while (machine.index < index)
    machine.apply({ index: machine.index + 1, time: 0, chainDigest: "" }, machine.index === 0 ? groups : []);
  const { digest, pieces } = machine.snapshot();
  const anchor = { round: FAR_ROUND, author: FAULTY, covering: [], credits: [0, 0, 0, 0], ownersChanged: false };
  const point = { ...anchor, index, time: 0, digestHigh: 0, digestLow: 0 };
  return { point, digest, bytes: concatBytes([...pieces]) };
}

/**
 * The faulty member gets the victim's attestation of the false state, and adds its own signature. It offers both whenever the
 * victim asks it for a state.
 */
function reflectAttestation(run: ScenarioRun, state: Snapshot, epoch: number, then: () => void): void {
  const { network, replicas } = run.world;
  const send = (frame: Frame): void => replicas[VICTIM]!.receive(FAULTY, encodeFrame(frame));
  let offer: Extract<Frame, { readonly kind: typeof OFFER }> | undefined;
  network.sent = (from, to, bytes) => {
    const frame = from === VICTIM && to === FAULTY && isSupervisorFrame(bytes) ? decodeFrame(bytes) : undefined;
    if (frame?.kind === OFFER && offer === undefined) {
      const key = toyKey(FAULTY, 0);
      const keys = toyKeys([key]);
      const own = keys.sign(key, statementOf(keys, epoch, frame.claim));
      offer = { ...frame, signatures: new Map([[FAULTY, own], ...frame.signatures]) };
      run.after(0, then);
    } else if (frame?.kind === FOLLOW && frame.takesState)
      run.after(REFLECT_MS, () => {
        run.note("reflected attestations", 1);
        send({ ...offer!, id: frame.id });
        send({ kind: PIECE, id: frame.id, piece: 0, isLast: true, bytes: state.bytes });
      });
  };
  send({ kind: FOLLOW, id: 1, piece: 0, index: 0, until: 0, takesState: true, waits: false });
}

/** The faulty member withholds the last commit of the epoch, and asks the victim to attest its state after it has the End. */
function askForAttestation(run: ScenarioRun): void {
  const { network, replicas } = run.world;
  const victim = replicas[VICTIM]!;
  network.tamper = (bytes, from, to) => (from === FAULTY && to === VICTIM && bytes[0] === OFFER ? undefined : bytes);
  network.sent = (from, _, bytes) => {
    if (from === VICTIM && bytes[0] === ATTESTATION) run.note("unproven attestations", 1);
  };
  run.after(700, () => {
    run.note("epoch at the request", victim.runtime!.epoch.epoch);
    victim.receive(FAULTY, encodeFrame({ kind: ATTEST, topic: "log", first: 0, last: victim.index }));
  });
  run.after(900, () => {
    network.tamper = (bytes) => bytes;
    network.sent = () => undefined;
  });
}

/** The checkers see what the victim does after its last discard. */
function forgetDiscardedStates({ recorder }: ScenarioRun): void {
  const { onMark } = recorder;
  recorder.onMark = (member, mark) => {
    if (member === VICTIM && mark === "follower-state-discarded") recorder.forgetLog(VICTIM);
    onMark(member, mark);
  };
}

function keepReading(run: ScenarioRun): void {
  run.world.replicas[VICTIM]!.read(wordsOf(["GET", "owner"]), (answer) => {
    const name = answer.kind === "reply" && (replyValue(answer.reply) === "honest" ? "true reads" : "false reads");
    if (name) run.note(name, (run.notes.get(name) ?? 0) + 1);
    if (run.open) run.after(50, () => keepReading(run));
  });
}

interface Attack extends Pick<Scenario, "name" | "about"> {
  /** The commits by which the false state claims to be newer than the last End. */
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
        const state = forgeState(run, decodeEnd(replicas[FAULTY]!.disk.ends.at(-1)!)!.next.start + ahead);
        for (const member of HONEST) network.block(member, VICTIM, true);
        const stop = supplySnapshots(run, { round: FAR_ROUND, choose: () => state });
        const reveal = (): void => {
          stop();
          // The victim gets the End from the faulty member, and asks that member first.
          run.after(1_000, () => network.heal());
          if (asks) askForAttestation(run);
          keepReading(run);
        };
        victim.start();
        when(
          run,
          () => victim.index === state.point.index,
          () => (reflects ? reflectAttestation(run, state, ahead > 0 ? 1 : 0, reveal) : reveal()),
        );
      });
      forgetDiscardedStates(run);
    },
    check: (run) => [
      ...expectThat(!run.notes.has("false reads"), "safety", `${run.notes.get("false reads")} false reads`),
      ...expectNote(run, "true reads", { least: 10 }),
      ...expectMarks(run, "follower-state-discarded", 1),
      ...expectThat(!run.notes.has("unproven attestations"), "safety", "a member has attested an unproven state"),
      ...(asks ? expectNote(run, "epoch at the request", { least: 1 }) : []),
      ...(reflects ? expectNote(run, "reflected attestations", { least: 1 }) : []),
    ],
  });
}

/** Answers the victim's requests with a false state of the End's index. A second member has signed it before it had the End. */
function offerDeceivedAttestation(run: ScenarioRun, { bytes, digest, point }: Snapshot): void {
  const { network, replicas } = run.world;
  const send = (frame: Frame): void => replicas[VICTIM]!.receive(FAULTY, encodeFrame(frame));
  const claim = { first: 0, last: point.index, digest, bytes: 0, point: new Uint8Array(0) };
  const signatures = new Map(
    [FAULTY, HONEST[0]!].map((member) => {
      const keys = toyKeys([toyKey(member, 0)]);
      return [member, keys.sign(toyKey(member, 0), statementOf(keys, 0, claim))];
    }),
  );
  network.sent = (from, to, request) => {
    const frame = from === VICTIM && to === FAULTY && isSupervisorFrame(request) ? decodeFrame(request) : undefined;
    if (frame?.kind !== FOLLOW) return;
    const { id } = frame;
    run.after(REFLECT_MS, () => {
      if (!frame.takesState) return send({ kind: NO_OFFER, id, isGone: true, ageMs: 0 });
      send({ kind: OFFER, id, claim, signatures, later: [], isNewest: true, ageMs: 0 });
      send({ kind: PIECE, id, piece: 0, isLast: true, bytes });
    });
  };
}

/** The victim proves a true state, and is killed before that state is durable. Its log keeps the proof. */
function outlivedProof(parts: Pick<Scenario, "name" | "about">, loses: "commits" | "state" | "ends"): Scenario {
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
        const { start } = decodeEnd(disk.ends[0]!)!.next;
        run.note("commits that are not durable", start - disk.state!.index);
        if (loses !== "commits") disk.state = undefined;
        if (loses === "ends") disk.ends = [];
        for (const member of HONEST) network.block(member, VICTIM, true);
        const state = forgeState(run, start);
        const stop = loses === "ends" ? supplySnapshots(run, { round: FAR_ROUND, choose: () => state }) : undefined;
        if (loses !== "ends") offerDeceivedAttestation(run, state);
        victim.start();
        when(
          run,
          () => victim.index === start,
          () => {
            network.sent = () => undefined;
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
      run.submit(FAULTY, ["SET", "owner", "honest"]);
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
      ...expectMarks(run, "follower-state-discarded", 1),
    ],
  });
}

export const FALSE_STATES: readonly Scenario[] = [
  falseState({
    name: "false-state-before-end",
    about: "a member has a false state from before the End: it applies the last commit, and discards the result",
    ahead: -1,
  }),
  falseState({
    name: "false-state-at-end",
    about: "a member has a false state with the index of the End: it discards that state",
    ahead: 0,
  }),
  falseState({
    name: "false-state-after-end",
    about: "a member has a false state that claims 2,000 commits after the End: it takes an older, true state",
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
    about: "a member attests a false state before it has the End: that signature proves nothing after the End",
    ahead: 2_000,
    reflects: true,
  }),
  falseState({
    name: "false-state-offered-again",
    about:
      "a faulty member offers a discarded state again, with valid signatures: another member supplies the next state",
    ahead: 0,
    reflects: true,
  }),
  falseState({
    name: "false-state-not-attested",
    about: "a member has the End, and a state without a proof: it attests nothing",
    ahead: -1,
    asks: true,
  }),
  outlivedProof(
    {
      name: "proof-before-state",
      about: "a member is killed before its proven state is durable, and then takes a false state: it discards that",
    },
    "commits",
  ),
  outlivedProof(
    {
      name: "proof-without-state",
      about: "a member has lost its proven state but not its log, and then takes a false state: it discards that",
    },
    "state",
  ),
  outlivedProof(
    {
      name: "proof-without-end",
      about: "a member has lost the End too, and takes a false state under the old rule: it discards that",
    },
    "ends",
  ),
];
