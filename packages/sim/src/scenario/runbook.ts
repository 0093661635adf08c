// The simulated operator of docs/upgrades.md and docs/fatal-work.md: installs builds, returns to an earlier one, and forces skips.
import {
  type AuthorIndex,
  type Build,
  COUNTERS,
  type CommitIndex,
  type Millis,
  NOTHING,
  parseSkip,
  printSkip,
} from "@quorate/core";
import { type FatalWork, MARK } from "@quorate/engine";
import type { ScenarioRun } from "../run/scenario-run.ts";
import { FIRST_BUILD, NEXT_BUILD, PATCH_BUILD } from "../world/builds.ts";
import type { Replica } from "../world/replica.ts";

const OPERATOR_MS: Millis = 250;
const BUILDS = [FIRST_BUILD, PATCH_BUILD, NEXT_BUILD];

/** Says whether the operator helps a replica that waits. */
type Permission = (run: ScenarioRun, waiting: Replica) => boolean;

/** Installs a build on a simulated replica, and restarts the replica. A replica that is down gets it for its next start. */
export function install(run: ScenarioRun, replica: Replica, build: Build): void {
  run.world.trace.line("!", () => `replica ${replica.self} gets the build ${build.counts[0]} of level ${build.level}`);
  if (build === NEXT_BUILD) run.note(`upgraded ${replica.self}`, 1);
  replica.build = build;
  if (!replica.isUp) return;
  replica.crash();
  replica.start();
}

/** The ways in which a replica stops. `reboot` is a clean stop, after which the machine restarts. */
export type Stop = "kill" | "power" | "clean" | "reboot";

export function stop(replica: Replica, how: Stop): void {
  if (how === "clean" || how === "reboot") replica.shutDown();
  replica.crash({ silently: how === "power" || how === "reboot" });
}

/** Stops all replicas before it starts one with the build. */
export function installTogether(run: ScenarioRun, build: Build, how: Stop = "kill"): void {
  const running = run.world.replicas.filter(({ isUp }) => isUp);
  for (const replica of running) stop(replica, how);
  for (const replica of run.world.replicas) install(run, replica, build);
  for (const replica of running) replica.start();
}

export const isReady = ({ machine, runtime, self }: Replica): boolean =>
  runtime?.availability === "ready" && machine.levelToReport(self) === undefined;

function rollBack(run: ScenarioRun, replica: Replica): void {
  run.interventions.add("the earlier build");
  install(run, replica, BUILDS.find(({ counts }) => counts === replica.machine.countsInForce)!);
}

/** Follows docs/upgrades.md for a replica that keeps waiting for the other members: installs the build whose counts it lacks. */
export function keepCuring(run: ScenarioRun, afterMs: Millis, mayHelp: Permission = () => true): void {
  for (const replica of run.world.replicas) {
    const { index, lacksCounts } = replica.machine;
    const cure = (): void => {
      const { machine } = replica;
      const isWaiting = replica.runtime?.status().wait === "vouchers";
      if (!machine.lacksCounts || machine.index !== index || !isWaiting || !mayHelp(run, replica)) return;
      rollBack(run, replica);
    };
    if (lacksCounts) run.after(afterMs, cure);
  }
  run.after(afterMs, () => keepCuring(run, afterMs, mayHelp));
}

/** Returns the running members that wait for a commit that they may not apply, and that cannot rely on a snapshot. */
export function stuckMembers(run: ScenarioRun): readonly (readonly [Replica, FatalWork])[] {
  return run.replicas.flatMap((replica) => {
    const work = replica.isPaused ? undefined : replica.runtime?.fatalWork;
    if (work === undefined || (work.isCopying && replica.runtime!.role !== "member")) return [];
    // A Byzantine member can say that it has finished, and then attest no snapshot.
    return work.isCopying && isSupplied(run, replica, work.index) ? [] : [[replica, work] as const];
  });
}

/** Runs `quorate skip` on one member in crash mode, and on all of them in Byzantine mode. Returns whether a member has signed. */
export function forceSkip(run: ScenarioRun, name: string): boolean {
  const { index, skip } = parseSkip(name)!;
  let isSigned = false;
  for (const [replica] of stuckMembers(run)) {
    if (isSigned && replica.runtime!.epoch.fault.byzantine === 0) break;
    isSigned = replica.forceSkip(index, skip) || isSigned;
  }
  return isSigned;
}

/**
 * The simulated operator forces a skip after a random wait. If a replica has applied the commit, a forced skip would lose writes,
 * and the checkers would report that loss as a defect. So the operator then waits, and ends the run once no member can supply
 * the commit. `doomed` gets the commits of forced skips, at which all replicas must fail from then on.
 */
export function keepForcing(
  run: ScenarioRun,
  doomed: Set<CommitIndex> = new Set(),
  mayHelp: Permission = () => true,
): void {
  const rng = run.world.rng.fork("operator of skips");
  let waitedMs = 0;
  let patienceMs = 0;
  const check = (): void => {
    run.after(OPERATOR_MS, check);
    const [replica, work] = stuckMembers(run).toSorted(([, one], [, other]) => one.index - other.index)[0] ?? [];
    if (work === undefined) [waitedMs, patienceMs] = [0, rng.pick([500, 3000, 3000])];
    if (work === undefined || (waitedMs += OPERATOR_MS) < patienceMs || !mayHelp(run, replica!)) return;
    const retry = printSkip(work.index, NOTHING);
    if (stuckMembers(run).some(([, { name }]) => name === retry)) {
      const lacking = stuckMembers(run).filter(([{ machine }]) => machine.lacksCounts);
      for (const [each] of lacking) rollBack(run, each);
      if (lacking.length === 0 && forceSkip(run, retry)) run.interventions.add("a forced skip of nothing");
    } else if (run.recorder.highest >= work.index) {
      if (run.now > run.healedAt + patienceMs && !isSupplied(run, replica!, work.index))
        run.abandon("a forced skip would lose writes");
    } else if (
      run.replicas.every(({ isUp, machine }) => !isUp || !machine.isApplying) &&
      !mayStillCount(run, replica!, work)
    ) {
      doomed.add(work.index);
      // As docs/fatal-work.md advises, the operators give only the commit if the members name different work.
      const differ = stuckMembers(run).some(([, { index, name }]) => index === work.index && name !== work.name);
      if (forceSkip(run, differ ? String(work.index) : work.name)) run.interventions.add("a forced skip");
    }
  };
  check();
}

/** Whether the skip is one of the counters, and a member that has them may be about to apply the commit, as after its rollback. */
function mayStillCount(run: ScenarioRun, { machine }: Replica, { name, silent }: FatalWork): boolean {
  const counts = ({ build, runtime, self }: Replica): boolean =>
    silent.includes(self) && build.counts === machine.countsInForce && runtime?.fatalWork === undefined;
  return parseSkip(name)!.skip.place === COUNTERS && run.remaining().some(counts);
}

/** Whether honest members with more than f stake, which will keep running, have a state that includes the commit or can get one. */
function isSupplied(run: ScenarioRun, { runtime }: Replica, index: CommitIndex): boolean {
  const { fault, members } = runtime!.epoch;
  const hasFinished = (number: AuthorIndex): boolean =>
    run.remaining().some((replica) => replica.self === number && replica.index >= index);
  return members.reduce((sum, { number, stake }) => sum + (hasFinished(number) ? stake : 0), 0) > fault.byzantine;
}

/**
 * Whether the guides allow that this replica needs an operator. Without this condition, the operator would hide each wait that the
 * members should end by themselves.
 */
export function isExcused(run: ScenarioRun, waiting: Replica): boolean {
  const { fault, members } = waiting.runtime!.epoch;
  const next = waiting.index + 1;
  return members.some(({ number }) => {
    const replica = run.remaining().find(({ self }) => self === number);
    const mark = replica?.disk.mark;
    if (replica === undefined || !replica.isUp || mark?.[MARK.isKnown] !== 1) return true;
    const work = replica.runtime!.fatalWork;
    const isUnsure = work?.unsure.includes(number) === true || work?.isForced === true;
    // Such a member may be too little stake to supply its state.
    const isAhead =
      fault.byzantine > 0 && replica.index >= next && !replica.machine.lacksCounts && !replica.machine.isUpgraded;
    const isLeftBehind =
      fault.byzantine > 0 &&
      work !== undefined &&
      replica.runtime!.status().wait === "fatal-work" &&
      work.finished.length > 0;
    return (
      isUnsure ||
      isAhead ||
      isLeftBehind ||
      (mark[MARK.decided]! >= next && (replica.machine.lacksCounts || fault.byzantine > 0 || work === undefined))
    );
  });
}
