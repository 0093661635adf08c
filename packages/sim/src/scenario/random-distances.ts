// Random scenarios in which the owners of slots may lie far from the quorums that set the pace (`Pacemaker.pauseUntil`).
//
// All but a few members are away in turn, and lose their slots. Then they get the writes, which continue until the run has checked
// its progress. A stall that lasts only as long as the load would otherwise go unnoticed.
import type { AuthorIndex, Millis } from "@quorate/core";
import type { TimedFault } from "../fault/fault.ts";
import { createRng } from "../rng.ts";
import { DEFAULT_WORKLOAD } from "../workload/workload.ts";
import { onLine } from "../world/delays.ts";
import { randomEnding } from "./random-ending.ts";
import { inOrder, randomFaults } from "./random-faults.ts";
import { type RandomOptions, randomFault } from "./random-scenario.ts";
import { defineScenario, equalStakes, type Scenario } from "./scenario.ts";

const SIZES = [5, 5, 5, 6, 7];
/** The time from the end of the faults until the members that have returned set the pace. */
const RETURN_MS: Millis = 2500;
const PROGRESS_MS: Millis = 15_000;

export function randomDistanceScenario(seed: number | string, options: RandomOptions = {}): Scenario {
  const rng = createRng(seed).fork("distances");
  const members = options.replicas ?? rng.pick(SIZES);
  const stakes = equalStakes(members);
  const fault = randomFault(stakes, rng.chance(0.5) ? { byzantine: 0, ...options } : options, rng);
  const tolerated = Math.max(1, fault.crash + fault.byzantine);
  const order = rng.shuffle([...stakes.keys()]);
  const owners = order.slice(0, tolerated + 1);
  const others = order.slice(tolerated + 1);
  // Two owners lie at the ends of a line, and the members without slots around its middle.
  const lengthMs = rng.pick([60, 150, 150, 250]);
  const spread = rng.pick([0.35, 0.35, 0.6, 1]);
  const placeOf = (rank: number): number => (rank < 2 ? rank : 0.5 + spread * (rng.next() - 0.5));
  const distances = stakes.map((_, member) => Math.round(lengthMs * placeOf(order.indexOf(member))));
  const awayMs = 2000 + 8 * lengthMs;
  const chaosMs = Math.max(1, Math.ceil(others.length / tolerated)) * awayMs;
  const absences = others.flatMap((member, rank): TimedFault[] => {
    const at = Math.floor(rank / tolerated) * awayMs;
    return [
      { at, fault: { verb: "crash", member, power: false } },
      { at: at + awayMs, fault: { verb: "restart", member } },
    ];
  });
  const strikes = randomFaults({ members, count: rng.integer(3), withinMs: chaosMs, lastsMs: awayMs / 4 }, rng);
  const faulty = owners.slice(rng.chance(0.8) ? 2 : 1);
  const writeMs = Math.round(lengthMs / rng.pick([2, 4]));
  // A commit soon after the return would already give the slots to other members.
  const restMs = rng.pick([0, 1000, 1000, 1000]);
  return defineScenario({
    name: "distances",
    about: "the members in the middle lose their slots, and then get the writes",
    stakes,
    fault,
    delays: onLine(distances),
    rules: { slotDrop: rng.pick([2, 8, 8]) },
    workload: {
      ...DEFAULT_WORKLOAD,
      clients: restMs > 0 ? rng.pick([0, 0, 1]) : 2,
      thinkMs: 3 * lengthMs,
      timeoutMs: 20 * lengthMs,
    },
    faults: inOrder([...absences, ...strikes]),
    ending: {
      ...randomEnding({ faulty, idleShare: 0, flushEveryMs: 0 }, rng),
      probesAfterMs: RETURN_MS,
      progressMs: PROGRESS_MS,
    },
    chaosMs: [chaosMs, chaosMs],
    calmMs: RETURN_MS,
    script(run) {
      const write = (nth: number): void => {
        if (run.probes?.isDone === true) return;
        const writers: readonly AuthorIndex[] = run.mustAnswer && others.length > 0 ? others : owners;
        if (Math.abs(nth * writeMs - chaosMs) >= restMs)
          run.submit(writers[nth % writers.length]!, ["SET", "load", nth]);
        run.after(writeMs, () => write(nth + 1));
      };
      write(0);
    },
  });
}
