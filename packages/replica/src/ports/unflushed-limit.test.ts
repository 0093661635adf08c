import { expect, it } from "vitest";
import { UnflushedLimit } from "./unflushed-limit.ts";

const MIB = 1024 * 1024;

/** Applies commits of 1 MiB as fast as the limit allows, while the disk writes 8 MiB in each transaction. */
function fill(transactionMs: number) {
  const limit = new UnflushedLimit();
  let bytes = 0;
  let mostBytes = 0;
  let appliedAt = 0;
  let longestWaitMs = 0;
  for (let now = 100; now < 300_000; now += 100) {
    if (now % transactionMs === 0) limit.flushed((bytes -= 8 * MIB));
    for (; !limit.isExceeded(bytes, now); appliedAt = now) bytes += MIB;
    mostBytes = Math.max(mostBytes, bytes);
    longestWaitMs = Math.max(longestWaitMs, now - appliedAt);
  }
  return { longestWaitMs, mostBytes };
}

it.each([1000, 15_000, 30_000])("commits advance during transactions of %i ms", (ms) => {
  expect(fill(ms).longestWaitMs).toBeLessThan(5000);
});

it.each([60_000, Infinity])("the changes exceed 32 MiB by at most one commit when transactions take %d ms", (ms) => {
  expect(fill(ms).mostBytes).toBeLessThanOrEqual(33 * MIB);
});
