// No script can stop a replica, or make replicas differ.

import { printReply } from "@quorate/machine";
import { atScale } from "@quorate/test-kit";
import { Driver, FEW_STEPS } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { DEEP_SCRIPTS, EXPENSIVE_STATEMENTS, repeated, WORST_SCRIPTS } from "./worst-scripts.ts";

/**
 * A Lua call that the tests put into the loops of scripts, so that they can count the iterations from outside. A loop that makes
 * only this call runs about 13,000 times before it reaches the step limit.
 */
const COUNTED = "redis.call('DBSIZE')";

/**
 * Runs the Lua scripts in one commit. Returns the reply of the last script, and how often the scripts called `DBSIZE`, which
 * tells how many iterations their loops made.
 */
function count(scripts: readonly string[]): { readonly reply: string; readonly passes: number } {
  const driver = new Driver({ config: FEW_STEPS });
  let passes = 0;
  driver.machine.observeScripts(([name]) => {
    if (name === "DBSIZE") passes++;
  });
  const reply = printReply(driver.commit(scripts.map((script) => ["EVAL", script, "0"])).at(-1)!);
  return { reply, passes };
}

describe("the step limit", () => {
  it.runIf(atScale("all")).each(Object.entries(EXPENSIVE_STATEMENTS))(
    "counts the work of %s",
    (_, [statement, setup]) => {
      const { reply, passes } = count([repeated(`${COUNTED} ${statement}`, setup)]);
      expect(reply).toContain("exceeds the limit");
      expect(passes).toBeGreaterThan(0);
      expect(passes).toBeLessThan(1500);
    },
  );

  it.runIf(atScale("all"))("ends every hostile script without an internal error", () => {
    for (const [name, script] of Object.entries(WORST_SCRIPTS))
      expect(count([script]).reply, name).not.toContain("failed and was not applied");
  });

  it("of a commit counts scripts that exceeded their own limit", () => {
    const scripts = Array.from({ length: 50 }, () => "while true do end");
    expect(count([...scripts, `for i = 1, 1e5 do end ${COUNTED}`]).passes).toBe(0);
  });
});

it.each(Object.entries(DEEP_SCRIPTS))("a script with %s ends before the stack of JavaScript does", (_, script) => {
  expect(() => new Driver({ config: FEW_STEPS }).run("EVAL", script, "0")).not.toThrow();
});

it("PUBLISH refuses a channel that is longer than a key", () => {
  expect(new Driver({ config: FEW_STEPS }).cli(`PUBLISH ${"c".repeat(1025)} message`)).toContain(
    "maximum of 1024 bytes",
  );
});

it("a commit runs one long script any number of times, but only a mebibyte of different ones", () => {
  const driver = new Driver({ config: FEW_STEPS });
  const calls = [1, 2, 3, 4].map((number) => {
    const loaded = driver.run("SCRIPT", "LOAD", `return ${number}`.padEnd(300_000));
    return ["EVALSHA", loaded.kind === "bulk" ? loaded.value : "", "0"];
  });
  const replies = driver.commit([...calls, calls[0]!]).map((reply) => printReply(reply));
  expect(replies.slice(2)).toEqual(["(integer) 3", ...Array(2).fill(expect.stringContaining("POSTPONED"))]);
  expect(driver.commit(Array(10).fill(calls[0])).filter(({ kind }) => kind === "error")).toEqual([]);
  expect(printReply(driver.run(...calls[3]!))).toBe("(integer) 4");
});

describe("a library", () => {
  const load = (text: string): readonly string[] => ["FUNCTION", "LOAD", `#!lua name=lib\n${text}`];
  const TABLE = "local t = {function_name = 'f', callback = function() end, flags = {'no-writes'}}";

  it("cannot change the flags of a function after it has registered it", () => {
    const driver = new Driver({ config: FEW_STEPS });
    driver.run(...load(`${TABLE} redis.register_function(t) t.flags[1] = 'changed'`));
    expect(driver.cli("FUNCTION LIST")).toContain("no-writes");
  });

  it.each([
    ["flags", "for i = 1, 5000 do t.flags[i] = 'no-writes' end"],
    ["removed arguments", "for i = 1, 5000 do t[-i] = 1 end for i = 1, 5000 do t[-i] = nil end"],
  ])("pays for the %s of each function", (_, setup) => {
    const text = `${TABLE} ${setup} for i = 1, 500 do t.function_name = 'f' .. i redis.register_function(t) end`;
    expect(printReply(new Driver({ config: FEW_STEPS }).run(...load(text)))).toContain("FUNCTION LOAD timeout");
  });

  it("pays for its steps if it fails", () => {
    const failing = load("for i = 1, 1500 do end local sum = nil + 1");
    const driver = new Driver({ config: { stepsPerCommand: 2000 } });
    const calls = Array.from({ length: 10 }, () => ["3", ...failing]).flat();
    expect(printReply(driver.run("TXN.EXEC", "0", ...calls))).toMatch(/^\(error\) .*(timeout|exceeds the limit)/);
  });
});
