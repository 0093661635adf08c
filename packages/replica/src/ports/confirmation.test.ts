import type { Read } from "@quorate/engine";
import * as fc from "fast-check";
import { expect, it, onTestFinished, vi } from "vitest";
import { Confirmation } from "./confirmation.ts";

function begin(): { readonly confirmation: Confirmation; readonly reads: Read[]; pass(tookMs: number): void } {
  const reads: Read[] = [];
  let now = 0;
  const confirmation = new Confirmation(
    (read) => reads.push(read),
    () => now,
  );
  confirmation.begin();
  const pass = (tookMs: number): void => {
    now += tookMs;
    reads.shift()!.ready();
  };
  return { confirmation, reads, pass };
}

it("a replica does not serve after a barrier that has waited for its catch-up, but after a quick one", () => {
  const { confirmation, pass, reads } = begin();
  expect(confirmation).toMatchObject({ isStateRecent: false, isServing: false });
  for (const tookMs of [30_000, 8_000, 1_000]) {
    pass(tookMs);
    expect(confirmation).toMatchObject({ isStateRecent: true, isServing: false });
  }
  pass(5);
  expect([confirmation.isServing, reads]).toEqual([true, []]);
});

it("a replica does not serve during a dozen barriers above a second, in whichever order they come", async () => {
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 1_000, max: 60_000 }), { maxLength: 12 }), (durations) => {
      const { confirmation, pass } = begin();
      for (const tookMs of durations) {
        pass(tookMs);
        expect(confirmation.isServing).toBe(false);
      }
    }),
  );
});

it.each([
  { slowestMs: 500, barriers: 9 },
  { slowestMs: 60_000, barriers: 59 },
])("a replica serves after $barriers barriers if each takes at most $slowestMs ms", ({ barriers, slowestMs }) => {
  const { confirmation, pass } = begin();
  for (let count = 0; count < barriers && !confirmation.isServing; count++) pass(slowestMs);
  expect(confirmation.isServing).toBe(true);
});

it("a slow cluster that also refuses every second barrier gets ready", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const { confirmation, pass, reads } = begin();
  for (let count = 0; count < 9; count++) {
    reads.shift()!.fail();
    vi.runAllTimers();
    pass(500);
  }
  expect(confirmation.isServing).toBe(true);
});

it("a refused barrier is repeated until the replica stops", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const { confirmation, reads } = begin();
  reads.shift()!.fail();
  vi.runAllTimers();
  reads.shift()!.fail();
  confirmation.stop();
  vi.runAllTimers();
  expect([confirmation.isStateRecent, reads]).toEqual([false, []]);
});
