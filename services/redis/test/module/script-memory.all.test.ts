// No limit of a command counts the scripts that a replica keeps compiled. So the limit of that cache must bound its memory.
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { handleOfScript, printReply } from "@quorate/machine";
import { Driver } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";

const SOURCE_BYTES = 50_000;
/**
 * The most heap memory that a compiled Lua script may keep, in bytes for each byte that the script cache counts as its size. The
 * cache is limited to 2 MiB by that count, so it then takes at most 80 MiB. That fits into the 192 MiB that a replica's heap has
 * in addition to the memory of a command.
 */
const HEAP_PER_BYTE_MAX = 40;

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as () => void;

function liveBytes(): number {
  collectGarbage();
  return process.memoryUsage().heapUsed;
}

it.for([
  "a=b+b+b+b+b+b+b+b+b+b+b+b+b+b+b+b ",
  "a=-b^-b^-b^-b^-b^-b ",
  "a=b<b ",
  "b.b.b.b=b.b.b.b ",
  "b()()()() ",
  "b{}{}{} ",
  "b'' ",
  "a=function()end ",
])("a compiled script that repeats %s keeps little memory for its size", (piece) => {
  const driver = new Driver();
  const source = `local a if a then ${piece.repeat(SOURCE_BYTES / piece.length)} end return 1`;
  driver.run("EVAL", "return 0", "0");
  const before = liveBytes();
  expect(printReply(driver.run("EVAL", source, "0"))).toBe("(integer) 1");
  expect((liveBytes() - before) / handleOfScript(source).size).toBeLessThan(HEAP_PER_BYTE_MAX);
});
