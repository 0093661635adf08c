// Another random scenario in crash mode, with a window of open rounds that the operator changes during the run.
import { WINDOW_MAX, WINDOW_MEMBERS_MAX } from "@quorate/core";
import type { TimedFault } from "../fault/fault.ts";
import { createRng } from "../rng.ts";
import { randomFatalScenario } from "./fatal-work.ts";
import { randomDistanceScenario } from "./random-distances.ts";
import { inOrder } from "./random-faults.ts";
import { randomIncidentScenario } from "./random-incidents.ts";
import { randomMemberScenario } from "./random-members.ts";
import { randomOutageScenario } from "./random-outages.ts";
import { type RandomOptions, randomMachineScenario, randomScenario, randomWriterScenario } from "./random-scenario.ts";
import { randomTransferScenario } from "./random-transfers.ts";
import type { Scenario } from "./scenario.ts";
import { randomUpgradeScenario } from "./upgrade.ts";

/** The small windows are always full, and so come closest to the distances in the rules. */
const WINDOWS = [2, 2, 3, 4, 8, 16];
/** The kinds whose checks allow a change of the epoch at any time, and then the others. */
const CHANGING = [
  randomScenario,
  randomWriterScenario,
  randomMachineScenario,
  randomMemberScenario,
  randomIncidentScenario,
];
const KINDS = [
  ...CHANGING,
  randomMemberScenario,
  randomTransferScenario,
  randomOutageScenario,
  randomUpgradeScenario,
  randomFatalScenario,
];
/** The share of the seeds that have the kind `distances` instead. That kind needs more members than most others. */
const DISTANT_SHARE = 0.12;
/** The share of the seeds that begin with any window, because `quorate init` can choose each one. */
const ANY_WINDOW_SHARE = 0.2;

export function randomWindowScenario(seed: number | string, options: RandomOptions = {}): Scenario {
  const rng = createRng(seed).fork("windows");
  const kind = rng.pick(KINDS);
  const replicas = rng.pick([3, 3, 4, 5, 5, 7]);
  const isDistant = rng.fork("distances").chance(DISTANT_SHARE);
  const create = isDistant ? randomDistanceScenario : kind;
  const fixed = { ...(!isDistant && { replicas }), ...options, byzantine: 0 };
  let drawn = create(seed, fixed);
  // Some kinds draw their own fault model.
  for (let attempt = 0; drawn.fault.byzantine > 0; attempt++) drawn = create(`${seed} ${attempt}`, fixed);
  const count = isDistant || CHANGING.includes(create) ? rng.pick([0, 1, 3]) : 0;
  const changes = Array.from({ length: count }, (): TimedFault => {
    const fault = { verb: "window", rounds: rng.chance(0.3) ? 1 : rng.pick(WINDOWS) } as const;
    return { at: Math.round(rng.next() * drawn.chaosMs[0] * 0.8), fault };
  });
  const isClosedFirst = (count > 0 && rng.chance(0.2)) || drawn.stakes.length > WINDOW_MEMBERS_MAX;
  const any = rng.fork("any window");
  const usual = isClosedFirst ? 1 : rng.pick(WINDOWS);
  return {
    ...drawn,
    name: "windows",
    about: `${drawn.about}, with a window`,
    window: usual > 1 && any.chance(ANY_WINDOW_SHARE) ? 2 + any.integer(WINDOW_MAX - 1) : usual,
    tuning: { ...drawn.tuning, roundMs: rng.pick([2, 10, 10]) },
    faults: inOrder([...drawn.faults, ...changes]),
  };
}
