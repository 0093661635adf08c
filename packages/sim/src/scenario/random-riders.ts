// Random scenarios in crash mode whose faults hit a rider before it is durable. Each one extends a scenario of another campaign, so
// that forgotten riders also meet epochs, snapshots, skips and upgrades.
import type { Millis } from "@quorate/core";
import type { TimedFault } from "../fault/fault.ts";
import { createRng, type Rng } from "../rng.ts";
import { randomFatalScenario } from "./fatal-work.ts";
import { inOrder } from "./random-faults.ts";
import { randomMemberScenario } from "./random-members.ts";
import { type RandomOptions, randomMachineScenario, randomScenario, randomWriterScenario } from "./random-scenario.ts";
import type { Scenario } from "./scenario.ts";
import { randomUpgradeScenario } from "./upgrade.ts";

const BASES = [
  randomScenario,
  randomWriterScenario,
  randomMachineScenario,
  randomMemberScenario,
  randomUpgradeScenario,
  randomFatalScenario,
];
const AIMS = 6;

export function randomRiderScenario(seed: number | string, options: RandomOptions = {}): Scenario {
  const rng = createRng(seed).fork("rider faults");
  const size =
    options.crash === undefined && options.byzantine === undefined ? { replicas: rng.pick([3, 3, 4, 5]) } : {};
  const base = rng.pick(BASES)(seed, { byzantine: 0, rounds: 60, ...size, ...options });
  const aims = Array.from(
    { length: AIMS },
    (): TimedFault => ({
      at: Math.floor(rng.next() * base.chaosMs[0]),
      fault: { verb: "aim", event: "rider-sent", times: 2, faults: strikeAuthor(rng) },
    }),
  );
  return {
    ...base,
    name: "riders",
    about: "members fail directly after they have sent a rider",
    riderShare: rng.pick([0.5, 1]),
    // With a long tail, the other members can vote for a rider before its member's sync ends.
    disk: { ...base.disk, syncMs: rng.pick([0.1, 1, 4]), syncTailMs: rng.pick([2, 15]) },
    faults: inOrder([...base.faults, ...aims]),
  };
}

/** Returns faults for the member that has just sent a rider, which has the relative number 0. */
function strikeAuthor(rng: Rng): readonly TimedFault[] {
  const at: Millis = rng.pick([0, 0.3, 1, 3, 12, 25]);
  const restartMs = rng.pick([1, 5, 50]);
  const crash: TimedFault[] = [
    { at, fault: { verb: "crash", member: 0, power: true } },
    { at: at + restartMs, fault: { verb: "restart", member: 0 } },
  ];
  return rng.pick<readonly TimedFault[]>([
    crash,
    // The only member that has the rider may stay silent for a while, or lose it too.
    [...crash, { at, fault: { verb: "hold", from: [1] } }, { at: at + 150, fault: { verb: "release", from: [1] } }],
    [...crash, { at: at + 30 * rng.next(), fault: { verb: "wipe", member: 1, restartMs } }],
    [{ at, fault: { verb: "blackout", restartMs } }],
    [{ at, fault: { verb: "wipe", member: 0, restartMs } }],
  ]);
}
