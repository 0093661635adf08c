import { Founding } from "@quorate/engine";
import { atScale, scaled } from "@quorate/test-kit";
import { afterEach, expect, it, vi } from "vitest";
import { runFounding } from "../src/run/run-founding.ts";

const seeds = (length: number) => Array.from({ length }, (_, seed) => seed);
const detects = (verdict: string) => seeds(2_000).some((seed) => runFounding(seed).verdict === verdict);

afterEach(() => vi.restoreAllMocks());

it("replicas form one cluster despite crashes, lost volumes and partitions", () => {
  const counts: Record<string, number> = {};
  for (const seed of seeds(scaled({ small: 100, all: 2_000, long: 200_000 }))) {
    const outcome = runFounding(seed);
    expect(outcome.reasons, `seed ${seed}`).toEqual([]);
    for (const [name, count] of Object.entries(outcome.counts)) counts[name] = (counts[name] ?? 0) + count;
  }
  expect(Object.keys(counts)).toEqual(
    expect.arrayContaining([
      "crashes",
      "lost volumes",
      "partitions",
      "replacements",
      "added members",
      "restores",
      "complete",
    ]),
  );
});

it("the simulator catches founders that need only a majority", () => {
  vi.spyOn(Founding.prototype, "areEnough").mockImplementation(function (this: Founding, reports) {
    return 2 * reports.length > this.report.founders.length;
  });
  expect(detects("safety")).toBe(true);
});

it.runIf(atScale("all"))("the simulator catches founders that run before all have the genesis", () => {
  const { areEnough } = Founding.prototype;
  vi.spyOn(Founding.prototype, "areEnough").mockImplementation(function (this: Founding, reports) {
    return this.report.phase === "proposed" || areEnough.call(this, reports);
  });
  expect(detects("safety")).toBe(true);
});

it.runIf(atScale("all"))("the simulator catches a first founder that ignores the backup of the others", () => {
  vi.spyOn(Founding.prototype, "agreeOnBackup").mockReturnValue(true);
  expect(detects("safety")).toBe(true);
});

it.runIf(atScale("all"))("the simulator catches founders that take the proposal of a lost volume", () => {
  vi.spyOn(Founding.prototype, "isCurrent").mockReturnValue(true);
  expect(detects("liveness")).toBe(true);
});
