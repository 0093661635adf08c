// Random scenarios for progress after an outage, with the default rules and settings of a replica.
//
// In most of them, one member is away until the other members have deleted the blocks that it needs. It returns when other
// members fail permanently, so the quorum needs it. The clusters are small and the load is light, because a run takes over a
// thousand commits.
import type { AuthorIndex, FaultBounds, Millis } from "@quorate/core";
import { DEFAULT_RULES } from "@quorate/engine";
import { BEHAVIOURS } from "../adversary/adversary.ts";
import { CHANGES, type Fault, type TimedFault } from "../fault/fault.ts";
import { createRng, type Rng } from "../rng.ts";
import type { ScenarioRun } from "../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../workload/workload.ts";
import { randomEnding } from "./random-ending.ts";
import { inOrder, randomFaults } from "./random-faults.ts";
import { defineScenario, equalStakes, type Scenario } from "./scenario.ts";

const CRASH_SIZES = [3, 3, 3, 3, 4, 5];
const BYZANTINE_SIZES = [4, 4, 4, 4, 4, 4, 4, 6];
/** One in this many seeds has a cluster in Byzantine mode. */
const BYZANTINE_EVERY = 3;
/** The length of the period at the start of an outage scenario in which its other, random faults begin. */
const FAULTS_MS: Millis = 400;
/**
 * The trace events that occur while a member catches up after an outage. At one of them, the scenario may make replicas lose
 * power again.
 */
const RETURN_EVENTS = [
  "snapshot-served",
  "snapshot-chosen",
  "snapshot-copied",
  "recovery-rejoining",
  "end-signed",
  "epoch-ended",
] as const;

export function randomOutageScenario(seed: number | string): Scenario {
  const rng = createRng(seed).fork("outages");
  const isByzantine = typeof seed === "number" ? seed % BYZANTINE_EVERY === 0 : rng.chance(1 / BYZANTINE_EVERY);
  const members = rng.pick(isByzantine ? BYZANTINE_SIZES : CRASH_SIZES);
  const byzantine = Number(isByzantine);
  const fault: FaultBounds = { byzantine, crash: Math.floor((members - 3 * byzantine - 1) / 2) };
  const [away, ...present] = rng.shuffle([...equalStakes(members).keys()]) as [AuthorIndex, ...AuthorIndex[]];
  const isFarBehind = rng.chance(0.6);
  // An attacker from the start could prevent the commits that put the absent member far behind, so such runs have none.
  const attacker = isByzantine && !isFarBehind && rng.chance(0.5) ? present.slice(0, 1) : [];
  const disk = { syncMs: rng.pick([0, 0.3, 2]), syncTailMs: rng.pick([0, 0.1]), flushEveryMs: rng.pick([400, 2_500]) };
  const others = randomFaults({ members, count: rng.integer(4), withinMs: FAULTS_MS, lastsMs: FAULTS_MS / 4 }, rng);
  const leavesAt = 2 * FAULTS_MS + rng.integer(200);
  const writer = present.at(-1)!;
  // With an attacker from the start, that member uses up the Byzantine bound. Otherwise any member may turn Byzantine at the end.
  const faulty = [...attacker, ...rng.shuffle(present.slice(attacker.length)), away];
  const ending = randomEnding({ faulty, idleShare: 0.6, flushEveryMs: disk.flushEveryMs }, rng);
  return defineScenario({
    name: "outages",
    about: "everything is drawn from the seed, with the default limits; a quorum must recover from an outage",
    stakes: equalStakes(members),
    fault,
    spares: 1,
    delays: rng.pick([
      { kind: "constant", ms: 1 },
      { kind: "even", from: 0.5, to: 2 },
    ] as const),
    noticeMs: [20, 200],
    disk: {
      ...disk,
      segmentRecords: rng.pick([1, 200]),
      unflushedMax: rng.fork("flush").pick([100, 400, 10_000]),
      flushMs: rng.fork("flush time").pick([disk.syncMs, 1_000]),
    },
    workload: { ...DEFAULT_WORKLOAD, clients: 2, keys: 2, thinkMs: 100 },
    adversaries: { members: attacker, behaviours: rng.shuffle(BEHAVIOURS).slice(0, 2) },
    faults: inOrder([...others, { at: leavesAt, fault: { verb: "crash", member: away, power: rng.chance(0.5) } }]),
    chaosMs: [leavesAt + rng.integer(300), 60_000],
    commits: isFarBehind ? DEFAULT_RULES.checkpointCommits + 10 + rng.integer(50) : 0,
    ending: { ...ending, faults: [...lastChange(members, rng), ...secondOutage(rng)] },
    script: (run) => run.after(leavesAt, () => keepWriting(run, writer)),
  });
}

/**
 * Returns a list with one random membership change, which begins just before the scenario's faults end. In 60% of the cases, the
 * list is empty.
 */
function lastChange(members: number, rng: Rng): readonly TimedFault[] {
  if (rng.chance(0.6)) return [];
  const change = rng.pick([...CHANGES, "observe"] as const);
  return [{ at: -rng.pick([1, 10, 30, 100]), fault: { verb: "change", change, member: rng.integer(members) } }];
}

/**
 * Returns a list with one fault, in which one replica or all replicas go down again while a member that was away catches up. In
 * 40% of the cases, the list is empty.
 */
function secondOutage(rng: Rng): readonly TimedFault[] {
  if (rng.chance(0.4)) return [];
  const restartMs = 1 + rng.integer(50);
  const fault: Fault = rng.chance(0.5)
    ? { verb: "blackout", restartMs }
    : { verb: "crash-at", member: 0, action: 1 + rng.integer(6), restartMs };
  const faults = [{ at: rng.pick([0, 0, 0.2, 3, 12]), fault }];
  return [{ at: 0, fault: { verb: "aim", event: rng.pick(RETURN_EVENTS), times: 1, faults } }];
}

/** Sends one write after another to a member until the faults end. Each write makes one commit, and takes at least one round. */
function keepWriting(run: ScenarioRun, member: AuthorIndex): void {
  let sent = 0;
  const write = (): void => {
    if (run.isPaused || run.mustAnswer) return;
    const nth = ++sent;
    run.submit(member, ["SET", `load${nth % 8}`, nth], () => nth === sent && write());
  };
  const watch = (seen: number): void => {
    if (sent === seen) write();
    const now = sent;
    if (!run.mustAnswer) run.after(200, () => watch(now));
  };
  watch(0);
}
