// The worst input for each kind of work that runs outside of a command, such as deadlines and background work.
import { encoded } from "@quorate/test-kit/driver";
import { SLOWEST } from "../../../../services/ledger/test/wallet.ts";
import { COMMANDS, copiesOf, EXAMPLES, type Example, FAMILIES, withWord } from "./examples.ts";
import { DUE_MS, World } from "./world.ts";

export interface Load {
  /** Whether only a user who belongs to no tenant can cause this kind of background work. */
  readonly isOutsideTenants?: boolean;
  /**
   * Runs commands as `user` that set up `count` items of this kind of background work, such as keys that expire. The state
   * machine must then do that work within `DUE_MS`.
   */
  arm(world: World, user: string, count: number): void;
}

const SLOW = "for i = 1, 20000 do end return redis.call('incr', 'runs')";
const due = String(DUE_MS);

function index(world: World, user: string): void {
  world.as(user, "FT.CREATE words ON HASH PREFIX 1 k SCHEMA text TEXT");
  world.as(user, "FEED.CREATE changes PREFIX k");
}

function park(world: World, user: string, count: number, wakes: boolean): void {
  const [first, ...others] = Array.from(
    { length: count + 1 },
    () => world.wallet.sign({ to: SLOWEST, gas: 40_000 }).raw,
  );
  world.all(
    user,
    [...others, ...(wakes ? [first!] : [])].map((raw) => ["ETH.SEND", raw, "PARK"]),
  );
}

/** A member reports the subscribers of a user, and then fails. */
const FAILED_SERVER: Load = {
  isOutsideTenants: true,
  arm(world, _, count) {
    const series = world.newName();
    let number = 0;
    world.many("", count, (name) => [
      "SUBSCRIBERS.REPORT",
      "",
      series,
      String(++number),
      "0",
      "pattern",
      `${name}?`,
      "1",
    ]);
    world.all("", [["SUBSCRIBERS.DOUBT", "0", series]]);
  },
};

/**
 * The hand-written loads, keyed by the kind of deadline. Each load sets up many deadlines of its kind, with the most expensive
 * work that a user can cause.
 */
const WRITTEN: Readonly<Record<string, Load>> = {
  "keys.expiry": {
    arm(world, user, count) {
      index(world, user);
      const script = `redis.call('hset', KEYS[1], 'text', 'a b', 'f', ARGV[1]) redis.call('hpexpire', KEYS[1], ${due}, 'fields', 1, 'f')
        redis.call('hset', KEYS[2], 'text', 'c d') redis.call('pexpire', KEYS[2], ${due})`;
      world.many(user, count, (name) => ["EVAL", script, "2", name, `${name}x`, world.filler]);
    },
  },
  "locks.end": {
    arm: (world, user, count) => world.many(user, count, (name) => ["LOCK.TRY", name, world.filler, due]),
  },
  "locks.handover": {
    arm(world, user, count) {
      const script = `redis.call('lock.try', KEYS[1], 'a', ${due}) redis.call('lock.wait', KEYS[1], ARGV[1], ${due}, ${3 * DUE_MS})`;
      world.many(user, count, (name) => ["EVAL", script, "1", name, world.filler]);
    },
  },
  "timers.run": {
    arm: (world, user, count) =>
      world.many(user, count, (name) => ["TIMER.SET", name, due, "EVAL", SLOW, "0", world.filler]),
  },
  "votes.end": {
    arm(world, user, count) {
      world.as(user, `PANEL.SET of-${user} VOTERS ${user}`);
      world.many(user, count, (name) => [
        "VOTE.OPEN",
        `of-${user}`,
        name,
        due,
        "KEEP",
        due,
        "ELSE",
        "3",
        "EVAL",
        SLOW,
        "0",
      ]);
    },
  },
  "replies.idle": {
    arm(world, user, count) {
      world.user = user;
      const opened = world.commit(Array.from({ length: count }, () => ["SESSION.OPEN", "TIMEOUT", due]));
      const ids = opened.flatMap((reply) => (reply.kind === "bulk" ? reply.value : []));
      world.submit(
        ids.map((id) => encoded(["ECHO", world.filler], { user, session: { id, sequence: 1, acknowledgedUpTo: 0 } })),
      );
    },
  },
  "replies.once": {
    arm: (world, user, count) => world.many(user, count, (name) => ["ONCE", name, "PX", due, "ECHO", world.filler]),
  },
  "replies.signed": {
    arm(world, user, count) {
      const signed = () => ({
        user,
        notAfter: world.time + DUE_MS - 1,
        clientSignature: Buffer.alloc(64, `${world.newName()} `),
      });
      world.submit(Array.from({ length: count }, () => encoded(["ECHO", world.filler], signed())));
    },
  },
  "parts.end": { arm: (world, _, count) => world.many("", count, (name) => ["PART", name, "0", "2", world.filler]) },
  "users.release": {
    arm(world, _, count) {
      world.create("gone");
      world.many("gone", count, (name) => ["TIMER.SET", name, String(9 * DUE_MS), "DEL", world.filler]);
      world.as("root", "USER.DROP gone");
    },
  },
  "redis.sync": {
    isOutsideTenants: true,
    arm(world, user, count) {
      // Only an administrator can add a reader. The end of the last reader removes all bytes of the feed.
      world.many(user && "root", count, (name) => ["SYNC.OPEN", name.slice(1)]);
      world.many(user, count, (name) => ["SET", name, world.filler]);
    },
  },
  "redis.subscribers-check": FAILED_SERVER,
  "redis.subscribers-end": FAILED_SERVER,
  "etcd.deletion": {
    arm(world, user, count) {
      // The first 256 keys of a deletion need no deadline.
      const puts = Array.from({ length: 256 + count }, () => ["ETCD.PUT", `gone${world.newName()}`, "v"]);
      world.all(user, [...puts, ["ETCD.DELETE", "gone", "END", "gonf", "LAZY"]]);
    },
  },
  "etcd.token": { arm: (world, user, count) => world.many("root", count, (name) => ["ARM.TOKEN", user, name]) },
  "ledger.block": { isOutsideTenants: true, arm: (world, user) => park(world, user, 0, true) },
  "ledger.stake": {
    isOutsideTenants: true,
    arm: (world, user, count) => world.many(user, count, (name) => ["ARM.STAKE", name]),
  },
  "ledger.ready": { isOutsideTenants: true, arm: (world, user, count) => park(world, user, count, true) },
  "ledger.parked": { isOutsideTenants: true, arm: (world, user, count) => park(world, user, count, false) },
};

/**
 * Builds a test load (commands that set many deadlines) for a kind of deadline that has no hand-written load in `WRITTEN`. The
 * load repeats the first documented example of the kind's module that sets such a deadline. Returns a list with one pair of the
 * kind and its load, or an empty list if there is no such example.
 */
function derivedLoad(kind: string): readonly [string, Load][] {
  const { module } = COMMANDS.deadlines.get(kind)!;
  const ofModule = EXAMPLES.filter(({ command }) => command.module === module);
  // Each attempt needs a new machine. So if the kind is named after a family, only that family is searched.
  const ofFamily = ofModule.filter(({ command }) => kind === `${module}.${command.family}`);
  const example = (ofFamily.length > 0 ? ofFamily : ofModule).find(({ lines }) => {
    const world = new World();
    const kinds = new Set<string>();
    world.machine.observer.begun = (_, begun) => void kinds.add(begun);
    world.all("mallory", lines);
    world.passDeadlines(DUE_MS);
    return kinds.has(kind);
  });
  return example === undefined ? [] : [[kind, loadOf([example])]];
}

/**
 * For each kind of deadline, a load that sets up many deadlines of that kind. If no such load is written by hand, it is derived
 * from the documented examples of the kind's module.
 */
export const DEADLINE_LOADS: Readonly<Record<string, Load>> = Object.fromEntries(
  [...COMMANDS.deadlines.keys()].flatMap((kind) => (kind in WRITTEN ? [[kind, WRITTEN[kind]!]] : derivedLoad(kind))),
);

/**
 * Returns a load that runs many copies of these documented examples, each on its own keys. If the test has set a long
 * `world.filler`, that text replaces the last lower-case argument of each example, so that the copies store large values.
 */
function loadOf(examples: readonly Example[]): Load {
  return {
    isOutsideTenants: !examples.some(({ command }) => command.isForTenants),
    arm(world, user, count) {
      for (const { lines } of examples) {
        const text = lines.flatMap((words) => words.slice(2)).findLast((word) => /^[a-z]+$/.test(word));
        const filled = text === undefined || world.filler.length < 100 ? lines : withWord(lines, text, world.filler);
        world.all(
          user,
          copiesOf(filled, count, () => world.newName()),
        );
      }
    },
  };
}

/** For each family of commands, a load that runs many copies of the family's documented examples. */
export const FAMILY_LOADS: Readonly<Record<string, Load>> = Object.fromEntries(
  FAMILIES.map((family) => [`family ${family}`, loadOf(EXAMPLES.filter(({ command }) => command.family === family))]),
);

const LARGE = "word ".repeat(2000);

/**
 * For each kind of background work, such as building a search index, a load that causes much of that work. The work runs in the
 * commit of the load's last command.
 */
export const BACKGROUND_LOADS: Readonly<Record<string, Load>> = {
  "derived-index": {
    arm(world, user, count) {
      world.many(user, count, (name) => ["HSET", name, "text", LARGE, "other", world.filler]);
      world.as(user, "FT.CREATE words ON HASH PREFIX 1 k SCHEMA text TEXT");
    },
  },
  "change-capture": {
    arm(world, user, count) {
      world.many(user, count, (name) => ["SET", name, LARGE]);
      world.as(user, "FEED.CREATE changes PREFIX k");
    },
  },
  "change-records": {
    arm(world, user, count) {
      world.as(user, "FEED.CREATE changes PREFIX k");
      world.many(user, count, (name) => ["SET", name, "1"]);
    },
  },
  eviction: {
    arm(world, user, count) {
      world.many(user, count, (name) => ["SET", name, LARGE, "PX", String(9 * DUE_MS)]);
      world.as("root", "SETTING.SET memory-limit 5000 volatile-lru");
    },
  },
  garbage: {
    arm(world, user, count) {
      world.many(user, count, (name) => ["SET", name, LARGE]);
      world.as(user, "FLUSHDB");
    },
  },
  "ledger.endCommit": { isOutsideTenants: true, arm: (world, user) => park(world, user, 0, true) },
};

export const hostileUserOf = ({ isOutsideTenants }: Load): string => (isOutsideTenants === true ? "mallory" : "eve");
