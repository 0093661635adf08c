// With a small commit budget, the machine postpones commands all the time, so these runs depend on `Resubmissions`.
import { Resubmissions } from "@quorate/machine";
import { scaled } from "@quorate/test-kit";
import { expect, it, onTestFinished, vi } from "vitest";
import type { ExerciseFactory } from "../src/machine/exercise.ts";
import { lists, once, registers } from "../src/machine/exercises/data.ts";
import { ordered } from "../src/machine/exercises/ordered.ts";
import { machineWorkload } from "../src/machine/machine-workload.ts";
import { createRng } from "../src/rng.ts";
import { runScenario } from "../src/run/run-scenario.ts";
import { randomFaults } from "../src/scenario/random-faults.ts";
import { defineScenario, type Scenario } from "../src/scenario/scenario.ts";
import { DEFAULT_WORKLOAD } from "../src/workload/workload.ts";
import { detect, replace } from "./canary.ts";

/** Scripts that exceed the commit budget. The second one in a commit is postponed, and with it the later commands of its member. */
const scripts: ExerciseFactory = () => ({
  *run(client) {
    yield* client.command(["EVAL", "for i = 1, 20000 do end return redis.call('INCR', KEYS[1])", 1, "scripts"]);
  },
});

const scenario = (seed: number): Scenario =>
  defineScenario({
    name: "postponements",
    about: "commands are postponed during faults, and leave in riders",
    delays: { kind: "even", from: 1, to: 6 },
    noticeMs: [30, 80],
    riderShare: 0.5,
    workload: { ...DEFAULT_WORKLOAD, clients: 9, keys: 1, thinkMs: 3, timeoutMs: 100, roam: 0.5 },
    faults: randomFaults({ members: 3, count: 5, withinMs: 900, lastsMs: 300 }, createRng(seed).fork("faults")),
    chaosMs: [1_200, 1_200],
    uses: machineWorkload({
      exercises: [lists, once, ordered, registers, scripts, scripts].map((of) => ({ of, weight: 1 })),
      config: { stepsPerCommit: 2000 },
    }),
  });

it.each([...Array(scaled({ small: 1, all: 5, long: 200 })).keys()])("seed %i holds with postponed commands", (seed) => {
  const postponed = vi.spyOn(Resubmissions.prototype, "postponed");
  onTestFinished(() => postponed.mockRestore());
  expect(runScenario(scenario(seed), { seed })).toMatchObject({ verdict: "held", reasons: [] });
  expect(postponed).toHaveBeenCalled();
});

it("the simulator notices a postponed command that waits behind later ones", () => {
  const sabotage = (): void =>
    replace(Resubmissions.prototype, "postponed", function (this: Resubmissions, submission, answer) {
      this.awaitSent();
      this.submit(submission, answer);
    });
  const report = /after a later one of its connection/;
  expect(
    detect({ name: "late-resubmission", about: "a postponed command loses its place", scenario, sabotage, report }, 5),
  ).toBeDefined();
});
