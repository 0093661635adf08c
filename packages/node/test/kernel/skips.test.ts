// What a commit does with the work that the members have agreed to skip.
import type { Skip, Skips } from "@quorate/core";
import { fastDigester, MemoryStore, printReply, restoreAsNew } from "@quorate/machine";
import { createRng } from "@quorate/sim";
import { SEED, scaled } from "@quorate/test-kit";
import { Driver, encoded } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { retryAll, skipKind, skipping } from "./skipping.ts";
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
  const index = world.machine.index + 1;
  const { time } = world;
  const payload = lines.map((line) => encoded(line.split(" "), { user, ...fields }));
  const { replies } = world.machine.apply({ index, time, chainDigest: "", skips }, [
    { author: 0, timestamp: time, payload },
  ]);
  return replies[0]!.map((reply) => printReply(reply));
}

const isSuspended = (world: World, user: string): boolean => world.read("root", "WORK.LIST").includes(`"user ${user}"`);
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
    expect(isSuspended(world, "mallory")).toBe(false);
  });

  it("suspends a user and its timers at the second skip within a day, until an administrator retries it", () => {
    const world = new World();
    world.must("mallory", `TIMER.SET later ${2 * DAY_MS} SET ran 1`);
    skipCommandOf(world, "mallory");
    world.time += DAY_MS;
    skipCommandOf(world, "mallory");
    skipCommandOf(world, "eve");
    expect([isSuspended(world, "mallory"), isSuspended(world, "eve")]).toEqual([false, false]);

    world.must("mallory", "TIMER.SET job 5 INCR n");
    world.time += 10;
    applySkipping(world, [unit(1)]);
    expect(world.read("root", "WORK.LIST")).toMatch(SKIPPED);
    expect(world.as("mallory", "INCR other")).toMatch(/this user is suspended/);
    world.passDeadlines(2 * DAY_MS);
    world.commit([]);
    expect(world.read("root", "EXISTS", "ran")).toBe("(integer) 0");
    expect(world.read("root", "AUDIT.READ", "admin", "0")).toMatch(/USER\.SUSPENDED.*mallory/);
    retryAll(world);
    world.passDeadlines(1000);
    expect(world.read("root", "EXISTS", "ran")).toBe("(integer) 1");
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
    expect(isSuspended(world, "eve")).toBe(false);
    applySkipping(world, [unit(99)]);
    expect(world.read("root", "AUDIT.READ", "admin", "0")).toMatch(/WORK\.SKIPPED.*\/99/);
  });
});

describe("a suspended user", () => {
  function suspend(world: World, user: string): World {
    for (const _ of [1, 2]) skipCommandOf(world, user);
    expect(isSuspended(world, user)).toBe(true);
    return world;
  }

  it("can sign in, read, use sessions and end its own suspension, if it is an administrator", () => {
    const world = suspend(new World(), "root");
    expect(world.read("root", "USER.GET", "root")).toContain('"on"');
    for (const line of ["ETCD.SIGNIN hash mark", "SESSION.OPEN", "SESSION.ATTACH none 1 5", "SESSION.RESOLVE none 1"])
      expect(world.as("root", line)).not.toMatch(/suspended/);
    expect(world.as("root", "ONCE id SET a 1")).toMatch(/suspended/);
    retryAll(world);
    expect(world.as("root", "SET a 1")).toBe("OK");
  });

  it("needs the permission for a retry, loses its idle sessions, and leaves no suspension when it is dropped", () => {
    const world = suspend(new World(), "eve");
    expect(world.as("eve", "WORK.RETRY 1 2 3")).toMatch(/NOPERM/);
    world.must("eve", "SESSION.OPEN TIMEOUT 5");
    world.passDeadlines(DAY_MS);
    expect(world.machine.stats).toMatchObject({ sessions: 0, suspended: 1 });
    world.must("root", "USER.DROP eve");
    expect(world.machine.stats.suspended).toBe(0);
  });

  it.each([
    ["", "yes", /approved/, "then"],
    ["", "no", /rejected/, "else"],
    ["AGREE ", "blue", /approved.*blue/s, "then"],
    ["MEDIAN 0 ", "7", /approved.*7/s, "then"],
  ])("keeps the verdict of its %svote with the ballot %s until the retry", (rule, ballot, result, branch) => {
    for (const waitMs of [0, DAY_MS]) {
      const world = new World();
      world.must("mallory", "PANEL.SET board VOTERS root");
      world.must("mallory", `VOTE.OPEN board subject 5000 ${rule}THEN 3 APPEND ran then ELSE 3 APPEND ran else`);
      expect(suspend(world, "mallory").as("root", `VOTE.CAST 1 root ${ballot}`)).toBe("open");
      world.passDeadlines(waitMs);
      expect(world.as("root", "GET ran")).toBe("(nil)");
      retryAll(world);
      for (const ms of [1000, 9000]) {
        world.passDeadlines(ms);
        expect(world.read("root", "VOTE.RESULT", "1")).toMatch(result);
        expect(world.read("root", "GET", "ran")).toBe(`"${branch}"`);
      }
    }
  });

  it("gets no further ballot for a decided vote", () => {
    const world = new World();
    world.must("root", "USER.SET bob +@all");
    world.must("mallory", "PANEL.SET board VOTERS root bob");
    world.must("mallory", "VOTE.OPEN board subject 5000 THRESHOLD 1 AGREE");
    suspend(world, "mallory").must("root", "VOTE.CAST 1 root blue");
    expect(world.as("bob", "VOTE.CAST 1 bob red")).toMatch(/CLOSED vote 1 is decided/);
  });

  it("does not stop log time before the deadline of its vote in an idle cluster", () => {
    const world = new World();
    for (const line of ["PANEL.SET board VOTERS root", "VOTE.OPEN board subject 5000"]) world.must("mallory", line);
    suspend(world, "mallory").passDeadlines(5000);
    expect(world.machine.time).toBe(world.time);
  });
});

it("a module begins after a restore, even if the backup has its suspension", () => {
  let begun = 0;
  const modules = [{ name: "hooks", families: [], begin: () => void begun++ }];
  const old = new Driver({ modules });
  const store = new MemoryStore();
  skipKind(old, "hooks.begin", () => old.commit([]));
  expect([begun, old.machine.stats.suspended]).toEqual([0, 1]);
  restoreAsNew(store, fastDigester, old.machine.snapshot().pieces);
  new Driver({ modules, store }).commit([]);
  expect(begun).toBe(1);
});

it("each acknowledged timer and vote has run once after the retry, whichever work was skipped", () => {
  const users = ["root", "ann", "eve", "mallory"];
  for (let run = 0; run < scaled({ small: 5, all: 20, long: 1000 }); run++) {
    const world = new World();
    const rng = createRng(1000 * SEED + run);
    for (const user of users) {
      world.must("root", `USER.SET for-${user} +@all${{ ann: " TENANT shop", eve: " TENANT noisy" }[user] ?? ""}`);
      world.must(user, `PANEL.SET of-${user} VOTERS for-${user}`);
    }
    const votes: { user: string; key: string; id: string }[] = [];
    const cast = (): void => {
      const { id, key, user } = rng.pick(votes.slice(-8));
      const mustWait = isSuspended(world, user);
      const before = world.read(user, "GET", key);
      world.as(`for-${user}`, `VOTE.CAST ${id} for-${user} ${rng.pick(["yes", "no"])}`);
      if (mustWait) expect(world.read(user, "GET", key), `${key} of the suspended ${user}`).toBe(before);
    };
    const sent: { user: string; key: string; isAcknowledged: boolean }[] = [];
    const act = (): void => {
      const user = rng.pick(users);
      const key = world.newName();
      const ms = 1 + rng.integer(20_000);
      const line = rng.pick([
        `TIMER.SET ${key} ${ms} INCR ${key}`,
        `VOTE.OPEN of-${user} ${key} ${ms} THEN 2 INCR ${key} ELSE 2 INCR ${key}`,
      ]);
      const reply = world.as(user, line);
      const isAcknowledged = !reply.startsWith("(error)");
      sent.push({ user, key, isAcknowledged });
      if (isAcknowledged && line.startsWith("VOTE")) votes.push({ user, key, id: reply.split(" ")[1]! });
      if (votes.length > 0 && rng.chance(0.2)) cast();
      world.passDeadlines(rng.chance(0.02) ? DAY_MS : rng.integer(1000));
    };
    for (let step = 0; step < 80; step++) {
      skipping(world, () => rng.chance(0.15), act);
      if (rng.chance(0.3)) world.must("root", `WORK.RETRY ${rng.integer(1 + step)}`);
    }
    while (world.machine.stats.suspended > 0) retryAll(world);
    world.passDeadlines(60_000);
    expect(world.read("root", "AUDIT.READ", "admin", "0")).toContain("USER.SUSPENDED");
    expect(sent.some(({ isAcknowledged }) => isAcknowledged)).toBe(true);
    for (const { isAcknowledged, key, user } of sent)
      expect(world.read(user, "GET", key), `${key} of ${user} in run ${run}`).toBe(isAcknowledged ? '"1"' : "(nil)");
  }
});
