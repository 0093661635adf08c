import { afterEach, expect, it, vi } from "vitest";
import { ReadShares } from "./read-shares.ts";

afterEach(() => void vi.useRealTimers());

it("users that read without a pause share half of the time equally, however many connections they have (L6)", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });
  const shares = new ReadShares();
  const usedMs = { eve: 0, ann: 0 };
  async function read(user: keyof typeof usedMs, ms: number): Promise<void> {
    for (;;) {
      await shares.begin(user);
      usedMs[user] += ms;
      shares.end(user, ms);
    }
  }
  for (let connection = 0; connection < 200; connection++) void read("eve", 500);
  void read("ann", 50);
  await vi.advanceTimersByTimeAsync(1_000_000);
  expect([usedMs.eve, usedMs.ann].map((ms) => Math.round(ms / 50_000) / 20)).toEqual([0.25, 0.25]);
});
