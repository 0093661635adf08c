// What a commit does with the work that the members have agreed to skip.
import type { Skip, Skips } from "@quorate/core";
import { printReply } from "@quorate/machine";
import { encoded } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { World } from "./world.ts";

const SKIPPED = /the cluster has skipped this work/;
const DAY_MS = 24 * 3_600_000;
const unit = (place: number): Skip => ({ place, isRest: false });

/** Applies one commit with these skips, and returns its replies. */
function applySkipping(
  world: World,
  skips: Skips,
  user = "",
  lines: readonly string[] = [],
  fields = {},
): readonly string[] {
  const [index, { time }] = [world.machine.index + 1, world];
  const payload = lines.map((line) => encoded(line.split(" "), { user, ...fields }));
  const { replies } = world.machine.apply({ index, time, chainDigest: "", skips }, [
    { author: 0, timestamp: time, payload },
  ]);
  return replies[0]!.map((reply) => printReply(reply));
}

const isOn = (world: World, user: string): boolean => /"on"/.test(world.read("root", "USER.GET", user));
const skipCommandOf = (world: World, user: string) => applySkipping(world, [unit(1)], user, ["INCR n"]);

describe("a commit with skips", () => {
  it("refuses the named command, applies the others, and audits the user and the command", () => {
    const world = new World();
    const replies = applySkipping(world, [unit(2)], "mallory", ["INCR n", "INCRBY n 10", "INCR n"]);
    expect(replies).toEqual(["(integer) 1", expect.stringMatching(SKIPPED), "(integer) 2"]);
    const { index, stats } = world.machine;
    expect(world.machine.skipsOf(index)).toEqual([unit(2)]);
    expect(stats.skips).toMatchObject({ count: 1, last: { name: `${index}/2` } });
    expect(world.read("root", "AUDIT.READ", "admin", "0")).toMatch(/mallory.*WORK\.SKIPPED.*\d+\/2.*INCRBY/);
  });

  it("refuses all commands from a place on, still runs a timer, and blames no user", () => {
    const world = new World();
    for (const count of [1, 2]) {
      world.must("mallory", "TIMER.SET job 5 INCR timers");
      world.time += 10;
      const replies = applySkipping(world, [{ place: 1, isRest: true }], "mallory", ["INCR n", "INCR n"]);
      expect(replies).toEqual([expect.stringMatching(SKIPPED), expect.stringMatching(SKIPPED)]);
      expect(world.read("mallory", "GET", "timers")).toBe(`"${count}"`);
    }
    expect(isOn(world, "mallory")).toBe(true);
  });

  it("disables a user and its timers at the second skip within a day, until an administrator enables it", () => {
    const world = new World();
    world.must("mallory", `TIMER.SET later ${2 * DAY_MS} SET ran 1`);
    skipCommandOf(world, "mallory");
    world.time += DAY_MS;
    skipCommandOf(world, "mallory");
    skipCommandOf(world, "eve");
    expect([isOn(world, "mallory"), isOn(world, "eve")]).toEqual([true, true]);

    world.must("mallory", "TIMER.SET job 5 INCR n");
    world.time += 10;
    applySkipping(world, [unit(1)]);
    expect(world.read("root", "WORK.LIST")).toMatch(SKIPPED);
    expect(world.as("mallory", "INCR other")).toMatch(/NOPERM/);
    world.passDeadlines(2 * DAY_MS);
    world.commit([]);
    expect(world.read("root", "EXISTS", "ran")).toBe("(integer) 0");
    expect(world.read("root", "AUDIT.READ", "admin", "0")).toMatch(/USER\.DISABLED.*mallory/);
    world.must("root", "USER.SET mallory ON");
    expect(world.as("mallory", "INCR other")).toBe("(integer) 1");
  });

  it("refuses a command before all stages if a skip of all commands was not enough", () => {
    const rest = { place: 1, isRest: true };
    const replyOf = (skips: Skips) => applySkipping(new World(), skips, "eve", ["INCR n"], { notAfter: 1 })[0];
    // The stage that admits a command finds that this one is too late.
    expect(replyOf([unit(1), rest])).not.toMatch(SKIPPED);
    expect(replyOf([unit(1), rest, unit(1)])).toMatch(SKIPPED);
  });

  it("blames no user for a ballot, and audits a place without work", () => {
    const world = new World();
    for (const _ of [1, 2]) applySkipping(world, [unit(1)], "eve", ["VOTE.CAST 1 eve yes"]);
    expect(isOn(world, "eve")).toBe(true);
    applySkipping(world, [unit(99)]);
    expect(world.read("root", "AUDIT.READ", "admin", "0")).toMatch(/WORK\.SKIPPED.*\/99/);
  });

  it("never disables the last administrator", () => {
    const world = new World();
    for (const _ of [1, 2, 3]) skipCommandOf(world, "root");
    expect(isOn(world, "root")).toBe(true);
  });
});
