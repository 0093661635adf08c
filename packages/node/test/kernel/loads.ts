// The worst input of each kind of work that no command contains.
import { encoded } from "@quorate/test-kit/driver";
import { SLOWEST } from "../../../../services/ledger/test/wallet.ts";
import { COMMANDS, copiesOf, EXAMPLES, type Example, FAMILIES, withWord } from "./examples.ts";
import { DUE_MS, World } from "./world.ts";

export interface Load {
  /** Only a user outside of tenants can cause it. */
  readonly isOutsideTenants?: boolean;
  /** Leaves `count` units of the work for the commits of the next `DUE_MS`. */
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

/** By the kind of deadline. */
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

/** The first example that leaves a deadline of this kind. */
function derivedLoad(kind: string): readonly [string, Load][] {
  const { module } = COMMANDS.deadlines.get(kind)!;
  const example = EXAMPLES.filter(({ command }) => command.module === module).find(({ lines }) => {
    const [world, kinds] = [new World(), new Set<string>()];
    world.machine.observer.begun = (_, begun) => void kinds.add(begun);
    world.all("mallory", lines);
    world.passDeadlines(DUE_MS);
    return kinds.has(kind);
  });
  return example === undefined ? [] : [[kind, loadOf([example])]];
}

/** By the kind of deadline. A kind without a written load gets one from the examples of its module. */
export const DEADLINE_LOADS: Readonly<Record<string, Load>> = Object.fromEntries(
  [...COMMANDS.deadlines.keys()].flatMap((kind) => (kind in WRITTEN ? [[kind, WRITTEN[kind]!]] : derivedLoad(kind))),
);

/** Copies of the examples. A long filler takes the place of their last plain word. */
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

/** By the family of commands. */
export const FAMILY_LOADS: Readonly<Record<string, Load>> = Object.fromEntries(
  FAMILIES.map((family) => [`family ${family}`, loadOf(EXAMPLES.filter(({ command }) => command.family === family))]),
);

const LARGE = "word ".repeat(2000);

/** By the kind of work. It runs in the commit of the last command. */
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
      world.as("root", "EVICTION.SET 5000 volatile-lru");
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
