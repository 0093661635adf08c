import type { Diagnostic, FiguresReport } from "@quorate/client/api";
import { expect, it } from "vitest";
import { flawsOf } from "./picture-health.ts";

const HEALTHY = { writes: [0, 400, 410, 390], writeMs: [90, 8, 9, 8], failed: [9, 0, 0, 0] };
const WARNING: Diagnostic = { kind: "event-loop-lag", severity: "warning", what: "The event loop is late.", todo: "" };

const flaws = (samples: object, diagnostics: readonly Diagnostic[] = []): readonly string[] =>
  flawsOf({ diagnostics }, { member: "r1", samples: { ...HEALTHY, ...samples } } as unknown as FiguresReport);

it("a picture shows no replica with a warning, few or slow writes, or failed commands", () => {
  expect(flaws({})).toEqual([]);
  expect(flaws({}, [WARNING])).toEqual(["r1: The event loop is late."]);
  expect(flaws({ writes: [400, 0.9, 400] })).toEqual(["r1: 0.9 writes a second, fewer than 100"]);
  expect(flaws({ writes: [] })).toHaveLength(1);
  expect(flaws({ writeMs: [8, 8, 2500] })).toEqual(["r1: a write takes 2500 ms, more than 50"]);
  expect(flaws({ failed: [0, 0, 1, 0] })).toEqual(["r1: commands have failed"]);
});
