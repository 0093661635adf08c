import { expect, it } from "vitest";
import { ClusterClock } from "../src/cluster-clock.ts";
import { committeeOf } from "./committee.ts";

it("the time is unknown until the clocks of a quorum are measured", () => {
  const clock = new ClusterClock(committeeOf(5, 2), 0);
  expect(clock.time(10, 1010)).toBeUndefined();
  clock.measured(1, 1000, 0, undefined);
  expect(clock.time(10, 1010)).toBeUndefined();
  clock.measured(2, 1000, 0, undefined);
  expect(clock.time(10, 1010)).toBe(1010);
});

it("the time is that of the majority, whichever clock is wrong", () => {
  for (const [own, first, second] of [
    [90_000, 1000, 1001],
    [1000, 90_000, 1001],
    [1000, 1001, -90_000],
  ] as const) {
    const clock = new ClusterClock(committeeOf(3, 1), 0);
    clock.measured(1, first, 0, undefined);
    clock.measured(2, second, 0, undefined);
    expect(clock.time(5, own + 5)).toBeGreaterThanOrEqual(1005);
    expect(clock.time(5, own + 5)).toBeLessThanOrEqual(1006);
  }
});

it("a slow message changes the time only if a clock was changed", () => {
  const clock = new ClusterClock(committeeOf(3, 1), 0);
  const heard = (now: number, wall: number, ms: number, isUsual: boolean) => {
    for (const member of [1, 2]) clock.measured(member, wall, now, { ms, isUsual });
  };
  heard(0, 999, 2, true);
  expect(clock.time(0, 1000)).toBe(1000);
  heard(100, 1060, 80, false);
  expect(clock.time(100, 1100)).toBe(1100);
  heard(200, 5160, 80, false);
  expect(clock.time(200, 1200)).toBe(5200);
});

it("a round trip that was slow in one direction does not move the time of right clocks", () => {
  const clock = new ClusterClock(committeeOf(3, 1), 0);
  for (const member of [1, 2]) clock.measured(member, 4999, 0, { ms: 2000, isUsual: true }, 5000);
  expect(clock.time(0, 5000)).toBe(5000);
});
