// Limits of bytes, when commands remove ranges whose elements are smaller or larger than the others.
import { Driver } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

const LIMIT = 400_000;
const LARGE = "x".repeat(50_000);
const SMALL = Array.from({ length: 3000 }, (_, at) => String(at));

describe.each([
  ["maxmemory", "", [`SETTING.SET memory-limit ${LIMIT} noeviction`]],
  ["a tenant", "ann", [`TENANT.SET shop BYTES ${LIMIT}`, "USER.RULES root", "USER.SET ann +@all TENANT shop"]],
])("the limit of %s", (_, user, lines) => {
  function limited(): Driver {
    const driver = new Driver();
    for (const line of lines) expect(driver.cli(line)).toBe("OK");
    driver.user = user;
    return driver;
  }

  it("counts the large elements of a list after its small ones are trimmed", () => {
    const driver = limited();
    for (let kept = 0; kept < 20 && driver.run("RPUSH", "list", LARGE).kind !== "error"; kept++) {
      driver.run("RPUSH", "list", ...SMALL);
      driver.run("LTRIM", "list", "0", String(kept));
    }
    expect(Number(driver.cli("LLEN list").split(" ")[1]) * LARGE.length).toBeLessThanOrEqual(LIMIT + LARGE.length);
  });

  it("releases the large elements of a list when they are trimmed", () => {
    const driver = limited();
    driver.run("RPUSH", "list", ...SMALL);
    for (let round = 0; round < 10; round++) {
      expect(driver.run("LPUSH", "list", LARGE, LARGE, LARGE).kind).toBe("integer");
      driver.run("LTRIM", "list", "3", "-1");
    }
  });
});

it("a feed keeps the entries that fit, and no size is negative, after trims and changes of maxmemory", async () => {
  type Step = { count: number; bytes: number } | { trimmed: number } | { limit: number };
  const step: fc.Arbitrary<Step> = fc.oneof(
    fc.record({ count: fc.constant(5), bytes: fc.constant(100_000) }),
    fc.record({ count: fc.constant(400), bytes: fc.constant(1) }),
    fc.record({ trimmed: fc.integer({ min: 2, max: 20 }) }),
    fc.record({ limit: fc.constantFrom(0, 400_000, 100_000_000) }),
  );
  const large = { count: 5, bytes: 100_000 };
  const found: Step[] = [
    large,
    large,
    { count: 400, bytes: 1 },
    { trimmed: 20 },
    { limit: 400_000 },
    { count: 1, bytes: 1 },
  ];
  const property = fc.property(fc.array(step, { maxLength: 8 }), (steps) => {
    const driver = new Driver();
    const numberOf = (line: string): number => Number(/-?\d+/.exec(driver.cli(line)));
    driver.cli("FEED.CREATE f PREFIX k");
    for (const step of steps) {
      const length = numberOf("XLEN quorate:feed:f");
      if ("limit" in step) driver.cli(`SETTING.SET memory-limit ${step.limit} noeviction`);
      else if ("trimmed" in step) driver.cli(`XTRIM quorate:feed:f MAXLEN ${Math.max(0, length - step.trimmed)}`);
      else driver.commit(Array.from({ length: step.count }, () => ["SET", "k", "x".repeat(step.bytes)]));
      expect(driver.cli("SETTING.GET memory-limit")).not.toMatch(/ -\d/);
      if ("count" in step) expect(numberOf("XLEN quorate:feed:f")).toBeGreaterThan(0);
    }
    driver.machine.flush();
  });
  await fc.assert(property, { numRuns: 10, examples: [[found]] });
});
