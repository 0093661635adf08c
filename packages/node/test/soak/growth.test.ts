import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { growthOf, KEPT, LOG_MIB_MAX } from "./growth.ts";

type Curve = (minute: number) => number;

/**
 * Runs the soak's check for leaks on synthetic measurements. Each curve gives the size in MiB of one resource, such as the heap,
 * at a given minute. Returns the names of the resources that the check finds to grow too much.
 */
function tooLarge(curves: { heap?: Curve; state?: Curve; log?: Curve; kept?: Curve }, minutes = 20): readonly string[] {
  const points = (curve: Curve = () => 50) =>
    Array.from({ length: 4 * minutes }, (_, at) => ({ minute: at / 4, value: curve(at / 4) * 2 ** 20 }));
  const sizes = new Map([
    ["heap of r1", points(curves.heap)],
    ["state of r1", points(curves.state)],
    ["log of r1", points(curves.log)],
    [KEPT, points(curves.kept)],
  ]);
  return growthOf(sizes, minutes, "crash").flatMap(({ isTooLarge, text }) => (isTooLarge ? text.split(":")[0]! : []));
}

it("growth in the first minutes and short peaks pass", () => {
  const heap: Curve = (minute) => 20 * Math.min(minute, 8) + (minute % 2 < 1 ? 10 * minute : 0);
  expect(tooLarge({ heap, state: heap, log: heap })).toEqual([]);
});

it("a heap or a state that keeps growing fails", () => {
  expect(tooLarge({ heap: (minute) => 3 * minute })).toEqual(["heap of r1"]);
  expect(tooLarge({ state: (minute) => 128 + 5 * minute })).toEqual(["state of r1"]);
});

it("a longer run finds a slower leak", () => {
  const heap: Curve = (minute) => minute / 2;
  expect([tooLarge({ heap }), tooLarge({ heap }, 60)]).toEqual([[], ["heap of r1"]]);
});

it("growth passes only as far as the kept data explain it", () => {
  const [kept, heap, state] = [0.5, 3, 20].map(
    (rate): Curve =>
      (minute) =>
        rate * minute,
  ) as [Curve, Curve, Curve];
  expect(tooLarge({ heap, state, kept })).toEqual(["state of r1"]);
});

it("a state file that a peak of the data has enlarged passes", () => {
  const kept: Curve = (minute) => (minute === 14 ? 82 : 1);
  expect(tooLarge({ kept, state: (minute) => (minute < 14 ? 50 : 170) })).toEqual([]);
});

it("kept data that the clients do not explain fail", () => {
  expect(tooLarge({ kept: (minute) => minute })).toEqual([KEPT]);
});

it("a log that stays above its limit fails, even if it falls before the end", () => {
  expect(tooLarge({ log: (minute) => (minute < 15 ? 30 * minute : 50) })).toEqual(["log of r1"]);
});

it("the limits of the log are those of the docs", () => {
  const page = readFileSync(new URL("../../../../docs/reference/replica.md", import.meta.url), "utf8");
  expect(page).toContain(`| one member | ${LOG_MIB_MAX.crash} MiB | ${LOG_MIB_MAX.byzantine} MiB |`);
});

it("a window without a sample is an error", () => {
  expect(() => growthOf(new Map(), 20, "crash")).toThrow("has no sample");
});
