// Idle clusters send nothing but keep-alives, and answer the next command immediately. Delays are constant and disks take no
// time, so that latencies can be counted in one-way delays.

import type { ScenarioRun } from "../../run/scenario-run.ts";
import { DEFAULT_WORKLOAD } from "../../workload/workload.ts";
import { defineScenario, equalStakes, type Scenario } from "../scenario.ts";
import { expectNote } from "./expect.ts";

const DELTA_MS = 10;
const NO_CLIENTS = { ...DEFAULT_WORKLOAD, clients: 0 };
const INSTANT_DISK = { syncMs: 0, syncTailMs: 0, flushEveryMs: 50 };
const KEEP_ALIVE_MS = 1_000;

function roundOf(run: ScenarioRun, member: number): number {
  return run.world.replicas[member]!.runtime?.status().round ?? 0;
}

/**
 * Submits a command to `member`, and records two latencies as multiples of the one-way network delay: until that member replies,
 * and until all members have applied the command. It also records the number of rounds that the command took.
 */
function timeCommand(run: ScenarioRun, member: number, name: string): void {
  const from = run.now;
  const roundBefore = roundOf(run, member);
  run.submit(member, ["SET", name, 1], () => run.note(`${name}: reply, in δ`, (run.now - from) / DELTA_MS));
  run.after(20 * DELTA_MS, () => {
    const times = run.replicas.map(({ self }) => run.recorder.appliedAt(self).get(`SET ${name} 1`));
    if (times.every((time) => time !== undefined)) {
      run.note(`${name}: all, in δ`, (Math.max(...times.map((time) => time ?? 0)) - from) / DELTA_MS);
    }
    run.note(`${name}: rounds`, roundOf(run, member) - roundBefore);
  });
}

const idle: Scenario = defineScenario({
  name: "idle-silence",
  about: "an idle cluster of three sends only keep-alives for a minute, and then answers a command after two delays",
  disk: INSTANT_DISK,
  workload: NO_CLIENTS,
  tuning: { keepAliveMs: KEEP_ALIVE_MS },
  chaosMs: [65_000, 65_000],
  script: (run) => {
    run.after(500, () => timeCommand(run, 0, "first"));
    run.after(2_000, () => {
      const { frames } = run.world.network;
      const rounds = run.replicas.map(({ self }) => roundOf(run, self));
      run.after(60_000, () => {
        run.note("frames while idle", run.world.network.frames - frames);
        run.note("rounds while idle", run.replicas.filter(({ self }) => roundOf(run, self) !== rounds[self]).length);
        timeCommand(run, 1, "second");
      });
    });
  },
  check: (run) => [
    ...expectNote(run, "rounds while idle", { most: 0 }),
    // Two frames for each pair of members.
    ...expectNote(run, "frames while idle", { most: (60_000 / KEEP_ALIVE_MS + 1) * 6 }),
    ...["first", "second"].flatMap((name) => [
      ...expectNote(run, `${name}: reply, in δ`, { most: 2.01 }),
      ...expectNote(run, `${name}: all, in δ`, { most: 3.01 }),
      ...expectNote(run, `${name}: rounds`, { most: 3 }),
    ]),
  ],
});

const idleFive: Scenario = defineScenario({
  name: "idle-wake-of-five",
  about: "all five idle members apply a single command after three delays",
  stakes: equalStakes(5),
  fault: { crash: 2, byzantine: 0 },
  disk: INSTANT_DISK,
  workload: NO_CLIENTS,
  script: (run) => run.after(500, () => timeCommand(run, 3, "only")),
  check: (run) => [
    ...expectNote(run, "only: reply, in δ", { most: 3.01 }),
    ...expectNote(run, "only: all, in δ", { most: 3.01 }),
    ...expectNote(run, "only: rounds", { most: 3 }),
  ],
});

const lostWakeup: Scenario = defineScenario({
  name: "lost-wakeup",
  about: "a command is answered although the first frames of an idle cluster are delayed, and later lost",
  disk: INSTANT_DISK,
  workload: NO_CLIENTS,
  chaosMs: [8_000, 8_000],
  faults: [
    { at: 999, fault: { verb: "hold", from: [0] } },
    { at: 1_400, fault: { verb: "release", from: [0] } },
    { at: 3_999, fault: { verb: "partition", groups: [[0], [1, 2]] } },
    { at: 4_400, fault: { verb: "heal" } },
  ],
  script: (run) => {
    run.after(1_000, () => run.submit(0, ["SET", "delayed", 1], () => run.note("delayed", run.now - run.clientsAt)));
    run.after(4_000, () => run.submit(0, ["SET", "lost", 1], () => run.note("lost", run.now - run.clientsAt)));
  },
  check: (run) => [...expectNote(run, "delayed", { most: 1_500 }), ...expectNote(run, "lost", { most: 5_000 })],
});

const straggler: Scenario = defineScenario({
  name: "straggler-when-idle",
  about: "a member misses a burst and returns to an idle cluster: it catches up without new rounds",
  disk: INSTANT_DISK,
  workload: NO_CLIENTS,
  chaosMs: [8_000, 8_000],
  faults: [
    { at: 500, fault: { verb: "partition", groups: [[2], [0, 1]] } },
    { at: 4_000, fault: { verb: "heal" } },
  ],
  script: (run) => {
    for (let burst = 0; burst < 20; burst++) {
      run.after(1_500 + burst * 20, () => run.submit(burst % 2, ["SET", "burst", burst]));
    }
    run.after(3_900, () => run.note("round before", roundOf(run, 0)));
    run.after(7_500, () => {
      run.note("lag", run.world.replicas[0]!.index - run.world.replicas[2]!.index);
      run.note("rounds after", roundOf(run, 0) - (run.notes.get("round before") ?? 0));
    });
  },
  check: (run) => [...expectNote(run, "lag", { least: 0, most: 0 }), ...expectNote(run, "rounds after", { most: 2 })],
});

const simultaneous: Scenario = defineScenario({
  name: "simultaneous-wake",
  about: "all members of an idle cluster get a command at the same moment, and share the rounds",
  stakes: equalStakes(5),
  fault: { crash: 2, byzantine: 0 },
  disk: INSTANT_DISK,
  workload: NO_CLIENTS,
  script: (run) =>
    run.after(1_000, () => {
      const before = run.round;
      let answered = 0;
      for (const { self } of run.replicas) {
        run.submit(self, ["SET", `from${self}`, self], () => {
          answered += 1;
          run.note("answered", answered);
        });
      }
      run.after(500, () => run.note("rounds", roundOf(run, 0) - before));
    }),
  check: (run) => [...expectNote(run, "answered", { least: 5, most: 5 }), ...expectNote(run, "rounds", { most: 3 })],
});

export const IDLE: readonly Scenario[] = [idle, idleFive, lostWakeup, straggler, simultaneous];
