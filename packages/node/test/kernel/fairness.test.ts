// The backlog of one owner does not delay the deadlines of another one.
import { MemoryStore } from "@quorate/machine";
import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { BACKGROUND_LOADS, DEADLINE_LOADS, FAMILY_LOADS, hostileUserOf } from "./loads.ts";
import { DUE_MS, World } from "./world.ts";

/** Limits under which a commit does little work, so that 60 deadlines that are due together already take several commits. */
const CONFIG = { backgroundStepsPerCommit: 400, timersPerCommit: 8, stepsPerCommit: 20_000 };

const FAMILY_COPIES = scaled({ small: 1, all: 8, long: 60 });

/**
 * Sets timers and a lock for the user `ann`. Their deadlines are due just after the many deadlines of another user, which must
 * not delay them.
 */
function armVictim(world: World, timers: number): void {
  world.many("ann", timers, (name) => ["TIMER.SET", name, String(DUE_MS + 5), "INCR", "done"]);
  world.must("ann", `LOCK.TRY lock first ${DUE_MS + 5}`);
  world.must("ann", `LOCK.WAIT lock second ${9 * DUE_MS} ${9 * DUE_MS}`);
}

function expectServedAfterTwoCommits(world: World, timers: number): void {
  world.time += DUE_MS + 10;
  for (let commit = 0; commit < 2; commit++, world.time++) world.commit([]);
  expect(world.read("ann", "GET", "done")).toBe(`"${timers}"`);
  expect(world.read("ann", "LOCK.HOLDER", "lock")).toContain("second");
}

const LOADS = Object.entries({ ...DEADLINE_LOADS, ...BACKGROUND_LOADS, ...FAMILY_LOADS });

// The load of eviction sets a limit for all tenants.
it.each(LOADS.filter(([kind]) => kind !== "eviction"))(
  "beside a backlog of %s, the lock and the timers of another tenant run within two commits",
  (kind, load) => {
    const world = new World(CONFIG);
    armVictim(world, 2);
    load.arm(world, hostileUserOf(load), kind.startsWith("family") ? FAMILY_COPIES : 60);
    expectServedAfterTwoCommits(world, 2);
  },
);

// A tenth of the default limits.
it.each(Object.entries({ ...DEADLINE_LOADS, ...BACKGROUND_LOADS }))(
  "in Byzantine mode, a member serves its clients while the cluster works off the %s that it has logged",
  (_, load) => {
    const world = new World({ stepsPerSecond: 200_000, stepsPerCommit: 100_000 }, new MemoryStore(), true);
    load.arm(world, "", 40);
    const served = [0, DUE_MS].map((pause) => {
      world.time += pause;
      // The commands of the load itself may have used the rate limit.
      world.time += Math.max(...world.machine.stats.rateLimitWaitMs!.values());
      let count = 0;
      for (let commit = 0; commit < 50; commit++, world.time += 20) if (world.run("DEL", "a").kind !== "error") count++;
      return count;
    });
    expect(Math.min(...served)).toBeGreaterThan(40);
  },
);

it("all cheap timers of a tenant run between two large timers of another one", () => {
  const world = new World({ stepsPerCommit: 20_000 });
  armVictim(world, 50);
  world.many("eve", 10, (name) => ["TIMER.SET", name, String(DUE_MS), "EVAL", "for i = 1, 1000000 do end", "0"]);
  expectServedAfterTwoCommits(world, 50);
  expect(world.read("eve", "TIMER.LIST")).toContain('"k');
});

it("a timer that becomes due during a backlog of large timers runs before the next large one", () => {
  const world = new World({ stepsPerCommit: 20_000 });
  world.must("ann", "TIMER.SET job 2 SET done 1");
  world.many("eve", 3, (name) => ["TIMER.SET", name, "1", "EVAL", "for i = 1, 1000000 do end", "0"]);
  world.passDeadlines(2);
  expect(world.read("ann", "GET", "done")).toBe('"1"');
});

it("a tenant without steps asks for no commit until it has steps again, or a higher quota", () => {
  const world = new World();
  world.must("root", "TENANT.SET noisy STEPS 1000");
  world.many("eve", 2, (name) => ["TIMER.SET", name, "1", "EVAL", "for i = 1, 1000000 do end", "0"]);
  world.passDeadlines(10);
  expect(world.nextDeadline).toBeGreaterThan(world.time + 10_000);
  world.must("root", "TENANT.SET noisy STEPS 0");
  expect(world.nextDeadline).toBe(world.time + 1);
});
