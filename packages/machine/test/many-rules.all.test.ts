import { Driver } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";

const patterns = (count: number): string[] =>
  Array.from({ length: count }, (_, at) => `~${String(at).padStart(1000, "k")}`);

describe("users with many rules", () => {
  it("have so few bytes that one command can read all users", () => {
    const driver = new Driver();
    const { readBytesPerCommit, usersMax } = driver.machine.config;
    const tooMany = patterns(Math.floor(readBytesPerCommit / usersMax / 1000));
    expect(driver.cli(`USER.RULES ann ${tooMany.join(" ")}`)).toContain("the patterns of a user have at most");
    expect(driver.run("USER.RULES", "ann", ...patterns(32)).kind).toBe("simple");
  });

  it("are not read when another user changes, unless that one administers", () => {
    const driver = new Driver({ config: { readBytesPerCommit: 200_000 } });
    for (let at = 0; at < 10; at++) driver.run("USER.RULES", `user${at}`, ...patterns(32));
    expect(["USER.SET user0 OFF", "USER.DROP user1"].map((line) => driver.cli(line))).toEqual(["OK", "(integer) 1"]);
    expect(driver.cli("USER.RULES default off")).toContain("no user could administer");
  });
});
