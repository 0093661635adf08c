// Another random scenario, in which commits take time, and one or two members apply them much more slowly than they are made. Further
// faults strike during their backlogs.
import { type AuthorIndex, type Millis, WINDOW_MAX, WINDOW_MEMBERS_MAX } from "@quorate/core";
import { DEFAULT_TUNING, type TraceEvent } from "@quorate/engine";
import { CHANGES, type Fault, type TimedFault } from "../fault/fault.ts";
import { createRng, type Rng } from "../rng.ts";
import type { ScenarioRun } from "../run/scenario-run.ts";
import type { DelayModel } from "../world/delays.ts";
import { inOrder } from "./random-faults.ts";
import { randomMemberScenario } from "./random-members.ts";
import { type RandomOptions, randomMachineScenario, randomScenario, roundMsOf } from "./random-scenario.ts";
import type { Scenario } from "./scenario.ts";

const KINDS = [randomScenario, randomMachineScenario, randomMemberScenario, randomMemberScenario];
const COMMIT_MS_MAX: Millis = 120;
const LOAD_BYTES = 100;
const MARKS: readonly TraceEvent[] = ["shortcut-wanted", "snapshot-chosen", "shortcut-taken", "backlog-full"];
const DELAYS: readonly DelayModel[] = [
  { kind: "constant", ms: 10 },
  { kind: "even", from: 1, to: 20 },
  { kind: "tail", base: 5, mean: 5 },
];
/** The time of the faults. It exceeds the longest pause, and a shortcut pays only for a backlog that takes about a second. */
const CHAOS_MS: Millis = 4000;
/** The longest pause of a quorum that can vote, apart from some rounds. It covers a keep-alive, and the end of a silent link. */
const PAUSE_MS: Millis = 1500;
const PAUSE_ROUNDS = 10;

export function randomSlowScenario(seed: number | string, options: RandomOptions = {}): Scenario {
  const rng = createRng(seed).fork("slow");
  const kind = rng.pick(KINDS)(seed, { replicas: rng.pick([3, 3, 3, 4, 4, 4, 5, 6]), rounds: 100, ...options });
  // The faults last for seconds, which would be thousands of rounds in a local network.
  const drawn: Scenario = { ...kind, delays: rng.pick(DELAYS), noticeMs: [50, 400] };
  const members = drawn.stakes.length;
  const mayHaveWindow = drawn.fault.byzantine === 0 && members <= WINDOW_MEMBERS_MAX;
  const window = mayHaveWindow && rng.chance(0.5) ? rng.pick([2 + rng.integer(WINDOW_MAX - 1), WINDOW_MAX, 4, 16]) : 1;
  const roundMs = roundMsOf(drawn);
  const honest = rng.shuffle([...drawn.stakes.keys()].filter((member) => !drawn.adversaries.members.includes(member)));
  const slow = honest.slice(0, rng.pick([1, 1, 1, 2]));
  const slowdowns = slow.map((member): TimedFault => {
    const commitMs = Math.min(COMMIT_MS_MAX, rng.pick([2, 4, 8]) * roundMs);
    const fault = {
      verb: "slow",
      member,
      factor: 1,
      iterationMs: 0,
      syncMs: 0,
      commitMs,
      forMs: 40 * CHAOS_MS,
    } as const;
    return { at: Math.round(rng.next() * CHAOS_MS * 0.1), fault };
  });
  const blow = (member: AuthorIndex): Fault => randomBlow(drawn, member, CHAOS_MS / 4, rng);
  const timed = Array.from({ length: 1 + rng.integer(3) }, () => ({
    at: Math.round((0.2 + 0.5 * rng.next()) * CHAOS_MS),
    fault: blow(slow[0]!),
  }));
  const aimed = Array.from({ length: rng.integer(3) }, (): TimedFault => {
    const faults = [{ at: rng.pick([0, 1, 10, 100]), fault: blow(0) }];
    return { at: 0, fault: { verb: "aim", event: rng.pick(MARKS), times: 1 + rng.integer(2), faults } };
  });
  // The other seeds also keep the faults and the Byzantine members of their kind, with which a pause proves nothing.
  const isWatched = rng.chance(0.5);
  return {
    ...drawn,
    name: "slow",
    about: `${drawn.about}, with slow members`,
    window,
    commitMs: Array.from({ length: members + drawn.spares }, () => rng.pick([0, 0.05, 0.3]) * Math.min(10, roundMs)),
    disk: { ...drawn.disk, readMs: rng.pick([0.1, 2, 20]) },
    tuning: {
      ...drawn.tuning,
      roundMs: 20,
      blockBytesMax: rng.pick([0, 5000, 5000, DEFAULT_TUNING.blockBytesMax]),
      backlogBytesMax: rng.pick([5000, 20_000, 60_000, DEFAULT_TUNING.backlogBytesMax]),
    },
    workload: {
      ...drawn.workload,
      clients: Math.min(3, drawn.workload.clients),
      thinkMs: 10,
      timeoutMs: rng.pick([400, 1000]),
    },
    chaosMs: [CHAOS_MS, 4 * CHAOS_MS],
    faults: inOrder([...(isWatched ? [] : drawn.faults), ...slowdowns, ...timed, ...aimed]),
    script: (run) => addLoad(run, honest.slice(slow.length), roundMs),
    ...(isWatched && {
      adversaries: { members: [], behaviours: [] },
      pauseMsMax: Math.ceil(PAUSE_MS + drawn.noticeMs[1] + PAUSE_ROUNDS * roundMs),
    }),
  };
}

/** Writes through the quick members in each round. The clients alone would leave no backlog, because they also wait at the slow ones. */
function addLoad(run: ScenarioRun, members: readonly AuthorIndex[], roundMs: Millis): void {
  if (members.length === 0 || run.now > CHAOS_MS) return;
  run.submit(run.rng.pick(members), ["DEL", `load ${run.now}`.padEnd(LOAD_BYTES)]);
  run.after(roundMs / 2, () => addLoad(run, members, roundMs));
}

/** Returns a fault for the time of a backlog at the member `slow`: the end of another member, of that one or of all, or a new epoch. */
function randomBlow({ spares, stakes }: Scenario, slow: AuthorIndex, restartMsMax: Millis, rng: Rng): Fault {
  const other = (slow + 1 + rng.integer(stakes.length - 1)) % stakes.length;
  const restartMs = Math.round(rng.next() * restartMsMax);
  const changes: readonly Fault[] = [
    { verb: "change", change: rng.pick([...CHANGES, "spare"]), member: rng.pick([slow, other]) },
    { verb: "window", rounds: 1 + rng.integer(WINDOW_MAX) },
  ];
  return rng.pick<Fault>([
    { verb: "crash", member: other, power: rng.chance(0.5) },
    { verb: "crash", member: other, power: false },
    { verb: "crash-at", member: slow, action: 1 + rng.integer(12), restartMs },
    { verb: "blackout", restartMs },
    { verb: rng.pick(["wipe", "corrupt"] as const), member: rng.pick([slow, other]), restartMs },
    // Only a scenario with spares has operators.
    ...(spares > 0 ? [...changes, changes[0]!] : []),
  ]);
}
