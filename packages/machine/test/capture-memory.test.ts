import { Driver } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { printReply } from "../src/index.ts";

const MEMORY_BYTES = 4_000_000;
const VALUE_BYTES = 20_000;

it.each([1, 2, 16])("a command leaves memory for the copies that %i refusing feeds make after it", (feeds) => {
  const driver = new Driver({ config: { allocatedBytesPerCommand: MEMORY_BYTES } });
  for (let at = 0; at < feeds; at++) driver.cli(`FEED.CREATE feed${at} PREFIX p WHENFULL REFUSE`);
  const source = `for i = 1, ARGV[1] do redis.call('SETRANGE', 'p' .. i, ${VALUE_BYTES}, 'x') end`;
  const write = (count: number): string => printReply(driver.run("EVAL", source, "0", String(count)));
  // Each feed has a change record and an entry for each value.
  const fitting = Math.floor(MEMORY_BYTES / (VALUE_BYTES * (1 + 2 * feeds)));
  expect(write(fitting + 1)).toContain("the command allocates more than");
  expect(write(Math.floor(0.8 * fitting))).toBe("(nil)");
});
