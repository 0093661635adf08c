// The token bucket that limits tenants and members. Its whole state is the time, in microseconds, at which it is full again. Work
// is counted after it has run, so a bucket's balance can be negative.
import type { Millis } from "@quorate/core";

/** The capacity of a token bucket, as the time that an empty bucket takes to fill. */
export const SAVED_MS = 1000;

/**
 * Takes `tokens` from a token bucket at the log time `time`, and returns the new time at which the bucket is full. That time,
 * like the old one in `fullAt`, is in microseconds.
 */
export const afterTaking = (fullAt: number, time: Millis, tokens: number, perSecond: number): number =>
  Math.min(Math.max(fullAt, Math.ceil(1000 * time)) + Math.ceil((1e6 * tokens) / perSecond), Number.MAX_SAFE_INTEGER);

/** Returns the log time from which a token bucket has tokens again. `fullAt` is the time, in microseconds, at which it is full. */
export const hasTokensAt = (fullAt: number, savedMs: Millis = SAVED_MS): Millis => Math.ceil(fullAt / 1000) - savedMs;
