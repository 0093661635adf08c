// One engine serves all scripts of a replica. If a script left a trace in it, a restarted replica would have other counts.
import { serialize } from "node:v8";
import { Tally } from "@quorate/counters";
import { expect, it } from "vitest";
import { LuaEngine, type LuaValue } from "../src/index.ts";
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
  return { source, ticks: tally.ticks, bytes: tally.bytes };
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
])("a loop of %s counts no bytes for its garbage", (expression) => {
  const bytesOf = (passes: number): number =>
    countsOf(new LuaEngine(), `local s, x = 'abc' for i = 1, ${passes} do x = ${expression} end`).bytes;
  expect(bytesOf(9000)).toBe(bytesOf(1000));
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
