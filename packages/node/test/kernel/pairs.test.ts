// Tests how features interact, with pairs of loads, pairs of commands, and pairs of users.
import { DATABASES, keysOf, MemoryStore, printReply, varint } from "@quorate/machine";
import { SEED, scaled } from "@quorate/test-kit";
import { encoded } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { copiesOf, EXAMPLES, type Example, grown, subjectsOf, userOf, withWord } from "./examples.ts";
import { BACKGROUND_LOADS, DEADLINE_LOADS, FAMILY_LOADS, hostileUserOf } from "./loads.ts";
import { DUE_MS, World } from "./world.ts";

const CONFIG = { backgroundStepsPerCommit: 400, timersPerCommit: 3, stepsPerCommit: 20_000 };
const LOADS = Object.entries({ ...DEADLINE_LOADS, ...BACKGROUND_LOADS, ...FAMILY_LOADS });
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

/**
 * The number of times that the test repeats its runs, each time with a different pairing of the loads. A load is a set of
 * commands that cause background work, and each run combines two loads. In one repetition, each load is once the first and once
 * the second of a pair.
 */
const ROUNDS = scaled({ small: 1, all: 1, long: LOADS.length });
const STRIDE = scaled({ small: 25, all: 1, long: 1 });

const pairsOf = (round: number) =>
  LOADS.map((one, at) => [one, LOADS[(at + round) % LOADS.length]!] as const).filter(
    (_, at) => (at + round) % STRIDE === 0,
  );

/**
 * Whether a store key holds a record, a usage count or a deadline of the tenant `noisy` as it was first created, with database
 * 17. Some tests drop this tenant and create a new one with the same name.
 */
const isOfTenant = (key: string): boolean =>
  ["u", "o", "x", "qn", "qs", "qt"].some((kind) => key.startsWith(kind + varint(17)));
/**
 * Whether a store key holds a usage count of the test users `eve` or `mallory` as they were first created. Some tests drop these
 * users and create new ones with the same names. Ids are assigned in order of creation and `ann` has 2, so the original `eve` and
 * `mallory` have the ids 3 and 4.
 */
const isOfFirstUsers = (key: string): boolean => [3, 4].some((id) => key.startsWith(`qo${varint(2 * id)}`));

it.each(Object.entries(EVENTS))("pairs of loads leave a consistent state after %s", (event, happen) => {
  const pairs = Array.from({ length: ROUNDS }, (_, round) => pairsOf(round + SEED + event.length)).flat();
  for (const [[oneKind, one], [otherKind, other]] of pairs) {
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
      // In the first second after a command, background work has only a small share.
      world.passDeadlines(2000);
      expect(world.miscounted(), what).toEqual([]);
      const keys = world.entries().map(([key]) => key);
      if (event === "a removed tenant") expect(keys.filter(isOfTenant), what).toEqual([]);
      if (event === "a removed tenant" || event === "namesakes") {
        expect(keys.filter(isOfFirstUsers), what).toEqual([]);
        // The feed for replicas of Redis belongs to no dropped user, and has a capture in each database.
        expect(world.machine.stats.captures, what).toHaveLength(what.includes("redis.sync") ? DATABASES : 0);
      }
      if (event === "namesakes") expect(world.read("eve", "TIMER.LIST"), what).toBe("(empty array)");
      world.passDeadlines(11 * DUE_MS);
      return world;
    });
    expect(restarted!.machine.digest, what).toBe(steady!.machine.digest);
    expect(steady!.read("root", "WORK.LIST"), what).toBe("(empty array)");
    expect([steady!.miscounted(), steady!.machine.stats.sessions], what).toEqual([[], 0]);
  }
});

const OF_USERS = EXAMPLES.filter((example) => userOf(example) !== "root");
const sample = <Item>(items: readonly Item[], stride: number): Item[] =>
  items.filter((_, at) => (at + SEED) % stride === 0);

it("two writes of a large collection in one commit leave no record after a flush", () => {
  const writes = OF_USERS.filter(({ command }) => command.flags.includes("write") && command.isForTenants);
  const keysOfLast = ({ command, lines }: Example) => keysOf(command.keys, lines.at(-1)!);
  const movers = [
    ...new Map(writes.filter((each) => keysOfLast(each).length > 1).map((each) => [each.command, each])).values(),
  ];
  const isOfCollection = ({ lines }: Example): boolean =>
    grown(lines.slice(0, -1), 1).some((words, at) => words !== lines[at]);
  const firsts = writes.filter((each) => isOfCollection(each) && keysOfLast(each).length === 1);
  for (const first of sample(firsts, scaled({ small: 100, all: 1, long: 1 }))) {
    const world = new World({ backgroundStepsPerCommit: 400 });
    const key = keysOfLast(first)[0]!;
    const last = first.lines.at(-1)!;
    // Only a command that takes the collection as its source matters.
    const seconds = movers.flatMap((mover) =>
      keysOfLast(mover).flatMap((source) => {
        const [words] = withWord(mover.lines.slice(-1), source, key);
        world.all("eve", [["FLUSHALL"], ...first.lines.slice(0, -1)]);
        const { keys } = world.machine.stats;
        world.all("eve", [words!]);
        return world.machine.stats.keys > keys ? [words!] : [];
      }),
    );
    const large = grown(first.lines.slice(0, -1), 1500);
    for (const second of seconds) {
      world.all("eve", [["FLUSHALL"], ...large]);
      // A range up to the last element becomes a short one.
      world.all("eve", [last.map((word) => (word === "-1" ? "2" : word)), second]);
    }
    world.all("eve", [["FLUSHALL"]]);
    world.passDeadlines(DUE_MS);
    expect(world.entries().filter(([record]) => "gkn".includes(record[0]!)).length, last.join(" ")).toBe(0);
  }
});

it.each(
  LOADS.filter(([kind, load]) => load.isOutsideTenants !== true && kind !== "parts.end" && kind !== "users.release"),
)("the quota of a tenant bounds what it stores with %s", (_, load) => {
  const QUOTA = 50_000;
  const world = new World();
  world.must("root", `TENANT.SET noisy BYTES ${QUOTA}`);
  world.filler = "x".repeat(QUOTA / 2);
  load.arm(world, "eve", scaled({ small: 12, all: 20, long: 100 }));
  world.passDeadlines(1000);
  // The change log has its own limit. A quota tolerates twice its size, and feeds have as much again.
  const size = world.entries().reduce((sum, [key, record]) => sum + (key[0] === "l" ? 0 : record.length), 0);
  expect(size).toBeLessThan(4 * QUOTA);
});

it("a reader of all keys changes neither the reply nor the steps of a write of a key", () => {
  const writes = OF_USERS.filter(
    ({ command, lines }) => lines.some((words) => subjectsOf(words).length > 0) && command.runsScript !== true,
  );
  for (const { lines } of sample(writes, scaled({ small: 50, all: 1, long: 1 }))) {
    const [alone, beside] = [[], lines].map((attempts) => {
      const world = new World();
      world.must("root", "USER.SET reader +@all -@admin resetkeys %R~*");
      const replies = world.all(
        "reader",
        copiesOf(attempts, 1, () => "-of-reader"),
      );
      // The random numbers of a command follow from its commit, and both worlds have the same commits.
      return { world, isAccepted: replies.some(({ kind }) => kind !== "error") };
    });
    if (!beside!.isAccepted) continue;
    const writesOfKeys = lines.filter((words) => {
      const { flags, keys } = alone!.world.machine.commands.get(words[0]!.toLowerCase())!;
      return flags.includes("write") && keysOf(keys, words).length > 0;
    });
    const [expected, found] = [alone!, beside!].map(({ world }) =>
      writesOfKeys.map((words) => world.costOf("mallory", words)),
    );
    expect(found, lines.join("; ")).toEqual(expected);
  }
});

it("a new user with the name of a dropped one gets the replies of a stranger", () => {
  const stories = OF_USERS.filter(
    ({ command, lines }) => lines.length > 1 && keysOf(command.keys, lines.at(-1)!).length === 0,
  );
  for (const { lines } of sample(stories, scaled({ small: 16, all: 1, long: 1 }))) {
    const [namesake, stranger] = ["mallory", "trent"].map((user) => {
      const world = new World();
      for (const words of lines.slice(0, -1)) world.all("mallory", [words]);
      // In one commit, because the next one removes what the user has left.
      const replacement = ["USER.DROP mallory CASCADE", `USER.SET ${user} +@all -@admin`].map((line) =>
        encoded(line.split(" ")),
      );
      return printReply(world.submit([...replacement, encoded(lines.at(-1)!, { user })])[2]!).replaceAll(
        "trent",
        "mallory",
      );
    });
    expect(namesake, lines.join("; ")).toBe(stranger);
  }
});

it("a user without rules gets the same replies, whatever the keys contain", () => {
  const ofKeys = OF_USERS.filter(
    ({ command, lines }) => lines.length > 1 && keysOf(command.keys, lines.at(-1)!).length > 0,
  );
  for (const { command, lines } of sample(ofKeys, scaled({ small: 30, all: 1, long: 1 }))) {
    // `WATCH` and `FENCE` belong to a connection. They tell only whether a key has changed, or a token holds.
    if (command.categories.includes("connection")) continue;
    const last = lines.at(-1)!;
    const [filled, empty] = [lines.slice(0, -1), []].map((setup) => {
      const world = new World();
      world.must("root", "USER.SET newcomer");
      world.all("mallory", setup);
      // A part of a command can be valid, and need fewer permissions.
      return world.all(
        "newcomer",
        last.map((_, at) => last.slice(0, at + 1)),
      );
    });
    expect(filled, last.join(" ")).toEqual(empty);
  }
});
