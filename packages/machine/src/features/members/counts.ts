import type { Counts } from "@quorate/core";

/** The counts of this build. `scripts/build/counted.ts` replaces the zeros, so they stand for code without counters. */
export const COUNTS: Counts = "0000000000000000";
