import { expect, it } from "vitest";
import { growthOf, KEPT } from "./growth.ts";

type Curve = (minute: number) => number;

/** The names of the sizes that grow too much. Curves are in MiB. */
function tooLarge(curves: { heap?: Curve; disk?: Curve; kept?: Curve }, minutes = 20): readonly string[] {
  const points = (curve: Curve = () => 50) =>
    Array.from({ length: 4 * minutes }, (_, at) => ({ minute: at / 4, value: curve(at / 4) * 2 ** 20 }));
  const sizes = new Map([
    ["heap of r1", points(curves.heap)],
    ["disk of r1", points(curves.disk)],
    [KEPT, points(curves.kept)],
  ]);
  return growthOf(sizes, minutes).flatMap(({ isTooLarge, text }) => (isTooLarge ? text.split(":")[0]! : []));
}

it("growth in the first minutes and short peaks pass", () => {
  const heap: Curve = (minute) => 20 * Math.min(minute, 8) + (minute % 2 < 1 ? 10 * minute : 0);
  expect(tooLarge({ heap, disk: heap })).toEqual([]);
});

it("a heap or a disk that keeps growing fails", () => {
  expect(tooLarge({ heap: (minute) => 3 * minute })).toEqual(["heap of r1"]);
  expect(tooLarge({ disk: (minute) => 5 * minute })).toEqual(["disk of r1"]);
});

it("a longer run finds a slower leak", () => {
  const heap: Curve = (minute) => minute / 2;
  expect([tooLarge({ heap }), tooLarge({ heap }, 60)]).toEqual([[], ["heap of r1"]]);
});

it("growth passes only as far as the kept data explain it", () => {
  const kept: Curve = (minute) => 2 * minute;
  expect(tooLarge({ heap: (minute) => 6 * minute, disk: (minute) => 20 * minute, kept })).toEqual(["disk of r1"]);
});

it("a window without a sample is an error", () => {
  expect(() => growthOf(new Map(), 20)).toThrow("has no sample");
});
