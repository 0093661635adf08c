import { type Committee, createCommittee } from "@quorate/core";
import { expect, it } from "vitest";
import { ClusterClock, STAMP_AHEAD_MS_MAX } from "../src/time/cluster-clock.ts";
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

const RIGHT = 1e12;
const YEAR = 365 * 86_400_000;

function weighted(stakes: readonly number[], crash: number, byzantine: number): Committee {
  const members = stakes.map((stake, at) => ({ name: `M${at}`, stake, publicKey: new Uint8Array(0) }));
  return createCommittee({ members, fault: { crash, byzantine } });
}

it.each([
  ["five equal members", committeeOf(5, 2)],
  ["weighted members", weighted([3, 1, 1, 2, 2], 4, 0)],
  ["four members with a Byzantine one", committeeOf(4, 0, 1)],
  ["weighted members with Byzantine stake", weighted([2, 2, 1, 1, 2, 1], 1, 2)],
])("half of the stake of %s cannot make a member stamp or sign a time that is ahead", (_, committee) => {
  const { stakes, thresholds } = committee;
  const sets = Array.from({ length: 2 ** stakes.length }, (_, bits) =>
    [...stakes.keys()].filter((member) => (bits >> member) & 1),
  );
  const stakeOf = (members: readonly number[]) => members.reduce((sum, member) => sum + stakes[member]!, 0);
  let latest = 0;
  for (const wrong of sets.filter((set) => 2 * stakeOf(set) <= thresholds.total))
    for (const heard of sets.filter((set) => !set.includes(0))) {
      const wallOf = (member: number) => RIGHT + (wrong.includes(member) ? YEAR : 0);
      const clock = new ClusterClock(committee, 0);
      for (const member of heard) {
        clock.measured(member, wallOf(member), 0, undefined);
        clock.counted(member, wallOf(member), 0);
      }
      for (const now of [0, 2000]) {
        latest = Math.max(latest, (clock.time(now, wallOf(0) + now) ?? 0) - now);
        if (!wrong.includes(0)) latest = Math.max(latest, clock.reached(now, RIGHT + now) - now);
      }
    }
  expect(latest).toBe(RIGHT);
});

it("after a start, clocks that are behind give no time until the other clocks are known or a second has passed", () => {
  const [patient, informed] = [0, 1].map(() => new ClusterClock(committeeOf(5, 2), 0)) as [ClusterClock, ClusterClock];
  for (const clock of [patient, informed]) {
    clock.measured(1, RIGHT - YEAR, 0, undefined);
    clock.measured(2, RIGHT, 0, undefined);
    expect(clock.time(0, RIGHT)).toBeUndefined();
  }
  informed.measured(3, RIGHT, 0, undefined);
  expect(informed.time(0, RIGHT)).toBe(RIGHT);
  expect(patient.time(1000, RIGHT + 1000)).toBeDefined();
});

it("the wrong clock of a member that has left forms no majority with a clock that goes wrong later", () => {
  const clock = new ClusterClock(committeeOf(3, 1), 0);
  clock.measured(1, RIGHT + YEAR, 0, undefined);
  clock.measured(2, RIGHT, 0, undefined);
  clock.linkDown(1, 0, RIGHT);
  expect(clock.time(0, RIGHT + YEAR)).toBe(RIGHT);
});

it("a round trip of a minute moves the time by a fraction of a second", () => {
  const clock = new ClusterClock(committeeOf(3, 1), 0);
  for (const member of [1, 2]) clock.measured(member, RIGHT + 5, 0, { ms: 60_000, isUsual: false }, RIGHT);
  expect(clock.time(0, RIGHT)).toBeLessThan(RIGHT + 500);
});

it("anchors that are stamped as late as members sign keep log time within a second of the clocks", () => {
  const clock = new ClusterClock(committeeOf(4, 0, 1), 0);
  let logTime = 0;
  for (let now = 0; now <= 60_000; now += 10) {
    for (const member of [1, 2, 3]) {
      clock.measured(member, RIGHT + now, now, undefined);
      clock.counted(member, clock.count(now), now);
    }
    logTime = clock.reached(now, RIGHT + now) + STAMP_AHEAD_MS_MAX;
    clock.committed(logTime, now);
  }
  expect(logTime).toBe(RIGHT + 61_000);
  expect(clock.aheadMs).toBe(0);
});

it("a clock that drifts forms no majority with the clock of a member that has left", () => {
  const clock = new ClusterClock(committeeOf(3, 1), 0);
  for (const member of [1, 2]) clock.measured(member, RIGHT, 0, undefined);
  clock.linkDown(1, 0, RIGHT);
  const drifted = YEAR * 1.0005;
  clock.measured(2, RIGHT + YEAR, drifted, undefined);
  expect(clock.time(drifted, RIGHT + drifted)).toBe(RIGHT + YEAR);
});
