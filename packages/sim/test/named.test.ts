import { atScale } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { missedEvents, runScenario, SCENARIOS } from "./in-one-piece.ts";

const SAMPLE = [
  "idle-silence",
  "lost-wakeup",
  "simultaneous-wake",
  "skewed-readers",
  "bounds-refused",
  "lost-disk-of-three",
  "snapshot-during-recovery",
  "restart-during-second-recovery",
  "answer-names-erased-block",
  "rider-committed-indirectly",
  "outage-when-idle",
  "raced-offers",
  "short-absence",
  "large-log",
  "grow-and-shrink",
  "lost-disk-in-new-epoch",
  "fence-paused",
  "padded-signatures",
  "not-after",
  "timer-in-partition",
  "stop-inside-commit",
  "unseated-member-answers",
  "window-lost-with-disk",
  // The rules of docs/safety.md for epochs and for transfer.
  "first-signer-crashes",
  "sealed-member-answers",
  "only-member-replaced",
  "removed-without-last-commit",
  "read-after-the-end",
  "frequent-epochs",
  "two-ends-ahead",
  "position-on-other-channel",
  "forged-commit",
  "false-chunks",
  "false-pages",
  "late-false-pages",
  "false-commits-attested",
  "false-state-at-end",
  "false-state-after-end",
  "false-state-not-attested",
  "proof-before-state",
  "proof-without-state",
  "proof-without-end",
  "stolen-key-after-end",
  "stolen-key-between-two-ends",
  "minimum-fault-model",
  // The rules for fatal work.
  "fatal-for-two-of-three",
  "fatal-after-reply",
  "fatal-after-power-loss",
  "lost-disk-after-skip-signature",
  "forced-skip",
  "skip-promise-on-broken-link",
  // The rules for upgrades.
  "refused-then-patched",
  "counter-skip-rolled-back",
  "counter-skip-lost-with-disk",
  "byzantine-patch-after-reboot",
];

const sample = SCENARIOS.filter(({ name }) => SAMPLE.includes(name));

describe("a named scenario", () => {
  const traceEvents: Record<string, number> = {};

  it.each(atScale("all") ? SCENARIOS : sample)("$name holds: $about", (scenario) => {
    const { reasons, stats, undecided, verdict } = runScenario(scenario, { seed: 1 });
    expect({ verdict, reasons, undecided }).toEqual({ verdict: "held", reasons: [], undecided: [] });
    for (const [event, count] of Object.entries(stats.traceEvents))
      traceEvents[event] = (traceEvents[event] ?? 0) + count;
  });

  it.runIf(atScale("all"))("exists for each trace event", () => {
    expect(missedEvents(traceEvents, "named")).toEqual([]);
  });

  it("has a unique name", () => {
    expect(new Set(SCENARIOS.map(({ name }) => name)).size).toBe(SCENARIOS.length);
  });
});
