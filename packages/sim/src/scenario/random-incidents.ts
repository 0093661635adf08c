// Incidents: work ends replicas while the operator installs and removes a patch, the members change, and disks and power are lost.
//
// The operator helps only in the cases that the guides name. So a run fails if two mechanisms wait for each other.
import type { Build, CommitIndex, Millis } from "@quorate/core";
import type { Fault } from "../fault/fault.ts";
import { limits, tallyOf } from "../machine/exercises/levels.ts";
import { createRng, type Rng } from "../rng.ts";
import type { ScenarioRun } from "../run/scenario-run.ts";
import { FIRST_BUILD, PATCH_BUILD } from "../world/builds.ts";
import { aimsAtAgreement, type Defect, fatalCommands, randomDefect, withDefect } from "./fatal-work.ts";
import { invitePromises } from "./patches.ts";
import { inOrder } from "./random-faults.ts";
import { randomMemberScenario } from "./random-members.ts";
import { type RandomOptions, randomScenario } from "./random-scenario.ts";
import { install, installTogether, isExcused, keepCuring, keepForcing, type Stop, stop } from "./runbook.ts";
import type { Scenario } from "./scenario.ts";

/** An incident needs few rounds, so many short runs find more than a few long ones. */
const ROUNDS = 30;
/** The least time in which the defects fire and the builds change. It has room for several restarts. */
const INCIDENT_MS: Millis = 400;
const STOPS: readonly Stop[] = ["kill", "kill", "kill", "clean", "clean", "reboot", "reboot", "power"];

export function randomIncidentScenario(seed: number | string, options: RandomOptions = {}): Scenario {
  const rng = createRng(seed).fork("incidents");
  const byzantine = options.byzantine ?? Number(options.replicas === undefined && rng.chance(0.35));
  const least = 3 * byzantine + 2 * (options.crash ?? 0) + 1;
  const size = { replicas: Math.max(least, rng.pick([3, 3, 3, 4, 5])), byzantine, rounds: ROUNDS };
  const cluster = (rng.chance(0.35) ? randomMemberScenario : randomScenario)(seed, { ...size, ...options });
  const replicas = cluster.stakes.length + cluster.spares;
  const withinMs = Math.max(INCIDENT_MS, cluster.chaosMs[0]);
  // With all the usual faults, a member is nearly always missing, and the operator would end each wait.
  const share = rng.pick([0, 0.2, 0.2, 1]);
  const isKept = ({ verb }: Fault): boolean => verb === "change" || rng.chance(share);
  const aims = share > 0 ? aimsAtAgreement(replicas, withinMs, rng) : [];
  const defects = new Map<number, Defect>();
  const doomed = new Set<CommitIndex>();
  const fatal = fatalCommands(defects, withinMs, (each) => defectOfBuilds(replicas, each));
  const cureMs = rng.fork("cure").pick([1_500, 1_500, 1_500, 4_000]);
  const lies = rng.fork("lies");
  const isLying = lies.chance(0.5);
  const invited = [...Array(replicas).keys()].filter(() => lies.chance(0.75));
  return {
    ...cluster,
    name: "incidents",
    about: "everything is drawn from the seed, and the builds change while work ends replicas",
    adversaries: share > 0 && rng.chance(0.7) ? cluster.adversaries : { members: [], behaviours: [] },
    faults: inOrder([...aims, ...cluster.faults.filter(({ fault }) => isKept(fault))]),
    chaosMs: [withinMs, cluster.chaosMs[1]],
    // The probes have a bound that does not include the wait for the operator.
    ending: share < 1 ? { fates: [] } : { ...cluster.ending, progressMs: undefined },
    ...withDefect(
      () => (id, replica) => (doomed.has(replica.index + 1) ? "error" : defects.get(id)?.(id, replica)),
      (run) => {
        doomed.clear();
        defects.clear();
        changeBuilds(run, withinMs);
        if (isLying) invitePromises(run, run.scenario.adversaries.members, invited);
        keepCuring(run, cureMs, isExcused);
        keepForcing(run, doomed, isExcused);
      },
      rng.pick([[fatal], [fatal], [fatal, limits], [fatal, limits], [limits]]),
      { countsDiffer: true, modulesOf: (build) => [tallyOf(build)] },
    ),
  };
}

/** Returns a defect that the patch repairs, keeps or introduces. */
function defectOfBuilds(replicas: number, rng: Rng): Defect {
  const faulty = rng.pick([[FIRST_BUILD], [FIRST_BUILD], [FIRST_BUILD, PATCH_BUILD], [PATCH_BUILD]]);
  const ending = rng.pick(["error", "death"] as const);
  const defect = rng.chance(0.25) ? randomDefect(replicas, rng) : () => ending;
  return (id, replica) => (faulty.includes(replica.build) ? defect(id, replica) : undefined);
}

/** Installs the patch on all replicas at once, or on each at its own time. Some runs roll it back, for a while or for good. */
function changeBuilds(run: ScenarioRun, withinMs: Millis): void {
  const rng = run.world.rng.fork("builds");
  const isRolledBack = rng.chance(0.25);
  const plan = (change: (build: Build, how: Stop) => void): void => {
    const times = Array.from(
      { length: rng.pick(isRolledBack ? [0, 2, 2] : [1, 1, 3]) },
      () => 0.8 * withinMs * rng.next(),
    );
    for (const [step, at] of times.sort((a, b) => a - b).entries())
      run.after(at, () => change(step % 2 === 0 ? PATCH_BUILD : FIRST_BUILD, rng.pick(STOPS)));
  };
  if (rng.chance(0.4)) plan((build, how) => installTogether(run, build, how));
  else
    for (const replica of run.world.replicas)
      plan((build, how) => {
        if (replica.isUp) run.after(0.15 * withinMs * rng.next(), () => replica.start());
        stop(replica, how);
        install(run, replica, build);
      });
}
