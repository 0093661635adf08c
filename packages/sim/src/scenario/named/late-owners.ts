// The owners of slots are the members for which the others do not wait (`Pacemaker.pauseUntil`).
import type { Millis, Round } from "@quorate/core";
import { staysDown } from "../../fault/ending.ts";
import type { TimedFault } from "../../fault/fault.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { onLine } from "../../world/delays.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectNote, noteWrite } from "./expect.ts";

const RETURN_AT = 4000;
const WRITE_AT = 5000;
const END_AT = 13_000;
const RETURNING = [3, 4];

/**
 * Returns a scenario in which the members 3 and 4 lose their slots. They return when member 2 stops, and then get all commands. The five
 * members lie on a line, at these distances from its start.
 */
export function lateOwners(window: Round, distances: readonly Millis[]): Scenario {
  return defineScenario({
    name: window === 1 ? "late-owners" : "late-owners-with-window",
    about: "each remaining owner of slots is too far from most members to get their votes, and writes still succeed",
    stakes: equalStakes(5),
    fault: { crash: 2, byzantine: 0 },
    window,
    delays: onLine(distances),
    workload: { ...DEFAULT_WORKLOAD, clients: 0 },
    faults: [
      ...RETURNING.map((member): TimedFault => ({ at: 0, fault: { verb: "crash", member, power: false } })),
      { at: RETURN_AT, fault: { verb: "crash", member: 2, power: false } },
      ...RETURNING.map((member): TimedFault => ({ at: RETURN_AT, fault: { verb: "restart", member } })),
    ],
    ending: staysDown(2),
    chaosMs: [END_AT, END_AT],
    script(run) {
      const write = (at: Millis, member: number): void => run.after(at, () => run.submit(member, ["SET", "key", at]));
      for (let at = 0; at < RETURN_AT - 1000; at += 200) write(at, (at / 200) % 2);
      for (let at = WRITE_AT; at < END_AT; at += 50) write(at, RETURNING[(at / 50) % 2]!);
      run.after(WRITE_AT + 1000, () => noteWrite(run, 3, "write"));
    },
    check: (run) => expectNote(run, "write", { most: END_AT - WRITE_AT - 2000 }),
  });
}

const RESTARTING = [2, 3, 4, 5, 6];
const DOWN_MS: Millis = 2500;
const RESTARTED_AT = RESTARTING.length * DOWN_MS;
const LOAD_MS: Millis = RESTARTED_AT + 12_000;

/** With more members than the fault bound needs, the blames suffice to skip the slots of all owners. No slot stays undecided then. */
export const skippedOwners: Scenario = defineScenario({
  name: "skipped-owners",
  about: "after a rolling restart, the members skip each slot of the two remaining owners, and writes still succeed",
  stakes: equalStakes(7),
  delays: onLine([0, 150, 35, 115, 35, 115, 35]),
  workload: { ...DEFAULT_WORKLOAD, clients: 0 },
  faults: RESTARTING.flatMap((member, turn): TimedFault[] => [
    { at: turn * DOWN_MS, fault: { verb: "crash", member, power: false } },
    { at: (turn + 1) * DOWN_MS, fault: { verb: "restart", member } },
  ]),
  chaosMs: [LOAD_MS, LOAD_MS],
  script(run) {
    for (let at = 0; at < LOAD_MS; at += 50)
      run.after(at, () => run.submit(at < RESTARTED_AT ? (at / 50) % 2 : 2 + ((at / 50) % 4), ["SET", "key", at]));
    run.after(RESTARTED_AT + 2000, () => noteWrite(run, 4, "write"));
  },
  check: (run) => expectNote(run, "write", { most: 5000 }),
});

export const LATE_OWNERS: readonly Scenario[] = [
  ...[1, 4].map((window) => lateOwners(window, [0, 150, 75, 50, 100])),
  skippedOwners,
];
