// A thief has the key of a member that was removed in the last change. The other replicas still accept its links.
import type { MemberNumber } from "@quorate/core";
import {
  decodeFrame,
  EPOCH_CERTIFICATE,
  encodeFrame,
  FOLLOW,
  type Frame,
  isSupervisorFrame,
  NO_OFFER,
  OFFER,
  PAGE,
  POSITION,
  TARGET,
} from "@quorate/engine/internals";
import { endlessState, ScriptedSource } from "../../adversary/scripted-source.ts";
import type { TimedFault } from "../../fault/fault.ts";
import type { ScenarioRun } from "../../run/scenario-run.ts";
import { toyKey } from "../../world/toy-crypto.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectThat, when } from "./expect.ts";

const THIEF = 0;
const B = 1;
const C = 2;
const D = 3;
const E = 4;
const REMOVAL: TimedFault = { at: 100, fault: { verb: "change", change: "remove", member: THIEF } };

/**
 * Lets a scenario's script act as a thief who has the key of a removed member. Once the certificate of that member's last epoch
 * exists, all frames from and to its real replica are dropped. Those that are meant for its supervisor go to `received` instead.
 * Returns a function that sends a frame in the removed member's name.
 */
export function steal(run: ScenarioRun, received: (from: MemberNumber, frame: Frame) => void) {
  const { network } = run.world;
  const own = new WeakSet<Uint8Array>();
  when(
    run,
    () => run.world.replicas[B]!.disk.certificates.length > 0,
    () => run.world.replicas[THIEF]!.loseClients(),
  );
  network.tamper = (bytes, from, to) => {
    if ((from !== THIEF && to !== THIEF) || own.has(bytes) || run.world.replicas[B]!.disk.certificates.length === 0)
      return bytes;
    if (to === THIEF && isSupervisorFrame(bytes)) received(from, decodeFrame(bytes)!);
    return undefined;
  };
  return (to: MemberNumber, frame: Frame): void => {
    const bytes = encodeFrame(frame);
    own.add(bytes);
    network.send(THIEF, to, "blocks", bytes);
  };
}

/**
 * Creates a scenario in which an attacker has stolen the key of a removed member, and is at first the only peer that the replica
 * `victim` can reach. The attacker offers a snapshot that never ends. `asks` says whether the victim is expected to request that
 * snapshot. That is allowed only for a member that has missed the last commit of the epoch, because a removed member may then be
 * its only source.
 */
function endlessCopy(name: string, victim: MemberNumber, faults: readonly TimedFault[], asks: boolean): Scenario {
  return defineScenario({
    name,
    about:
      "a removed member sends a state that never ends: its receiver does not ask it, or changes to a current member",
    stakes: equalStakes(4),
    spares: 1,
    tuning: { chunkBytes: 64 },
    faults: [
      REMOVAL,
      { at: 400, fault: { verb: "partition", groups: [[victim], [B, C, D].filter((other) => other !== victim)] } },
      ...faults,
    ],
    chaosMs: [1_000, 1_000],
    calmMs: 500,
    script(run) {
      const { certificates } = run.world.replicas[B]!.disk;
      const source = new ScriptedSource(() => endlessState(certificates[0]!));
      const send = steal(run, (from, frame) => {
        if (frame.kind === FOLLOW) send(from, { kind: NO_OFFER, id: frame.id, isGone: true, ageMs: 0 });
        const answer = source.answer(from, frame, toyKey(THIEF, 0), 1);
        if (answer !== undefined) run.after(answer.kind === TARGET ? 0 : 100, () => send(from, answer));
        if (answer?.kind === PAGE) run.note("pages", 1);
      });
      run.after(700, () => {
        send(victim, { kind: EPOCH_CERTIFICATE, certificate: certificates[0]! });
        send(victim, { kind: POSITION, epoch: 1, isRunning: false });
      });
    },
    check: ({ notes }) =>
      expectThat(notes.has("pages") === asks, asks ? "no-progress" : "safety", "the wrong replica has asked the thief"),
  });
}

const commitsAfterRemoval = defineScenario({
  name: "commits-after-removal",
  about: "a member asks for the commits after its own removal in advance, and gets none",
  stakes: equalStakes(4),
  chaosMs: [600, 600],
  script(run) {
    const send = steal(run, (_, frame) => {
      if (frame.kind === OFFER) run.note("offered", frame.claim.last);
    });
    const source = run.world.replicas[B]!;
    const ask = (): void => {
      const index = source.index + 30;
      send(B, { kind: FOLLOW, id: 1, piece: 0, index, until: 0, waits: true });
      run.submit(B, ["MEMBER.REMOVE", "m0"]);
    };
    when(run, () => source.index > 10, ask);
  },
  check: ({ nemesis, notes }) => [
    ...expectThat(nemesis.operator.roster.epoch === 1, "no-progress", "the member is not removed"),
    ...expectThat(!notes.has("offered"), "safety", `a removed member got commit ${notes.get("offered")}`),
  ],
});

export const REMOVED_KEYS: readonly Scenario[] = [
  endlessCopy(
    "endless-state-for-learner",
    E,
    [{ at: 400, fault: { verb: "change", change: "add", member: 0 } }],
    false,
  ),
  endlessCopy(
    "endless-state-for-rebuilt-member",
    D,
    [{ at: 400, fault: { verb: "wipe", member: D, restartMs: 10 } }],
    false,
  ),
  endlessCopy(
    "endless-state-for-late-member",
    D,
    [
      { at: 80, fault: { verb: "crash", member: D, power: false } },
      { at: 410, fault: { verb: "restart", member: D } },
    ],
    true,
  ),
  commitsAfterRemoval,
];
