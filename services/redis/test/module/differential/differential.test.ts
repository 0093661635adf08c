// No result depends on the process. `npm run test:long -- differential` runs many seeds.
import { LuaEngine } from "@quorate/lua";
import { SEED, scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { Chance } from "../compare/chance.ts";
import { strings } from "../compare/strings.ts";
import { LIBRARY_FUNCTIONS, Programs } from "./programs.ts";
import { compareSeeds, type Size } from "./workload.ts";

it("an interpreted process with half of the stack and an optimized, minified one return the same replies and digests", async () => {
  const size = scaled<Size>({
    small: { commands: 300, programs: 30, attacks: 0 },
    all: { commands: 1_500, programs: 80, attacks: 2 },
  });
  const { counts, problems } = await compareSeeds([SEED], size);
  expect(problems).toEqual([]);
  expect(counts["compared replies and digests"]).toBeGreaterThan(size.commands + size.programs);
  expect(counts["replies with NaN"]).toBeGreaterThan(0);
});

it("generated programs are valid Lua, and call every library function", () => {
  const programs = new Programs(new Chance(SEED), strings);
  const sources = Array.from({ length: 40 }, () => programs.one());
  const engine = new LuaEngine();
  for (const source of sources) engine.compile(source, "lua");
  expect(LIBRARY_FUNCTIONS).toEqual(expect.arrayContaining(["pcall", "struct.pack", "redis.call"]));
  expect(LIBRARY_FUNCTIONS.filter((name) => !sources.some((source) => source.includes(`see(${name}(`)))).toEqual([]);
});
