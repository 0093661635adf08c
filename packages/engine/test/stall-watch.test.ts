import { describe, expect, it } from "vitest";
import type { RuntimeStatus } from "../src/runtime-interface.ts";
import { STALL_CHECK_MS, STALL_MS, StallWatch } from "../src/stall-watch.ts";

function startWatch() {
  const machine = { index: 7, isApplying: false };
  const replica = { now: 0, waitingBytes: 0, ticks: 0 };
  const supervisor = {
    role: "member" as const,
    logTime: 0,
    advanceTime: () => void (replica.ticks += 1),
    status: () => ({ waitingBytes: replica.waitingBytes }) as RuntimeStatus,
  };
  const watch = new StallWatch({ supervisor, machine, now: () => replica.now });
  const pass = (ms: number, stepMs = STALL_CHECK_MS): void => {
    for (const end = replica.now + ms; replica.now < end; watch.run()) replica.now += stepMs;
  };
  return { machine, pass, replica, watch };
}

describe("the stall watch", () => {
  it("reports a stall from a single command that has failed, until the moment of the next commit", () => {
    const { machine, pass, replica, watch } = startWatch();
    watch.expectCommit();
    pass(STALL_MS);
    expect(watch.isStalled).toBe(false);
    pass(STALL_CHECK_MS);
    expect([watch.isStalled, replica.ticks > 0]).toEqual([true, true]);
    machine.index += 1;
    expect(watch.waitedMs).toBe(0);
    replica.ticks = 0;
    pass(2 * STALL_MS);
    expect([watch.waitedMs, replica.ticks]).toEqual([0, 0]);
  });

  it.each([
    ["a command blocks the event loop", 10 * STALL_MS, false],
    ["a commit takes many iterations", STALL_CHECK_MS, true],
  ])("reports no stall while %s", (_, stepMs, isApplying) => {
    const { machine, pass, replica, watch } = startWatch();
    replica.waitingBytes = 1;
    pass(STALL_CHECK_MS);
    machine.isApplying = isApplying;
    pass(10 * STALL_MS, stepMs);
    expect(watch.isStalled).toBe(false);
    machine.isApplying = false;
    pass(STALL_MS);
    expect(watch.isStalled).toBe(true);
  });
});
