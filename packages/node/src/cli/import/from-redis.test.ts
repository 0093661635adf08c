import { expect, it } from "vitest";
import { printProgress } from "./from-redis.ts";

/** The states of eleven seconds in which Redis sends and the cluster applies these bytes a second. */
const seconds = (sent: number, applied: number, lagMs: (second: number) => number) =>
  Array.from({ length: 11 }, (_, at) => ({
    phase: "following" as const,
    offset: at * applied,
    received: 2 ** 22 + at * sent,
    lagMs: lagMs(at),
    isConnected: true,
  }));

it("the import says that the cluster cannot keep up only if its lag grows", () => {
  const growing = (at: number): number => 2000 + 500 * at;
  expect(printProgress(seconds(2048, 1024, growing))).toContain("Redis sends 2 KiB/s, and the cluster applies 1 KiB/s");
  expect(printProgress(seconds(1024, 2048, growing))).toMatch(/7.0 s behind$/);
  expect(printProgress(seconds(1024, 1024, () => 10))).toContain("caught up");
});
