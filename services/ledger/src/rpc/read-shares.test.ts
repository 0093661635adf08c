import { afterEach, expect, it, vi } from "vitest";
import { ReadShares } from "./read-shares.ts";

afterEach(() => void vi.useRealTimers());

it("users that read without a pause share half of the time equally, however many connections they have", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });
  const shares = new ReadShares();
  const usedMs = { eve: 0, ann: 0 };
  async function read(user: keyof typeof usedMs, ms: number): Promise<void> {
    for (;;) {
      await (shares.beginNow(user) || shares.begin(user, new AbortController().signal));
      usedMs[user] += ms;
      shares.end(user, ms);
    }
  }
  for (let connection = 0; connection < 200; connection++) void read("eve", 500);
  void read("ann", 50);
  await vi.advanceTimersByTimeAsync(1_000_000);
  expect([usedMs.eve, usedMs.ann].map((ms) => Math.round(ms / 50_000) / 20)).toEqual([0.25, 0.25]);
});

it("the reads of clients that have left do not delay a later read of their user", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance"] });
  const shares = new ReadShares();
  const stays = new AbortController().signal;
  await shares.begin("ann", stays);
  shares.end("ann", 2500);
  for (let client = 0; client < 300; client++) {
    const leaves = new AbortController();
    const read = shares.begin("ann", leaves.signal);
    leaves.abort(new Error("left"));
    await expect(read).rejects.toThrow("left");
  }
  const started = vi.fn();
  void shares.begin("ann", stays).then(started);
  await vi.advanceTimersByTimeAsync(1000);
  expect(started).toHaveBeenCalled();
});
