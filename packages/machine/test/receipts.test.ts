import { createHash } from "node:crypto";
import { atScale } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";

const HASH = "scrypt$15$8$1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNo";

const open = (): Driver => new Driver();
const sha256 = (...parts: readonly Uint8Array[]): Buffer => createHash("sha256").update(Buffer.concat(parts)).digest();

describe("the hash chain", () => {
  it("has the commands that ask for a receipt, also failed ones, and no other", () => {
    const driver = open();
    expect(driver.cli("RECEIPT.RUN a SET k v")).toBe("1) (integer) 1\n2) OK");
    driver.cli("SET other v");
    expect(driver.cli("RECEIPT.RUN b TXN THEN 2 DEL k 2 INCR other")).toMatch(
      /^1\) \(integer\) 2\n2\) \(error\) ABORTED/,
    );
    expect(driver.cli("GET k")).toBe('"v"');
    let head: Buffer = Buffer.alloc(32);
    for (const number of ["1", "2"]) {
      const entry = driver.run("RECEIPT.ENTRY", number);
      const leaf = sha256(Buffer.of(0), Buffer.from(entry.kind === "bulk" ? entry.value : "", "latin1"));
      head = sha256(Buffer.of(1), head, leaf);
    }
    const { chain } = driver.machine;
    expect([chain.length, Buffer.from(chain.link(2)!.head), chain.link(3)]).toEqual([2, head, undefined]);
  });

  it("undoes a command that is too large for an entry", () => {
    const driver = open();
    driver.run("SET", "large", "x".repeat(300_000));
    expect(driver.cli("RECEIPT.RUN a GETDEL large")).toMatch(/a receipt holds at most/);
    expect([driver.cli("EXISTS large"), driver.machine.chain.length]).toEqual(["(integer) 1", 0]);
  });

  it.runIf(atScale("all"))("drops the oldest entries at its limit", () => {
    const driver = open();
    for (let count = 0; count < 260; count++) driver.run("RECEIPT.RUN", "x".repeat(262_000), "PING");
    const { chain } = driver.machine;
    expect([4, 5, 260].map((number) => chain.link(number) !== undefined)).toEqual([false, true, true]);
    expect(driver.cli("RECEIPT.ENTRY 4")).toBe("(nil)");
  });

  it.runIf(atScale("all"))("drops the entries of a user that fills the room, and keeps those of others", () => {
    const driver = open();
    for (const name of ["root", "eve"]) driver.cli(`USER.SET ${name} HASH ${HASH} +@all`);
    const write = (user: string, count: number): void => {
      driver.user = user;
      for (let at = 0; at < count; at++) driver.run("RECEIPT.RUN", "x".repeat(262_000), "PING");
    };
    write("root", 1);
    write("eve", 260);
    write("root", 2);
    const { chain } = driver.machine;
    expect([1, 2, 8, 9, 263].filter((number) => chain.link(number) !== undefined)).toEqual([1, 9, 263]);
  });

  it("shows an entry to its user and to administrators, and gives no further permission", () => {
    const driver = open();
    driver.cli(`USER.SET root HASH ${HASH} +@all`);
    for (const name of ["ada", "bob"]) driver.cli(`USER.SET ${name} HASH ${HASH} +@receipt`);
    driver.user = "ada";
    expect(driver.cli("RECEIPT.RUN a SET k v")).toMatch(/^1\) \(integer\) 1\n2\) \(error\) NOPERM/);
    const entryFor = (user: string): string => {
      driver.user = user;
      return driver.run("RECEIPT.ENTRY", "1").kind;
    };
    expect(["ada", "bob", "root"].map(entryFor)).toEqual(["bulk", "error", "bulk"]);
    for (const line of ["USER.GET root", "RECEIPT.RUN b PING"])
      expect(driver.cli(`RECEIPT.RUN a ${line}`)).toMatch(/cannot be run inside/);
  });

  it("hides an entry from a later user of the same name", () => {
    const driver = open();
    const create = `USER.SET ada HASH ${HASH} +@receipt`;
    for (const line of [`USER.SET root HASH ${HASH} +@all`, create]) driver.cli(line);
    driver.user = "ada";
    driver.cli("RECEIPT.RUN secret PING");
    driver.user = "root";
    for (const line of ["USER.DROP ada", create]) driver.cli(line);
    driver.user = "ada";
    expect(driver.cli("RECEIPT.ENTRY 1")).toMatch(/belongs to another user/);
  });
});
