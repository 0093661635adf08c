// The feed from which replicas answer PSYNC.
import { Driver, FEW_STEPS } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";

/** Returns the offset of the end, and the words from an offset on. */
function read(driver: Driver, reader: string, offset: number): { readonly end: number; readonly words: string } {
  const reply = driver.run("SYNC.READ", reader, String(offset));
  if (reply.kind === "error") return { end: -1, words: reply.text };
  const [end, bytes] = (reply as unknown as { items: { value: unknown }[] }).items.map(({ value }) => value);
  return {
    end: Number(end),
    words: String(bytes)
      .replace(/[*$]\d+\r\n/g, "")
      .replaceAll("\r\n", " ")
      .trim(),
  };
}

it("keeps the order and the transactions of all databases", () => {
  const driver = new Driver();
  driver.cli("SYNC.OPEN 1");
  driver.commit([["SET", "a", "1"], ["MOVE", "a", "7"], ["LOCK.TRY", "door", "ann", "1000"], ["FLUSHDB"]]);
  expect(read(driver, "1", 0).words).toBe("SELECT 0 SET a 1 MULTI DEL a SELECT 7 SET a 1 EXEC SELECT 0 FLUSHDB ASYNC");
  expect([driver.cli("DBSIZE"), driver.cli("FEED.LIST")]).toEqual(["(integer) 0", "(empty array)"]);
});

it("has a gap instead of refusing a write that is too large to record", () => {
  const driver = new Driver({ config: FEW_STEPS });
  for (let part = 0; part < 20; part++) driver.run("RPUSH", "large", ...Array.from({ length: 2000 }, String));
  driver.cli("SYNC.OPEN 1");
  expect(driver.cli("RENAME large other")).toBe("OK");
  expect(read(driver, "1", 0).words).toContain("send PSYNC again");
});

it("keeps only the bytes that a reader needs, and leaves nothing after the last lease", () => {
  const driver = new Driver();
  for (const line of ["SYNC.OPEN 1", "SYNC.OPEN 2", "SET a 1", "SET b 2"]) driver.cli(line);
  const { end } = read(driver, "1", 0);
  driver.cli(`SYNC.HOLD 1 ${end}`);
  expect(read(driver, "2", 0).words).toContain("SET a 1");
  for (let renewal = 0; renewal < 2; renewal++) {
    driver.passDeadlines(20_000);
    driver.cli(`SYNC.HOLD 1 ${end}`);
  }
  expect(read(driver, "2", end).words).toContain("this reader has ended");
  // One record for the reader, and three with a PING.
  expect(driver.recordsOf("redis.sync")).toHaveLength(4);
  driver.passDeadlines(60_000);
  expect([driver.recordsOf("redis.sync"), driver.machine.stats.captures]).toEqual([[], []]);
});
