import { createRng } from "@quorate/sim";
import { expect, it } from "vitest";
import { mean } from "./latency.ts";
import { lossyConnection } from "./lossy-connection.ts";

// Measured with Linux 7.3 and CUBIC, between two network namespaces: a frame of 100 bytes every 10 ms in each direction, for 200 s. The
// mean delay of a link without loss, 1.5 ms above half its round trip, is subtracted.
it.each([
  { tripMs: 165, percent: 0.1, linuxMs: 2.5 },
  { tripMs: 76, percent: 1, linuxMs: 7.2 },
  { tripMs: 165, percent: 1, linuxMs: 22.1 },
  { tripMs: 275, percent: 1, linuxMs: 42 },
  { tripMs: 76, percent: 5, linuxMs: 34.9 },
  { tripMs: 165, percent: 5, linuxMs: 78.5 },
  { tripMs: 275, percent: 5, linuxMs: 167.1 },
])(
  "$percent % loss at a round trip of $tripMs ms adds Linux's delay, within a third",
  ({ linuxMs, percent, tripMs }) => {
    const addedMs = lossyConnection(tripMs, percent / 100, createRng(1));
    const modelMs = mean(Array.from({ length: 200_000 }, (_, frame) => addedMs(10 * frame)));
    expect(Math.abs(modelMs - linuxMs)).toBeLessThanOrEqual(linuxMs / 3);
  },
);
