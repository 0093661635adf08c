// The margin of the counted stack: each kind of recursion runs to its limit in processes with half of the default stack.
import { LuaEngine, LuaSyntaxError } from "@quorate/lua";
import { atScale } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { DEEP_SCRIPTS } from "../worst-scripts.ts";
import { compareProcesses, OPTIMIZED, type Step, withHalfStack } from "./processes.ts";
import { atDepth, CYCLES, DEEP_STATEMENTS, headOf, NESTINGS, nested } from "./recursions.ts";

/** Very high step limits, so that the stack limit stops these scripts before the step limit does. */
const config = { stepsPerCommand: 1e8, stepsPerCommit: 1e8 };
const SMALLEST = CYCLES["a call with 3 arguments"]!;
/**
 * The kinds of nested Lua expressions and blocks to test. The interpreter limits the stack by estimating what each construct
 * needs. `npm test` runs only the kinds that need the most real stack compared with that estimate.
 */
const nestings = Object.entries(NESTINGS)
  .filter(([name]) => atScale("all") || ["conditions on the left", "functions", "calls", "iterators"].includes(name))
  .map(([, nesting]) => nesting);
const EDGE = [0, 1, 2, 3];

const script = (statements: string, ...args: readonly string[]): Step => ({
  kind: "command",
  words: ["EVAL", `${statements} return deepest`, "0", ...args],
});

/** Returns the deepest nesting, in levels, for which the Lua source from `sourceOf` still compiles. */
function levelsMax(sourceOf: (levels: number) => string): number {
  const engine = new LuaEngine();
  let levels = 0;
  for (let more = 256; more >= 1; more /= 2) {
    try {
      engine.compile(sourceOf(levels + more), "lua");
      levels += more;
    } catch (error) {
      if (!(error instanceof LuaSyntaxError)) throw error;
    }
  }
  return levels;
}

function worstScripts(): readonly Step[] {
  const calls = Object.values(CYCLES).map((cycle) => script(atDepth(cycle, "redis.call('INCR', 'n')", [1])));
  const libraries = DEEP_STATEMENTS.map((leaf) => script(atDepth(SMALLEST, leaf, [...EDGE, 400, "deepest"])));
  // V8 compiles `leaf` at its first call, which is one of the deepest.
  const firstCalls = nestings.map((nesting) => {
    const sourceOf = (levels: number): string => atDepth(SMALLEST, nested(nesting, levels), EDGE);
    return script(sourceOf(Math.floor(levelsMax(sourceOf) * 0.9)));
  });
  const loaded = nestings.map((nesting) => {
    const leaf = `local levels = 0
      for power = 8, 0, -1 do
        local more = levels + 2 ^ power
        local chunk = loadstring(ARGV[1] .. ARGV[2]:rep(more) .. ARGV[3] .. ARGV[4]:rep(more))
        if chunk then levels = more pcall(chunk) end
      end`;
    const heights = atScale("all") ? [20, 300] : [100];
    return script(atDepth(SMALLEST, leaf, heights), headOf(nesting), ...nesting);
  });
  const commands = [...new Driver().machine.commands.values()]
    .flatMap(({ examples }) => examples.map(({ run }) => run))
    .filter((line) => !/^(?:USER|FLUSH)/.test(line));
  const everyCommand = `for i = 1, #ARGV do redis.pcall(unpack(commands[i])) end`;
  const split = `local commands = {}
    for i, line in ipairs(ARGV) do commands[i] = {} for word in line:gmatch('%S+') do table.insert(commands[i], word) end end`;
  const beneath = script(`${split} ${atDepth(SMALLEST, everyCommand, [0, 1, 2, 3, 4, 5])}`, ...commands);
  // `beneath` is the first, so that V8 also compiles the code of the commands at that depth.
  return [beneath, ...libraries, ...calls, ...firstCalls, ...loaded];
}

it.runIf(atScale("all"))(
  "every kind of recursion reaches its counted limit with half of the default stack",
  async () => {
    const steps = worstScripts();
    const hostile = Object.values(DEEP_SCRIPTS).map(
      (source): Step => ({ kind: "command", words: ["EVAL", source, "0"] }),
    );
    // The interpreter has the largest frames. Optimized code has to reach the same depths.
    const { lines, problems } = await compareProcesses({ config, runs: [steps, hostile] }, withHalfStack(OPTIMIZED));
    expect(problems).toEqual([]);
    const depths = steps.map((_, at) => lines[at] ?? "no reply");
    expect(depths.filter((line) => !/^\(integer\) (?:[2-9]|\d\d)/.test(line))).toEqual([]);
  },
);

it("a script gets an error for a deep pattern beneath deep method calls", () => {
  const source = `local n, t = 0, {}
    local function done() n = n + 1 return n == tonumber(ARGV[1]) end
    local function leaf() return string.find('', ('a-'):rep(999)) end
    t.m = function() if done() then return leaf() end return t:m(n,n,n,n,n,n,n,n,n,n,n,n,n,n) end
    return t:m()`;
  const driver = new Driver();
  expect(driver.cli(`EVAL ${JSON.stringify(source)} 0 1320`)).toContain("stack overflow");
  expect(driver.cli(`EVAL ${JSON.stringify(source)} 0 300`)).toContain("pattern too complex");
});
