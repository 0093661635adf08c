// Tests that the checks of the soak detect the faults that they must detect.
import { HistoryRecorder, type Invocation, type Value } from "@quorate/sim";
import { SEED, temporaryDirectory, WITH_LARGE_PROGRAMS } from "@quorate/test-kit";
import { beforeAll, describe, expect, it } from "vitest";
import { buildPorcupine } from "./porcupine.ts";

type Step = readonly [f: Invocation["f"], value: Value, type?: "fail" | "info" | "mismatch"];

describe.runIf(WITH_LARGE_PROGRAMS)("the soak", () => {
  let check: ReturnType<typeof buildPorcupine>;
  beforeAll(() => {
    check = buildPorcupine();
  });

  /**
   * Runs the linearizability checker on a history of operations that do not overlap: each operation in `steps` ends before the
   * next one begins. Returns the problems that the checker finds.
   */
  function problemsOf(steps: readonly Step[]): readonly string[] {
    const recorder = new HistoryRecorder();
    const mismatches = new Set<number>();
    for (const [process, [f, value, type = "ok" as const]] of steps.entries()) {
      recorder.invoke({ process, f, key: "k", value: f === "read" ? null : value, time: 0 });
      recorder.complete({ process, type: type === "mismatch" ? "fail" : type, value, time: 0 });
      if (type === "mismatch") mismatches.add(process);
    }
    return check({ recorder, mismatches });
  }

  it.each<[string, ...Step[]]>([
    ["an unknown write that is applied late", ["write", "a", "info"], ["read", null], ["read", "a"]],
    ["unknown appends of which one is applied", ["append", "a", "info"], ["append", "b", "info"], ["read", ["b"]]],
    ["an unknown comparison that has failed", ["write", "a"], ["cas", ["b", "c"], "info"], ["read", "a"]],
    ["a comparison that fails with another value", ["write", "a"], ["cas", ["b", "c"], "mismatch"]],
    ["a rejected comparison with the same value", ["write", "a"], ["cas", ["a", "c"], "fail"]],
    ["a read without an answer", ["write", "a"], ["read", null, "info"]],
  ])("accepts %s", (_, ...steps) => {
    expect(problemsOf(steps)).toEqual([]);
  });

  it.each<[string, ...Step[]]>([
    ["a lost append", ["append", "a"], ["append", "b"], ["read", ["b"]]],
    ["a repeated append", ["append", "a", "info"], ["read", ["a", "a"]]],
    ["a rejected write that is applied", ["write", "a", "fail"], ["read", "a"]],
    ["a stale read", ["write", "a"], ["write", "b"], ["read", "a"]],
    ["a comparison that succeeds with another value", ["write", "a"], ["cas", ["b", "c"]]],
    ["a comparison that fails with the same value", ["write", "a"], ["cas", ["a", "c"], "mismatch"]],
  ])("refuses %s", (_, ...steps) => {
    expect(problemsOf(steps)).toEqual([expect.stringContaining("the history of k is not linearizable")]);
  });

  it("decides a history with 30 concurrent appends", () => {
    const recorder = new HistoryRecorder();
    const elements = Array.from({ length: 30 }, (_, at) => `v${at}`);
    for (const value of elements) recorder.invoke({ process: value, f: "append", key: "k", value, time: 0 });
    for (const process of elements) recorder.complete({ process, type: "ok", time: 0 });
    recorder.invoke({ process: 0, f: "read", key: "k", value: null, time: 0 });
    recorder.complete({ process: 0, type: "ok", value: elements.toReversed(), time: 0 });
    expect(check({ recorder, mismatches: new Set() })).toEqual([]);
  });

  it("fails if one acknowledged write is lost", { timeout: 900_000 }, async () => {
    // Loaded here, because its clients take seconds to load, even if the test is skipped.
    const { runSoak } = await import("./run-soak.ts");
    const folder = temporaryDirectory("results");
    const problems = await runSoak({ mode: "crash", minutes: 1, seed: SEED, hasCanary: true, folder, print() {} });
    expect(problems).toEqual([expect.stringMatching(/^Porcupine: the history of list:\d+ is not linearizable/)]);
  });
});
