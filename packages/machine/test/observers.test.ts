import { clusterOf, Driver } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";

const key = (byte: number): string => byte.toString(16).padStart(2, "0").repeat(32);
const TOKEN = 200;

const invite = (driver: Driver, name: string, rest: string): string =>
  driver.cli(`MEMBER.INVITE ${name} ${key(TOKEN)} ${rest}`);
const join = (driver: Driver, name: string, byte: number): string =>
  driver.cli(`MEMBER.JOIN ${name} ${key(byte)} host:9000 ${key(TOKEN).repeat(2)} ${key(byte).repeat(2)}`);

/**
 * Returns a test driver for a state machine whose cluster has three members and three observers. The observers a and b get their
 * commits from the members, and the observer c gets them from a and b.
 */
function twoTiers(): Driver {
  const driver = new Driver({ cluster: clusterOf(3) });
  for (const [at, name] of ["a", "b", "c"].entries()) {
    invite(driver, name, name === "c" ? "OBSERVER FROM a,b" : "OBSERVER");
    join(driver, name, 10 + at);
  }
  return driver;
}

describe("an observer", () => {
  it("begins no epoch, cannot be promoted, and passes to the members when its feeders are removed", () => {
    const driver = twoTiers();
    expect(join(driver, "c", 12)).toBe("(integer) 5");
    expect(driver.cli(`MEMBER.READY a ${"d1".repeat(16)} 0 0 ${key(10).repeat(2)}`)).toMatch(
      /there is no joining member/,
    );
    invite(driver, "d", "OBSERVER FROM a");
    expect(driver.cli("MEMBER.REMOVE a")).toBe("(integer) 0");
    const removedAt = driver.machine.index;
    join(driver, "d", 13);
    expect(driver.machine.membership).toMatchObject({
      epoch: 0,
      learners: [],
      observers: [{ name: "b" }, { name: "c", feeders: [4] }, { name: "a", removedAt }, { name: "d", feeders: [] }],
    });
    expect(join(driver, "a", 10)).toMatch(/belongs to 'a' already/);
    expect(invite(driver, "a", "OBSERVER")).toBe("(integer) 7");
  });

  it.each([
    ["a", "", /is an observer already/],
    ["r1", "OBSERVER", /is a member already/],
    ["d", "OBSERVER FROM c", /'c' cannot feed/],
    ["d", "OBSERVER FROM r1", /'r1' cannot feed/],
    ["d", "OBSERVER FROM a,a,a,a,a", /at most 4 feeders/],
    ["d", "OBSERVER REPLACE r1", /syntax error/],
    ["d", "FROM a", /syntax error/],
  ])("is not invited as %s with '%s'", (name, rest, error) => {
    expect(invite(twoTiers(), name, rest)).toMatch(error);
  });

  it("needs a vote of the operators in Byzantine mode", () => {
    expect(invite(new Driver({ cluster: clusterOf(4, 1) }), "a", "OBSERVER")).toMatch(/NOPERM/);
  });
});
