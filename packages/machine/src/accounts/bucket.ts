// The token bucket that limits tenants and members. Its whole state is the time, in microseconds, at which it is full again. Work is
// counted after it has run, so a bucket can hold less than nothing.
import type { Millis } from "@quorate/core";

/** A bucket holds the tokens of so much time. */
export const SAVED_MS = 1000;

/** The state of a bucket after `tokens` were taken at `time`. */
export const afterTaking = (fullAt: number, time: Millis, tokens: number, perSecond: number): number =>
  Math.min(Math.max(fullAt, Math.ceil(1000 * time)) + Math.ceil((1e6 * tokens) / perSecond), Number.MAX_SAFE_INTEGER);

/** The time from which the bucket has tokens. */
export const hasTokensAt = (fullAt: number, savedMs: Millis = SAVED_MS): Millis => Math.ceil(fullAt / 1000) - savedMs;
