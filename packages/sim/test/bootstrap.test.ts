import { Bootstrap } from "@quorate/engine";
import { atScale, scaled } from "@quorate/test-kit";
import { afterEach, expect, it, vi } from "vitest";
import { runBootstrap } from "../src/run/run-bootstrap.ts";

const seeds = (length: number) => Array.from({ length }, (_, seed) => seed);
const detects = (verdict: string) => seeds(2_000).some((seed) => runBootstrap(seed).verdict === verdict);

afterEach(() => vi.restoreAllMocks());

it("replicas form one cluster despite crashes, lost volumes and partitions", () => {
  const counts: Record<string, number> = {};
  for (const seed of seeds(scaled({ small: 100, all: 2_000, long: 200_000 }))) {
    const outcome = runBootstrap(seed);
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

it("the simulator catches initial members that need only a majority", () => {
  vi.spyOn(Bootstrap.prototype, "areEnough").mockImplementation(function (this: Bootstrap, reports) {
    return 2 * reports.length > this.report.initialMembers.length;
  });
  expect(detects("safety")).toBe(true);
});

it.runIf(atScale("all"))("the simulator catches initial members that run before all have the genesis", () => {
  const { areEnough } = Bootstrap.prototype;
  vi.spyOn(Bootstrap.prototype, "areEnough").mockImplementation(function (this: Bootstrap, reports) {
    return this.report.phase === "proposed" || areEnough.call(this, reports);
  });
  expect(detects("safety")).toBe(true);
});

it.runIf(atScale("all"))("the simulator catches a first initial member that ignores the backup of the others", () => {
  vi.spyOn(Bootstrap.prototype, "agreeOnBackup").mockReturnValue(true);
  expect(detects("safety")).toBe(true);
});

it.runIf(atScale("all"))("the simulator catches initial members that take the proposal of a lost volume", () => {
  vi.spyOn(Bootstrap.prototype, "isCurrent").mockReturnValue(true);
  expect(detects("liveness")).toBe(true);
});
