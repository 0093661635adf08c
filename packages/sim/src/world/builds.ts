// The versions of Quorate that a simulated replica can run.
import { type Build, LEVEL_MAX } from "@quorate/core";

export const FIRST_BUILD: Build = { level: LEVEL_MAX, counts: "1".repeat(16) };
/** A patch release, which only counts differently. */
export const PATCH_BUILD: Build = { level: LEVEL_MAX, counts: "2".repeat(16) };
export const NEXT_BUILD: Build = { level: LEVEL_MAX + 1, counts: "3".repeat(16) };
