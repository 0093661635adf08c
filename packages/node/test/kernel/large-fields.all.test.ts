import { expect, it } from "vitest";
import { World } from "./world.ts";

it("fields with the largest names expire under 16 feeds, and no work is suspended", () => {
  const world = new World();
  for (let feed = 0; feed < 16; feed++) world.must("eve", `FEED.CREATE f${feed} PREFIX k MAXBYTES 10000`);
  world.must("eve", "HSET k kept 1");
  const names = ["a".repeat(2_300_000), "b".repeat(world.machine.config.valueBytesMax)];
  for (const [at, name] of names.entries()) {
    world.run("HSET", "k", name, "1");
    world.run("HPEXPIRE", "k", String(99_990 + at), "FIELDS", "1", name);
  }
  world.passDeadlines(50_000);
  world.time += 50_001;
  // With more commands, a commit removes more fields.
  world.many("eve", 2000, (name) => ["ECHO", name]);
  expect([world.read("eve", "HLEN", "k"), world.machine.stats.suspended]).toEqual(["(integer) 1", 0]);
});
