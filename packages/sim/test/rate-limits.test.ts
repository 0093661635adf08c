// The scenarios at a rate limit hold, and their checks notice each way in which a command can starve.
import { PayloadRateLimit } from "@quorate/engine/internals";
import { Charge, FairQueue, RateLimits } from "@quorate/machine/internals";
import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { runScenario } from "../src/run/run-scenario.ts";
import { rateLimitBytes, rateLimitRefusals, rateLimitTurns } from "../src/scenario/named/rate-limits.ts";
import { type Canary, detect, replace } from "./canary.ts";

it.each([rateLimitTurns, rateLimitBytes, rateLimitRefusals])("$name holds: $about", (scenario) => {
  for (let seed = 0; seed < scaled({ small: 1, all: 2, long: 50 }); seed++)
    expect(runScenario(scenario, { seed })).toMatchObject({ verdict: "held", reasons: [] });
});

const CANARIES: readonly Omit<Canary, "verdict">[] = [
  {
    name: "newcomers-first",
    about: "new connections overtake the waiting ones",
    scenario: () => rateLimitTurns,
    sabotage() {
      const { add } = FairQueue.prototype;
      replace(FairQueue.prototype, "add", function (this: typeof FairQueue.prototype, item) {
        const { submitted } = item.submission.origin as { readonly submitted: number };
        if (submitted === 1) this.putBack([item]);
        else add.call(this, item);
      });
    },
    report: /single: refused/,
  },
  {
    name: "turns-by-count",
    about: "a large command counts like a small one",
    scenario: () => rateLimitTurns,
    sabotage() {
      const { settle } = Charge.prototype;
      replace(Charge.prototype, "settle", function (this: Charge, load) {
        settle.call(this, Math.min(load, 0.01));
      });
    },
    report: /large: used ms/,
  },
  {
    name: "nothing-held-back",
    about: "blocks carry signed commands that cannot start in time",
    scenario: () => rateLimitRefusals,
    sabotage: () => replace(RateLimits.prototype, "leftAt", () => Number.POSITIVE_INFINITY),
    report: /signed: longest wait/,
  },
  {
    name: "queue-without-turns",
    about: "commands wait in the engine's queue for its rate limit",
    scenario: () => rateLimitBytes,
    sabotage: () => replace(PayloadRateLimit.prototype, "bytesLeft", () => Number.POSITIVE_INFINITY),
    report: /single: longest wait/,
  },
];

it.each(CANARIES)("the simulator notices that $about", (canary) => {
  expect(detect({ ...canary, verdict: "no-progress" }, 1)).toBeDefined();
});
