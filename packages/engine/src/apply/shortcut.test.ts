import { describe, expect, it } from "vitest";
import { Shortcut, type ShortcutInputs } from "./shortcut.ts";

/** A state whose copy is expected to take 5.75 s. */
const STATE_BYTES = 100_000_000;
const RETURNING = { stateBytes: STATE_BYTES, isUrgent: false, hasClients: false, hasSource: true };

/** Returns a shortcut for which a backlog takes a millisecond for each unit of weight. */
function measured(): Shortcut {
  const shortcut = new Shortcut();
  work(shortcut, 2000);
  return shortcut;
}

function work(shortcut: Shortcut, ms: number): void {
  for (let slice = 0; slice < ms / 20; slice++) shortcut.applied(20, 20);
}

function wants(shortcut: Shortcut, now: number, weight: number, inputs: Partial<ShortcutInputs> = {}): boolean {
  shortcut.decide(now, { ...RETURNING, weight, ...inputs });
  return shortcut.isWanted;
}

function copy(shortcut: Shortcut, now: number, doneBytes: number): void {
  shortcut.copied(now, { bytes: STATE_BYTES, doneBytes });
}

describe("a shortcut", () => {
  it.each([
    { weight: 5700, inputs: {}, isWanted: false },
    { weight: 5800, inputs: {}, isWanted: true },
    { weight: 900, inputs: { stateBytes: 0 }, isWanted: true },
    { weight: 15_700, inputs: { hasClients: true }, isWanted: false },
    { weight: 15_800, inputs: { hasClients: true }, isWanted: true },
    { weight: 5800, inputs: { hasClients: true, isUrgent: true }, isWanted: true },
    { weight: 1e9, inputs: { hasSource: false }, isWanted: false },
  ])("is wanted for a backlog of $weight ms with $inputs: $isWanted", ({ inputs, isWanted, weight }) => {
    expect(wants(measured(), 0, weight, inputs)).toBe(isWanted);
  });

  it("is not wanted before the applier has been measured", () => {
    expect(wants(new Shortcut(), 0, 1e9)).toBe(false);
  });

  it.each([
    { stall: "a slice", weight: 20, ms: 3000, times: 1 },
    { stall: "a flush", weight: 0, ms: 30, times: 100 },
  ])("is not wanted with clients because $stall has stalled once", ({ ms, times, weight }) => {
    const shortcut = new Shortcut();
    for (let time = 0; time < times; time++) {
      shortcut.applied(weight, ms);
      expect(wants(shortcut, 0, 3000, { hasClients: true })).toBe(false);
    }
    for (let rest = 3000; rest > 0; rest -= 20) {
      work(shortcut, 20);
      expect(wants(shortcut, 0, rest, { hasClients: true })).toBe(false);
    }
  });

  it("is wanted with clients within half a minute if each commit takes three seconds in many slices", () => {
    const shortcut = new Shortcut();
    const decisions = Array.from({ length: 10 }, () => {
      for (let slice = 1; slice < 150; slice++) shortcut.applied(0, 20);
      shortcut.applied(3000, 20);
      return wants(shortcut, 0, 60_000, { hasClients: true });
    });
    expect([decisions[0], decisions.at(-1)]).toEqual([false, true]);
  });

  it("names the speed that the applier had before the copy, for as long as that copy lasts", () => {
    const shortcut = measured();
    wants(shortcut, 0, 10_000);
    expect(shortcut.weightPerMs).toBe(0);
    copy(shortcut, 0, 0);
    shortcut.applied(0, 1000);
    expect(shortcut.weightPerMs).toBeCloseTo(1);
    shortcut.ended(2000, false);
    expect(shortcut.weightPerMs).toBe(0);
  });

  it("stays wanted during the search, until the backlog takes half as long as the copy", () => {
    const shortcut = measured();
    expect([5800, 2900, 2800, 2900].map((weight) => wants(shortcut, 0, weight))).toEqual([true, true, false, false]);
  });

  it("stays wanted during a copy that is late, but still quicker than the backlog", () => {
    const shortcut = measured();
    wants(shortcut, 0, 10_000);
    copy(shortcut, 0, 0);
    copy(shortcut, 8000, STATE_BYTES / 2);
    shortcut.decide(8000, undefined);
    expect(shortcut.isWanted).toBe(true);
  });

  it("ends if the rest of the copy takes longer than the backlog, and then needs a longer backlog and a pause", () => {
    const shortcut = measured();
    wants(shortcut, 0, 10_000);
    copy(shortcut, 0, 0);
    copy(shortcut, 8000, STATE_BYTES / 3);
    expect(shortcut.isWanted).toBe(false);
    expect(wants(shortcut, 23_999, 1e9, { isUrgent: true })).toBe(false);
    expect([23_000, 25_000].map((weight) => wants(shortcut, 24_000, weight))).toEqual([false, true]);
  });

  it("follows a successful one at once only if the backlog is near its limit", () => {
    const shortcut = measured();
    wants(shortcut, 0, 10_000);
    copy(shortcut, 0, 0);
    shortcut.ended(2000, true);
    expect([wants(shortcut, 2000, 2100), wants(shortcut, 2000, 2100, { isUrgent: true })]).toEqual([false, true]);
    shortcut.decide(6000, undefined);
    expect([1900, 2100].map((weight) => wants(shortcut, 6000, weight))).toEqual([false, true]);
  });
});
