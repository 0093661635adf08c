import { chooseWindow, delaysBetween, REGIONS, type RegionName, thresholds } from "@quorate/core";
import { scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { statusReport } from "../../test/status-report.ts";
import { explainReport } from "./explain.ts";
import type { ExplainInput } from "./explain-input.ts";
import { TypicalTrips } from "./typical-trips.ts";

const FIVE: readonly RegionName[] = ["virginia", "washington", "dublin", "tokyo", "saopaulo"];

/** Returns what the member `self` knows. Each of its round trips is multiplied by `noise`. */
function inputAt(regions: readonly RegionName[], self: number, window: number, noise = 1): ExplainInput {
  const plain = statusReport({ count: regions.length, members: regions.map((_, at) => ({ self: at === self })) });
  const trips = regions.map((_, to) => [to, 2 * noise * delaysBetween(regions)(self, to)] as const);
  return { status: { ...plain, cluster: { ...plain.cluster, window } }, typicalTripsMs: new Map(trips) };
}

const adviceOf = (input: ExplainInput) => explainReport(input).diagnostics.find(({ kind }) => kind === "other-window");

it("explain advises to open, to resize and to close a window, with the command, and the cluster stays healthy", () => {
  expect(adviceOf(inputAt(FIVE, 3, 1))?.todo).toMatch(/quorate call MEMBER\.WINDOW 16$/);
  expect(adviceOf(inputAt(FIVE, 3, 4))).toMatchObject({ amount: 16, what: expect.stringContaining("too small") });
  expect(adviceOf(inputAt(FIVE.slice(0, 3), 0, 32))).toMatchObject({ what: expect.stringContaining("too large") });
  expect(adviceOf(inputAt(["virginia", "virginia", "dublin"], 0, 16))?.todo).toMatch(/MEMBER\.WINDOW 1$/);
  expect(explainReport(inputAt(FIVE, 3, 1)).healthy).toBe(true);
});

it("explain advises no window in Byzantine mode, with selected members, or without the round trip to a member", () => {
  const input = inputAt(FIVE, 3, 1);
  const { status } = input;
  const cluster = { ...status.cluster, fault: { crash: 0, byzantine: 1 } };
  expect(adviceOf({ ...input, status: { ...status, cluster } })).toBeUndefined();
  expect(adviceOf({ ...input, areMembersSelected: true })).toBeUndefined();
  expect(adviceOf({ ...input, typicalTripsMs: new Map([...input.typicalTripsMs!].slice(1)) })).toBeUndefined();
});

it("a member that is far from all others advises neither to close their window nor to open one", () => {
  expect(adviceOf(inputAt(["london", "sydney", "london", "saopaulo", "frankfurt"], 1, 1))).toBeUndefined();
  expect(adviceOf(inputAt(["saopaulo", "johannesburg", "singapore", "johannesburg"], 0, 19))).toBeUndefined();
});

const anyRegions = fc.array(fc.constantFrom(...REGIONS), { minLength: 3, maxLength: 5 });
const runs = { numRuns: scaled({ small: 5, all: 40, long: 2000 }) };

it("explain never advises a window that the cluster has left on its advice, although the round trips vary", async () => {
  const anyAsked = fc.array(fc.tuple(fc.nat(), fc.double({ min: 0.97, max: 1.03, noNaN: true })), { minLength: 10 });
  await fc.assert(
    fc.property(anyRegions, fc.constantFrom(1, 2, 16, 32), anyAsked, (regions, first, asked) => {
      const windows: number[] = [first];
      for (const [member, noise] of asked) {
        const advised = adviceOf(inputAt(regions, member % regions.length, windows.at(-1)!, noise))?.amount;
        if (advised === undefined) continue;
        expect(windows).not.toContain(advised);
        windows.push(advised);
      }
    }),
    runs,
  );
});

it("no member advises to open a window that is clearly slower, or to close one that init would open", async () => {
  await fc.assert(
    fc.property(anyRegions, (regions) => {
      const stakes = regions.map(() => 1);
      const fault = { crash: (regions.length - 1) >> 1, byzantine: 0 };
      const committee = { stakes, fault, thresholds: thresholds(stakes, fault) };
      const [opened, kept] = [1, 16].map((window) => chooseWindow({ ...committee, window }, delaysBetween(regions)));
      for (const self of regions.keys()) {
        if (kept === 1) expect(adviceOf(inputAt(regions, self, 1))).toBeUndefined();
        if (opened !== 1) expect(adviceOf(inputAt(regions, self, opened!))).toBeUndefined();
      }
    }),
    runs,
  );
});

it("the typical round trip needs half a minute, ignores a pause, and is forgotten with the link", () => {
  const trips = new TypicalTrips();
  const sample = (seconds: number, rttMs: number | null, up = true) => {
    for (let second = 0; second < seconds; second++) trips.sample([{ number: 7, rttMs, up }]);
    return trips.medians().get(7);
  };
  const seen = [sample(29, 2), sample(31, 2), sample(20, 900), sample(5, null), sample(20, 80), sample(1, 80, false)];
  expect(seen).toEqual([undefined, 2, 2, 2, 80, undefined]);
});
