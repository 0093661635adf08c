import { scaled } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { BEHAVIOURS } from "../adversary/adversary.ts";
import { printHistory } from "../history/event.ts";
import { STRIKES } from "../scenario/random-faults.ts";
import { randomScenario } from "../scenario/random-scenario.ts";
import { committeeOf, defineScenario } from "../scenario/scenario.ts";
import { runScenario } from "./run-scenario.ts";

const SHORT = { chaosMs: [300, 300] } as const;

describe("runScenario", () => {
  it("repeats a run exactly, with and without a reader of the trace", () => {
    // Seed 0 has the smallest cluster.
    const scenario = randomScenario(scaled({ small: 0, all: 3 }), { rounds: 20 });
    const traced = () => {
      const lines: string[] = [];
      const outcome = runScenario(scenario, { seed: 3, sink: (line) => lines.push(line) });
      return { ...outcome, history: printHistory(outcome.history), text: lines.join("\n") };
    };
    const { text, ...first } = traced();
    expect(traced()).toEqual({ ...first, text });
    const untraced = runScenario(scenario, { seed: 3 });
    expect({ ...untraced, history: printHistory(untraced.history) }).toEqual(first);
  });

  it("gives each seed another trace", () => {
    const scenario = defineScenario({ ...SHORT, name: "seeds", about: "no faults" });
    const hashes = [1, 2, 3].map((seed) => runScenario(scenario, { seed }).traceHash);
    expect(new Set(hashes).size).toBe(3);
  });

  it("reports missing progress, and no safety violation, without a quorum", () => {
    const scenario = defineScenario({
      ...SHORT,
      name: "no-quorum",
      about: "two of three members never return",
      boundMs: 1_000,
      script: (run) => {
        // The end of all faults restarts the members, and they crash again.
        const crash = (): void => {
          for (const member of [0, 1]) run.world.replicas[member]!.crash();
          run.after(10, crash);
        };
        run.after(100, crash);
      },
    });
    const { verdict, reasons } = runScenario(scenario, { seed: 1 });
    expect(verdict).toBe("no-progress");
    expect(reasons.join()).toContain("not quiet");
  });

  it("reports rounds and operations that were not reached in time", () => {
    const parts = { ...SHORT, name: "short", about: "too many rounds" };
    const { short, verdict } = runScenario(defineScenario({ ...parts, rounds: 1_000_000 }), { seed: 1 });
    expect({ short, verdict }).toEqual({
      short: [expect.stringMatching(/^\d+ of at least 1000000 rounds within \d\.\d virtual seconds$/)],
      verdict: "held",
    });
    expect(runScenario(defineScenario({ ...parts, rounds: 5, operations: 5 }), { seed: 1 }).short).toEqual([]);
  });

  it("reports the violations of the scenario's own check", () => {
    const check = () => [{ kind: "safety" as const, text: "because" }];
    const scenario = defineScenario({ ...SHORT, name: "strict", about: "always violated", check });
    expect(runScenario(scenario, { seed: 1 })).toMatchObject({ verdict: "safety", reasons: ["because"] });
  });
});

describe("randomScenario", () => {
  it("depends only on the seed, and sorts its faults by time", () => {
    for (let seed = 0; seed < 50; seed++) {
      const scenario = randomScenario(seed);
      expect(JSON.stringify(randomScenario(seed))).toBe(JSON.stringify(scenario));
      const times = scenario.faults.map(({ at }) => at);
      expect(times).toEqual(times.toSorted((left, right) => left - right));
    }
  });

  it.each([
    [{}, { crash: 1 }],
    [{}, { crash: 3 }],
    [{ replicas: 4 }, { crash: 1 }],
    [{}, { byzantine: 1 }],
    [{}, { byzantine: 2, crash: 1 }],
  ])("keeps the size %o and the bounds %o", (options, bounds) => {
    for (let seed = 0; seed < scaled({ small: 50, all: 300 }); seed++) {
      const scenario = randomScenario(seed, { ...options, ...bounds });
      expect(scenario.fault).toMatchObject(bounds);
      expect(committeeOf(scenario).thresholds).toMatchObject(scenario.fault);
    }
  });

  it("draws effective partitions, and a lost disk wherever only a disk may be lost", () => {
    for (let seed = 0; seed < scaled({ small: 300, all: 3_000 }); seed++) {
      const { adversaries, fault: bounds, faults, stakes } = randomScenario(seed);
      for (const { fault } of faults) {
        if (fault.verb === "partition") expect(fault.groups.length, `seed ${seed}`).toBeGreaterThan(1);
      }
      if (bounds.crash > 0 || adversaries.members.length > 0 || Math.min(...stakes) > bounds.byzantine) continue;
      const losses = faults.filter(({ fault: { verb } }) => verb === "wipe");
      expect(losses.length, `seed ${seed}`).toBeGreaterThan(0);
    }
  });

  it("refuses impossible bounds for every seed", () => {
    for (let seed = 0; seed < 20; seed++)
      expect(() => randomScenario(seed, { replicas: 3, crash: 2 })).toThrow("members");
  });

  it("covers every fault in every size and type of cluster, and every Byzantine behaviour", () => {
    const covered = new Set<string>();
    for (let seed = 0; seed < 3_000; seed++) {
      const { stakes, fault, faults, adversaries } = randomScenario(seed);
      const model = fault.byzantine === 0 ? "crash" : fault.crash === 0 ? "byzantine" : "hybrid";
      const weight = new Set(stakes).size > 1 ? "weighted" : "equal";
      const kinds = [
        ...faults.map(({ fault: { verb } }) => verb),
        ...(adversaries.members.length > 0 ? adversaries.behaviours : []),
      ];
      for (const kind of kinds) covered.add(`${model} ${weight} ${kind}`).add(`${stakes.length} members ${kind}`);
    }
    const expected = [3, 4, 5, 6, 7, 10, 20].flatMap((members) => STRIKES.map((verb) => `${members} members ${verb}`));
    for (const weight of ["equal", "weighted"]) {
      expected.push(...STRIKES.map((verb) => `crash ${weight} ${verb}`));
      for (const model of ["hybrid", "byzantine"])
        expected.push(...[...STRIKES, ...BEHAVIOURS].map((kind) => `${model} ${weight} ${kind}`));
    }
    expect(expected.filter((cell) => !covered.has(cell))).toEqual([]);
  });
});
