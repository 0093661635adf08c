// Random scenarios in which one replica must catch up: a member that was away or has lost its disk, a learner, or an observer.
// Links have a bandwidth. The load and the attackers continue until that replica has caught up.
import { type AuthorIndex, decodeEpochCertificate, type Millis } from "@quorate/core";
import { TARGET_REQUEST } from "@quorate/engine/internals";
import type { Behaviour } from "../adversary/adversary.ts";
import { COSIGNER_RACE, cosign, randomCosignPlan } from "../adversary/cosigner.ts";
import { randomRace } from "../adversary/racer.ts";
import { endlessState } from "../adversary/scripted-source.ts";
import type { Fault, TimedFault } from "../fault/fault.ts";
import { createRng, type Rng } from "../rng.ts";
import type { ScenarioRun } from "../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../workload/workload.ts";
import { FAST_DISK } from "../world/disk.ts";
import { megabits } from "../world/network.ts";
import { expectNote, expectThat, when } from "./named/expect.ts";
import { FAR_ROUND, forgeState, forgetDiscardedStates, keepReading } from "./named/false-states.ts";
import { FAULTY, supplySnapshots } from "./named/faulty-source.ts";
import { PROGRESS_MS, randomEnding } from "./random-ending.ts";
import { inOrder, randomFaults } from "./random-faults.ts";
import { defineScenario, equalStakes, type Scenario } from "./scenario.ts";

const MEMBERS = 4;
const AWAY: AuthorIndex = 3;
const NEWCOMER: AuthorIndex = 4;
const WRITER: AuthorIndex = 1;
/** The time that a scenario allows for writing its initial data, before a replica goes down or joins. */
const FILLED_MS: Millis = 400;
/** The maximum lag at which a replica counts as caught up: it must have the commit that was the newest one this long ago. */
const LAG_MS: Millis = 1_500;
/**
 * The time for which the receiver of a state transfer is cut off from its sources. If the state is small, this is long enough for
 * the receiver to give up on them.
 */
const LOST_MS: Millis = 1_500;
const BEHAVIOURS: readonly Behaviour[] = [
  "false-snapshot",
  "false-snapshot",
  "forge",
  "delay",
  "misreport",
  "request",
  "silent",
];

type Role = "away" | "wiped" | "learner" | "observer";

interface Load {
  readonly keys: number;
  readonly valueBytes: number;
  readonly everyMs: Millis;
}

export function randomTransferScenario(seed: number | string): Scenario {
  const rng = createRng(seed).fork("transfers");
  const drawn = rng.pick([catchingUp, catchingUp, catchingUp, catchingUp, catchingUp, turncoat, turncoat, distant]);
  const shape = rng.fork("needed").chance(0.2) ? needed : drawn;
  return defineScenario({
    name: "transfers",
    about: "everything is drawn from the seed, and a replica must catch up under load",
    stakes: equalStakes(MEMBERS),
    spares: 1,
    rules: { gcDepth: 24, weakDepth: 12, checkpointCommits: 8 },
    delays: { kind: "even", from: 5, to: rng.pick([6, 30]) },
    bandwidth: megabits(rng.pick([10, 100, 1_000])),
    noticeMs: [20, 200],
    disk: { ...FAST_DISK, flushEveryMs: rng.pick([50, 400]) },
    tuning: { chunkBytes: rng.pick([256, 1024, 16_384]), followedBytesMax: rng.pick([400_000, 2 ** 28]) },
    workload: { ...DEFAULT_WORKLOAD, clients: 0 },
    ending: { fates: [], progressMs: PROGRESS_MS },
    ...shape(rng),
  });
}

/**
 * Returns a random fault that is triggered during a snapshot transfer: links lose frames for a while, or a replica crashes,
 * restarts or has a full disk.
 */
function aimed(rng: Rng): TimedFault {
  const member = rng.chance(0.7) ? 0 : rng.integer(MEMBERS);
  const restartMs = 1 + rng.integer(200);
  const blows: readonly Fault[] = [
    { verb: "crash-at", member, action: 1 + rng.integer(200), restartMs },
    { verb: "fill", member, restartMs },
    { verb: "lose", share: 0.05, forMs: restartMs },
    { verb: "reboot", member },
  ];
  const faults = [{ at: rng.pick([0, 30, 100]), fault: rng.pick(blows) }];
  const event = rng.pick(["snapshot-chosen", "snapshot-chosen", "snapshot-served", "snapshot-copied"] as const);
  return { at: 0, fault: { verb: "aim", event, times: 1 + rng.integer(2), faults } };
}

function arrival(role: Role, at: Millis): readonly TimedFault[] {
  if (role === "learner" || role === "observer")
    return [{ at, fault: { verb: "change", change: role === "learner" ? "add" : "observe", member: 0 } }];
  if (role === "wiped") return [{ at, fault: { verb: "wipe", member: AWAY, restartMs: 10 } }];
  return [
    { at: FILLED_MS, fault: { verb: "crash", member: AWAY, power: false } },
    { at, fault: { verb: "restart", member: AWAY } },
  ];
}

function catchingUp(rng: Rng): Partial<Scenario> {
  const role = rng.pick<Role>(["away", "wiped", "learner", "learner", "observer"]);
  const isMember = role === "away" || role === "wiped";
  // A lost disk uses up the bound of four members.
  const isByzantine = rng.chance(0.6);
  const behaviours = isByzantine && role !== "wiped" ? rng.shuffle(BEHAVIOURS).slice(0, 2) : [];
  const at = 2_000 + rng.integer(1_000);
  const victim = isMember ? AWAY : NEWCOMER;
  // At first, the replica reaches only one member, which may be faulty, or cut off from the other members.
  const first = rng.pick([FAULTY, 2]);
  const others = [0, 1, 2, 3].filter((member) => member !== first && member !== victim);
  const isCutOff = !isMember && behaviours.length === 0 && rng.chance(0.6);
  const apartMs = isCutOff ? 2_200 + rng.integer(1_500) : rng.pick([0, 300, 600]);
  const apart: readonly TimedFault[] = [
    { at: at - 1, fault: { verb: "partition", groups: [[victim], others] } },
    { at: at + apartMs, fault: { verb: "heal" } },
  ];
  const faults = randomFaults({ members: MEMBERS, count: rng.integer(3), withinMs: at + 500, lastsMs: 400 }, rng);
  const load = { keys: rng.pick([5, 50, 100]), valueBytes: rng.pick([10, 500, 3_000]), everyMs: rng.pick([25, 60]) };
  const rotation: TimedFault = { at: FILLED_MS, fault: { verb: "change", change: "rotate", member: WRITER } };
  const hasEnd = rng.chance(0.4);
  const losesSources = behaviours.length > 0 && rng.chance(0.4);
  const last = rng.fork("ending");
  const faulty = last.chance(0.6) ? last.shuffle([0, 1, 2, 3].filter((member) => member !== victim)) : [];
  // The faults may end before the replica has its state, or before it is back. The remaining quorum may then need it.
  const endsAt = last.pick([at - 2, at + apartMs, at + apartMs + 100, at + apartMs + 500, at + apartMs + 500]);
  return {
    ending: randomEnding({ faulty, idleShare: 0.3, flushEveryMs: 400 }, last),
    fault: isByzantine ? { crash: 0, byzantine: 1 } : { crash: 1, byzantine: 0 },
    adversaries: { members: behaviours.length > 0 ? [FAULTY] : [], behaviours },
    faults: inOrder([
      ...Array.from({ length: rng.integer(3) }, () => aimed(rng)),
      ...faults,
      ...(hasEnd ? [rotation] : []),
      ...arrival(role, at),
      ...apart,
    ]),
    chaosMs: [Math.max(endsAt, role === "away" ? 0 : at), at + apartMs + 500],
    script(run) {
      writeUntilCaughtUp(run, load);
      const { network, replicas } = run.world;
      const cutOff = (): void => {
        if (!run.mustAnswer) for (const member of others) network.block(first, member, true);
      };
      if (isCutOff) run.after(at, () => when(run, () => replicas[victim]!.isUp, cutOff));
      const hasManifest = (): boolean => replicas[victim]!.runtime?.transfer?.bytes !== undefined;
      const loseSources = (): void => {
        for (const { self } of run.replicas) if (self !== victim) network.block(self, victim, true);
        run.after(LOST_MS, () => network.heal());
      };
      if (losesSources) run.after(at, () => when(run, hasManifest, loseSources));
    },
  };
}

/**
 * Returns the settings of a scenario in which one of four members crashes, and restarts only after another member has turned
 * Byzantine. The restarted member needs a snapshot. Until it has one, the two other honest members cannot form a quorum without
 * the Byzantine member.
 */
function needed(rng: Rng): Partial<Scenario> {
  const [faulty, early] = rng.shuffle([0, 1, 2]) as [AuthorIndex, AuthorIndex];
  const ending = randomEnding({ faulty: [faulty], idleShare: 0.2, flushEveryMs: 400 }, rng);
  const race = { ...randomRace(MEMBERS, rng), ...(rng.chance(0.6) && { triggers: [TARGET_REQUEST], early: [early] }) };
  const fates = rng.chance(0.7) ? [{ member: faulty, fate: "racing" } as const] : ending.fates;
  const plan = rng.fork("cosigner").chance(0.3) ? randomCosignPlan(rng.fork("plan")) : undefined;
  const load = { keys: rng.pick([5, 50]), valueBytes: rng.pick([10, 500]), everyMs: 25 };
  return {
    fault: { crash: 0, byzantine: 1 },
    faults: [{ at: FILLED_MS, fault: { verb: "crash", member: AWAY, power: false } }],
    chaosMs: [2_500, 20_000],
    rounds: 80,
    ending: { ...ending, fates, race: plan === undefined ? race : COSIGNER_RACE },
    script(run) {
      writeUntilCaughtUp(run, load);
      if (plan !== undefined && fates[0]!.fate === "racing") cosign(run.world, faulty, AWAY, plan);
    },
  };
}

/**
 * Returns the settings of a scenario in which a distant learner or observer must catch up under load. The load is so high that
 * the replica would fall behind if it fetched only one frame of commits per round trip.
 */
function distant(rng: Rng): Partial<Scenario> {
  const role = rng.pick<Role>(["learner", "observer"]);
  const oneWay = 200 + rng.integer(150);
  const matrix = [
    [10, oneWay],
    [oneWay, 10],
  ];
  return {
    delays: { kind: "places", places: [0, 0, 0, 0, 1], matrix, jitter: 0.05 },
    bandwidth: megabits(100),
    tuning: {},
    faults: arrival(role, FILLED_MS),
    chaosMs: [1_000, 1_000],
    boundMs: 12_000,
    script: (run) => writeUntilCaughtUp(run, { keys: 4, valueBytes: 100_000, everyMs: 125 }),
  };
}

/**
 * Returns the settings of a scenario in which a member becomes faulty after the cluster has changed from crash mode to Byzantine
 * mode. That member hides the epoch certificate from a replica that was down. It then signs a forged state for the old epoch, in
 * which one signature was enough.
 */
function turncoat(rng: Rng): Partial<Scenario> {
  const role = rng.pick<Role>(["away", "wiped", "learner", "observer"]);
  const victim = role === "away" || role === "wiped" ? AWAY : NEWCOMER;
  const ahead = rng.pick([-1, 0, 1, 300]);
  const revealMs = rng.pick([0, 300, 1_000]);
  const reboots = Array.from({ length: rng.integer(3) }, (): TimedFault => {
    const event = rng.pick([
      "epoch-ended",
      "follower-state-discarded",
      "snapshot-copied",
      "follower-snapshot-restored",
    ] as const);
    const faults = [{ at: rng.pick([0, 0, 5, 60]), fault: { verb: "reboot", member: 0 } } as const];
    return { at: 2_000, fault: { verb: "aim", event, times: 1, faults } };
  });
  const isEndless = rng.chance(0.2);
  const joining: TimedFault = {
    at: 0,
    fault: { verb: "change", change: role === "observer" ? "observe" : "spare", member: 0 },
  };
  return {
    faults: inOrder([
      ...(victim === NEWCOMER ? [joining] : []),
      { at: 900, fault: { verb: "crash", member: victim, power: false } },
      { at: 1_000, fault: { verb: "change", change: "model", member: 0 } },
      // The operator does not restart an observer that has reported its removal.
      ...(role === "observer" ? [] : reboots),
    ]),
    chaosMs: isEndless ? [18_000, 18_000] : [6_000, 6_000],
    script(run) {
      const { network, replicas } = run.world;
      const replica = replicas[victim]!;
      const attack = (): void => {
        const certificate = replicas[FAULTY]!.disk.certificates.at(-1)!;
        const { next } = decodeEpochCertificate(certificate)!;
        const state = forgeState(run, next.start + ahead);
        if (role === "wiped") replica.disk.replace();
        for (const { self } of replicas) if (self !== FAULTY && self !== victim) network.block(self, victim, true);
        const choose = () => (isEndless ? { ...endlessState(certificate), claim: state.claim } : state);
        const stop = supplySnapshots(run, { round: FAR_ROUND, stallMs: isEndless ? 2_000 : 0, choose, victim });
        const reveal = (): void => {
          when(run, () => !isEndless || replica.index >= next.start, stop);
          // An observer stops if the false state does not list it, so start it again.
          replica.start();
          run.after(revealMs, () => network.heal());
          // Without the epoch certificate, no rule protects the replica.
          when(
            run,
            () => replica.disk.certificates.length > 0,
            () => keepReading(run, victim),
          );
        };
        replica.start();
        run.after(1_000, reveal);
      };
      run.submit(WRITER, ["SET", "owner", "honest"]);
      run.after(920, () => run.submit(WRITER, ["SET", "later", 1]));
      run.after(2_000, () => when(run, () => replicas[FAULTY]!.disk.certificates.length > 0, attack));
      forgetDiscardedStates(run, victim);
    },
    check: (run) => [
      ...expectThat(!run.notes.has("false reads"), "safety", `${run.notes.get("false reads")} false reads`),
      ...(role === "learner" ? [] : expectNote(run, "true reads", { least: 1 })),
    ],
  };
}

/**
 * Keeps writing until the faults have ended and all replicas have caught up. A run fails unless its writes stop and all replicas
 * have applied them in time, so it fails if a replica cannot catch up under this load.
 */
function writeUntilCaughtUp(run: ScenarioRun, { everyMs, keys, valueBytes }: Load): void {
  const { nemesis, recorder, replicas } = run;
  const value = "v".repeat(valueBytes);
  const newest: number[] = [];
  const write = (nth: number): void => {
    if (newest.push(recorder.highest) > LAG_MS / everyMs) newest.shift();
    const isCaughtUp = replicas.every(({ index, self }) => nemesis.isGone(self) || index >= newest[0]!);
    if (run.mustAnswer && isCaughtUp && !nemesis.operator.isBusy) return;
    const writer = nemesis.isGone(WRITER) ? run.remaining()[0]!.self : WRITER;
    if (!run.isPaused) run.submit(writer, ["SET", `key${(7 * nth) % keys}`, `${nth}${value}`]);
    run.after(everyMs, () => write(nth + 1));
  };
  for (let key = 0; key < keys; key++) run.submit(WRITER, ["SET", `key${key}`, value]);
  write(0);
}
