// How many messages and syncs a command takes. A message and a sync take one delay each.
import { BEHAVIOURS, type Behaviour } from "@quorate/sim";
import { atScale } from "@quorate/test-kit";
import { beforeAll, describe, expect, it } from "vitest";
import { idleLatencies, loadedLatencies, mean } from "./latency.ts";

const three = { members: 3, fault: { crash: 1, byzantine: 0 }, sync: 1 };
const four = { members: 4, fault: { crash: 0, byzantine: 1 }, sync: 1 };

describe("a command is acknowledged after two messages and two syncs", () => {
  it("on an idle cluster", () => expect(mean(idleLatencies(three))).toBeLessThan(4.1));

  it("under load, after half a round until the next block", () => {
    expect(mean(loadedLatencies(three))).toBeLessThan(5.1);
  });

  it("after a member has crashed", () => {
    expect(mean(idleLatencies({ ...three, last: "down" }))).toBeLessThan(4.5);
  });
});

it.each([idleLatencies, loadedLatencies])(
  "a member with a slow disk hardly delays the commands of others: %o",
  (latencies) => {
    expect(mean(latencies({ ...three, last: "slow disk" }))).toBeLessThan(
      1.25 * mean(latencies({ ...three, last: "up" })),
    );
  },
);

describe("with one Byzantine member of four", () => {
  it("a command is acknowledged after four messages and four syncs", () => {
    expect(mean(idleLatencies(four))).toBeLessThan(8.5);
  });
});

describe.runIf(atScale("all"))("with one member of four that attacks", () => {
  const medians = (behaviour: Behaviour): readonly number[] =>
    [idleLatencies, loadedLatencies].map((latenciesOf) => {
      const latencies = latenciesOf({ ...four, adversaries: { members: [3], behaviours: [behaviour] } });
      return latencies.toSorted((a, b) => a - b)[latencies.length >> 1]!;
    });
  let silent: readonly number[];
  beforeAll(() => {
    silent = medians("silent");
  });

  it.each(BEHAVIOURS)("a member that does this at most doubles the latency of a silent member: %s", (behaviour) => {
    for (const [at, median] of medians(behaviour).entries()) expect(median).toBeLessThanOrEqual(2 * silent[at]!);
  });
});
