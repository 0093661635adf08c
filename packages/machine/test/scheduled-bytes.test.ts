import { Driver } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";

it("scheduled work writes about the bytes of one commit, however many steps the commands have left to it", () => {
  const writtenBytesPerCommit = 2_000_000;
  const driver = new Driver({ config: { writtenBytesPerCommit } });
  const script = (source: string): string[] => ["EVAL", source, "0"];
  driver.run(...script("for i = 1, 100 do redis.call('SETRANGE', 'large' .. i, 100000, 'x') end"));
  driver.cli("FEED.CREATE busy PREFIX small");
  driver.commit([
    ["FEED.CREATE", "copy", "PREFIX", "large"],
    script("for i = 1, 1000 do redis.call('SET', 'small', i) end"),
  ]);
  const copiedBytes = 100_000 * Number(/\d+/.exec(driver.cli("XLEN quorate:feed:copy")));
  expect(copiedBytes).toBeLessThan(2 * writtenBytesPerCommit);
  driver.passDeadlines(1000);
  expect(driver.cli("FEED.INFO copy")).toContain("following");
});
