// Each pair of loads, together with each event in the life of their owner, leaves a consistent state.
import { MemoryStore, varint } from "@quorate/machine";
import { SEED, scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { DEADLINE_LOADS, DUE_MS, hostileUserOf, UPKEEP_LOADS, World } from "./loads.ts";

const CONFIG = { deadlinesPerCommit: 3, stepsPerCommit: 20_000, reclaimPerCommit: 8 };
const LOADS = Object.entries({ ...DEADLINE_LOADS, ...UPKEEP_LOADS });
const USERS = ["eve", "mallory"];

const dropUsers = (world: World): void => {
  for (const user of USERS) world.must("root", `USER.DROP ${user} CASCADE`);
};

const EVENTS: Readonly<Record<string, (world: World) => void>> = {
  expiry: (world) => world.passDeadlines(DUE_MS),
  flush(world) {
    for (const user of USERS) world.as(user, "FLUSHALL");
  },
  namesakes(world) {
    dropUsers(world);
    for (const user of USERS) world.create(user);
  },
  "a removed tenant"(world) {
    dropUsers(world);
    world.must("root", "TENANT.DROP noisy");
    world.must("root", "TENANT.SET noisy");
    for (const user of USERS) world.create(user);
  },
};

const PAIRS = LOADS.flatMap((one, at) => LOADS.slice(at).map((other) => [one, other] as const));
const STRIDE = scaled({ small: 41, all: 3, long: 1 });

/** The records, usage and deadlines of the first tenant `noisy`, whose database is 17. */
const isOfTenant = (key: string): boolean =>
  ["u", "o", "x", "qn", "qt"].some((kind) => key.startsWith(kind + varint(17)));
/** Their ids are the places of their creation. `ann` has 2. */
const isOfFirstUsers = (key: string): boolean => [3, 4].some((id) => key.startsWith(`qo${varint(2 * id)}`));

it.each(Object.entries(EVENTS))("pairs of loads leave a consistent state after %s", (event, happen) => {
  for (const [[oneKind, one], [otherKind, other]] of PAIRS.filter(
    (_, at) => (at + SEED + event.length) % STRIDE === 0,
  )) {
    const what = `${oneKind} and ${otherKind}`;
    const [steady, restarted] = [false, true].map((restarts) => {
      const store = new MemoryStore();
      let world = new World(CONFIG, store);
      const restart = (): void => {
        if (!restarts) return;
        world.machine.flush();
        world = Object.assign(new World(CONFIG, store), { time: world.time, nextDeadline: world.nextDeadline });
      };
      // Reads between the units of a commit change nothing.
      if (restarts) world.paused = () => void world.query(["SCAN", "0"]);
      one.arm(world, hostileUserOf(one), 4);
      other.arm(world, "mallory", 4);
      // A new driver would not know that it has to resume.
      world.commit([]);
      restart();
      happen(world);
      restart();
      world.passDeadlines(1000);
      expect(world.miscounted(), what).toEqual([]);
      const keys = world.entries().map(([key]) => key);
      if (event === "a removed tenant") expect(keys.filter(isOfTenant), what).toEqual([]);
      if (event === "a removed tenant" || event === "namesakes") {
        expect(keys.filter(isOfFirstUsers), what).toEqual([]);
        expect(world.machine.census.journals, what).toEqual([]);
      }
      if (event === "namesakes") expect(world.read("eve", "TIMER.LIST"), what).toBe("(empty array)");
      world.passDeadlines(4 * DUE_MS);
      return world;
    });
    expect(restarted!.machine.digest, what).toBe(steady!.machine.digest);
    expect(steady!.read("root", "WORK.LIST"), what).toBe("(empty array)");
    expect(steady!.miscounted(), what).toEqual([]);
    expect(steady!.machine.census.sessions, what).toBe(0);
  }
});
