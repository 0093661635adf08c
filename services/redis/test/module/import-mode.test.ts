// Import mode, and the commands with which an import writes.
import { Driver } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";

function importing(...lines: readonly string[]): Driver {
  const driver = new Driver();
  for (const line of ["SETTING.SET import-mode yes", ...lines]) expect(driver.cli(line)).not.toContain("(error)");
  return driver;
}

describe("import mode", () => {
  it("keeps keys and fields past their expiry, and needs no commit for them", () => {
    const driver = importing("SET a 1 PX 10", "SET b 1", "PEXPIREAT b 5", "HSET h f 1", "HPEXPIREAT h 5 FIELDS 1 f");
    driver.passDeadlines(1000);
    driver.commit([]);
    expect(driver.nextDeadline).toBeUndefined();
    expect(driver.query(["HGET", "h", "f"], driver.time + 1000)).toEqual({ kind: "bulk", value: "1" });
    expect(["EXISTS a b h", "HLEN h", "PEXPIRE a 9000"].map((line) => driver.cli(line))).toEqual(
      [3, 1, 1].map((count) => `(integer) ${count}`),
    );
    driver.cli("SETTING.SET import-mode no");
    driver.passDeadlines(1000);
    expect([driver.cli("DBSIZE"), driver.cli("GET a")]).toEqual(["(integer) 1", '"1"']);
  });

  it("refuses writes at maxmemory instead of evicting, until it ends", () => {
    const driver = importing("SETTING.SET memory-limit 300 allkeys-random", "MSET a 1 b 1 c 1 d 1 e 1");
    expect([driver.cli("SET f 1"), driver.cli("DBSIZE")]).toEqual([expect.stringContaining("OOM"), "(integer) 5"]);
    driver.cli("SETTING.SET import-mode no");
    driver.passDeadlines(1000);
    expect(driver.cli("DBSIZE")).toBe("(integer) 3");
  });
});

describe("IMPORT.APPLY", () => {
  it("keeps its position through FLUSHALL, and undoes all commands if one fails", () => {
    const driver = importing('IMPORT.APPLY "" one 3 SET a 1 1 FLUSHALL 2 SELECT 1 3 SET a text');
    expect(driver.cli("IMPORT.APPLY one two 2 INCR a 2 SELECT 1 2 INCR a")).toMatch(
      /^\(error\) ABORTED '#2': ERR value/,
    );
    expect([driver.cli("IMPORT.POSITION"), driver.cli("EXISTS a")]).toEqual(['"one"', "(integer) 0"]);
  });

  it("loses its position when import mode ends, even if the mode begins again", () => {
    const driver = importing('IMPORT.APPLY "" one', "SETTING.SET import-mode yes", "IMPORT.APPLY one two");
    for (const mode of ["no", "yes"]) driver.cli(`SETTING.SET import-mode ${mode}`);
    expect(driver.cli("IMPORT.APPLY two three 3 SET a 1")).toBe("(integer) 0");
  });

  it("selects another database only for a user that may run SELECT, and is refused to a tenant", () => {
    const driver = importing(
      `USER.SET root TOKENHASH ${"a".repeat(64)} +@all`,
      "USER.SET ann +@all -select",
      "TENANT.SET shop",
      "USER.SET bob +@all TENANT shop",
    );
    driver.user = "ann";
    expect(driver.cli('IMPORT.APPLY "" one 2 SELECT 0 3 SET a 1')).toBe("(integer) 1");
    expect(driver.cli("IMPORT.APPLY one two 2 SELECT 1 3 SET a 1")).toMatch(/NOPERM .* 'select'/);
    driver.user = "bob";
    for (const line of ["IMPORT.APPLY one two 2 SELECT 0 2 DEL a", "IMPORT.POSITION", "SYNC.OPEN 1", "SYNC.CLOSE 1"])
      expect(driver.cli(line)).toContain("NOPERM");
  });

  it("changes nothing outside of import mode", () => {
    const driver = new Driver();
    expect(driver.cli('IMPORT.APPLY "" one 3 SET a 1')).toContain("import mode is off");
    expect(driver.cli("EXISTS a")).toBe("(integer) 0");
  });
});
