// One engine serves all scripts of a replica. If a script left a trace in it, a restarted replica would have other counts.
import { serialize } from "node:v8";
import { Tally } from "@quorate/counters";
import { expect, it, onTestFinished } from "vitest";
import { LimitError, LuaEngine, type LuaValue } from "../src/index.ts";
import { SHOW, SNIPPETS } from "./snippets.ts";

const OPTIONS = { limits: { steps: 200_000, memoryBytes: 50_000_000 }, seed: () => 1, globals: {} };

const run = (engine: LuaEngine, source: string): LuaValue => engine.run(engine.compile(source, "lua"), OPTIONS);

function countsOf(engine: LuaEngine, source: string) {
  const tally = new Tally({ exceeded: () => undefined, long() {} }, 2 ** 40, 2 ** 30);
  try {
    run(engine, source);
  } catch {
    // A script that fails has counts too.
  }
  tally.end();
  return { source, ops: tally.ops, bytes: tally.bytes };
}

const SHARED = ["_G", "string", "cjson", "getmetatable('')", "getmetatable(_G)"];
const KEYS = ["1", "0.5", "'12'", "'len'", "('k'):rep(20000)", "{}"];
const USES = ["return t[k]", "return next(t, k)", "t[k] = 1", "rawset(t, k, nil)", "table.insert(t, k)", "tostring(t)"];

it("a script has the same counts in its first run on an engine as in its second", () => {
  const onShared = SHARED.flatMap((table) =>
    KEYS.flatMap((key) => USES.map((use) => `local t, k = ${table}, ${key} ${use}`)),
  );
  for (const source of [...onShared, ...SNIPPETS.map(([snippet]) => SHOW + snippet)]) {
    const engine = new LuaEngine();
    expect(countsOf(engine, source)).toEqual(countsOf(engine, source));
  }
});

it.for([
  "math.floor(i / 2)",
  "tonumber('12')",
  "i ^ 1.5",
  "string.byte(s)",
  "string.match(s, 'x')",
  "bit.band(i, 3)",
  "type(i)",
  "bit.bxor(i, s:byte(1))",
  "string.find(s, '^(%a)%d')",
  "table.remove(t, 1)",
  "struct.size('>i4d')",
])("a loop of %s counts no bytes for its garbage", (expression) => {
  const bytesOf = (passes: number): number =>
    countsOf(new LuaEngine(), `local s, t, x = 'abc', {} for i = 1, ${passes} do x = ${expression} end`).bytes;
  expect(bytesOf(9000)).toBe(bytesOf(1000));
});

it.for([
  "string.format('%5d:%s:%q', i % 10, s, s)",
  "s:gsub('(%a)(%a)', '%2%1')",
  "s:upper()",
  "table.concat(t, ', ')",
  "cjson.encode(t)",
  "cmsgpack.pack(t)",
  "struct.pack('>i4ds', i, i, s)",
])("a call of %s counts only the bytes of its result", (expression) => {
  const setup = "local s, t, x = 'one two three four', {1000, 0.5, 'a \"b\"', 1e9}";
  const bytesOf = (passes: number): number =>
    countsOf(new LuaEngine(), `${setup} for i = 1, ${passes} do x = ${expression} end`).bytes;
  const { length } = run(new LuaEngine(), `${setup} local i = 1 return ${expression}`) as string;
  expect((bytesOf(300) - bytesOf(100)) / 200).toBeLessThan(2 * (64 + length));
});

it("a function that returns a long argument does not count it again", () => {
  const source = "local s = ('x'):rep(1e5) for i = 1, 100 do assert(s) select(1, s) pcall(unpack, {s}) end";
  expect(countsOf(new LuaEngine(), source).bytes).toBeLessThan(300_000);
});

it("a text of many pieces is complete", () => {
  const source = `local t = {} for i = 1, 1500 do t[i] = i end
    local text = table.concat(t, ',')
    return cjson.encode(cmsgpack.unpack(cmsgpack.pack(t))) .. text:gsub(',', ';')`;
  const numbers = Array.from({ length: 1500 }, (_, at) => at + 1);
  const tally = new Tally({ exceeded: () => undefined, long() {} }, 2 ** 40, 2 ** 30);
  onTestFinished(() => tally.end());
  expect(run(new LuaEngine(), source)).toBe(JSON.stringify(numbers) + numbers.join(";"));
});

it("a function of the string library counts what its callback keeps", () => {
  const source =
    "local kept = {} for i = 1, 1000 do string.gsub('a', 'a', function() kept[i] = ('x'):rep(100) end) end";
  expect(countsOf(new LuaEngine(), source).bytes).toBeGreaterThan(100_000);
});

it("a string that a script builds from a key takes one byte for each character", () => {
  const text = run(new LuaEngine(), "return next({ ['1234567890123456'] = 1 }):rep(100)");
  expect(serialize(text).length).toBeLessThan(1700);
});

const NAMES = Array.from({ length: 190 }, (_, at) => `v${at}`).join();

it.for([
  ["each pass of a loop", `for ${NAMES} in ("x"):rep(10000):gmatch(".") do end`],
  [
    "each call of a function",
    `local function f() if false then ${`do local ${NAMES} end `.repeat(25)} end end for i = 1, 20000 do f() end`,
  ],
] as const)("%s costs steps for its many variables", ([, source]) => {
  expect(() => run(new LuaEngine(), source.replaceAll(NAMES, "v"))).not.toThrow();
  expect(() => run(new LuaEngine(), source)).toThrow(LimitError);
});
