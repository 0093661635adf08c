// Limits of bytes, when commands remove ranges whose elements are smaller or larger than the others.
import { Driver } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";

const LIMIT = 400_000;
const LARGE = "x".repeat(50_000);
const SMALL = Array.from({ length: 3000 }, (_, at) => String(at));

describe.each([
  ["maxmemory", "", [`EVICTION.SET ${LIMIT} noeviction`]],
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
