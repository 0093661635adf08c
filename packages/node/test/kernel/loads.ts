// A machine with all services, and a load for each kind of work that no command contains. The checks of the kernel share them.
import { type CommandDefinition, type MachineConfig, MemoryStore, NO_KEYS, OK, printReply } from "@quorate/machine";
import { searchModule } from "@quorate/search/module";
import { clusterOf, Driver, encoded, moduleOf } from "@quorate/test-kit/driver";
import { presenceModule } from "../../../../examples/presence/presence.ts";
import { moduleFor } from "../../../../services/ledger/test/module/driver.ts";
import { COUNTER, Wallet } from "../../../../services/ledger/test/wallet.ts";
import { Key } from "../../../machine/test/polls/fixtures.ts";

/** All loads are due after this time. */
export const DUE_MS = 60_000;
const HASH = "scrypt$15$8$1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNo";

/** Only a ledger with stake sets this deadline itself. */
const armStake: CommandDefinition = {
  name: "ARM.STAKE",
  arity: 2,
  flags: ["write"],
  keys: NO_KEYS,
  summary: "",
  syntax: "",
  examples: [],
  run(context, [id]) {
    context.records({ name: "ledger" }).setDeadline("ledger.stake", id!, context.time + DUE_MS);
    return OK;
  },
};

export const MODULES = [
  searchModule,
  moduleFor([new Wallet(1)], { emptyBlockSeconds: DUE_MS / 1000 }),
  presenceModule,
  moduleOf({ name: "arm", title: "", commands: [armStake] }),
];

/** `root` administers. `ann` is in the tenant `shop`, `eve` in the tenant `noisy`, and `mallory` in none. */
export class World extends Driver {
  readonly wallet = new Wallet(1);
  #names = 0;

  constructor(config: Partial<MachineConfig> = {}, store = new MemoryStore()) {
    super({ config, store, modules: MODULES, cluster: { ...clusterOf(1), verify: () => true } });
    if (this.machine.index > 0) return;
    this.must("", `USER.SET root HASH ${HASH} +@all`);
    for (const line of ["TENANT.SET shop", "TENANT.SET noisy", "USER.SET ann +@all TENANT shop"])
      this.must("root", line);
    for (const user of ["eve", "mallory"]) this.create(user);
  }

  create(user: string): string {
    const tenant = user === "eve" ? "TENANT noisy" : "";
    return this.as("root", `USER.SET ${user} +@all -@admin KEY ${new Key(1).voter.slice(4)} ${tenant}`);
  }

  as(user: string, line: string): string {
    this.user = user;
    return this.cli(line);
  }

  must(user: string, line: string): string {
    const reply = this.as(user, line);
    if (reply.startsWith("(error)")) throw new Error(`${user}: ${line}: ${reply}`);
    return reply;
  }

  read(user: string, ...words: string[]): string {
    this.user = user;
    const reply = this.query(words);
    return "kind" in reply ? printReply(reply) : "deadline";
  }

  /** Runs so many commands in one commit. Each gets a name that no earlier one had. */
  many(user: string, count: number, wordsOf: (name: string) => readonly string[]): void {
    this.user = user;
    this.commit(Array.from({ length: count }, () => wordsOf(this.newName())));
  }

  newName(): string {
    return `k${this.#names++}`;
  }
}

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
  const [first, ...others] = Array.from({ length: count + 1 }, () => world.wallet.sign({ to: COUNTER }).raw);
  world.user = user;
  world.commit([...others, ...(wakes ? [first!] : [])].map((raw) => ["ETH.SEND", raw, "PARK"]));
}

/** By the kind of deadline. */
export const DEADLINE_LOADS: Readonly<Record<string, Load>> = {
  "keys.expiry": {
    arm(world, user, count) {
      index(world, user);
      const script = `redis.call('hset', KEYS[1], 'text', 'a b', 'f', 1) redis.call('hpexpire', KEYS[1], ${due}, 'fields', 1, 'f')
        redis.call('hset', KEYS[2], 'text', 'c d') redis.call('pexpire', KEYS[2], ${due})`;
      world.many(user, count, (name) => ["EVAL", script, "2", name, `${name}x`]);
    },
  },
  "locks.end": {
    arm(world, user, count) {
      const script = `redis.call('lock.try', KEYS[1], 'a', ${due}) redis.call('lock.wait', KEYS[1], 'b', ${due}, ${3 * DUE_MS})`;
      world.many(user, count, (name) => ["EVAL", script, "1", name]);
    },
  },
  "timers.run": {
    arm: (world, user, count) => world.many(user, count, (name) => ["TIMER.SET", name, due, "EVAL", SLOW, "0"]),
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
      world.apply(
        ids.map((id) => encoded(["ECHO", "kept"], { user, session: { id, sequence: 1, acknowledgedUpTo: 0 } })),
      );
    },
  },
  "replies.once": {
    arm: (world, user, count) => world.many(user, count, (name) => ["ONCE", name, "PX", due, "ECHO", "kept"]),
  },
  "replies.signed": {
    arm(world, user, count) {
      const signed = () => ({
        user,
        notAfter: world.time + DUE_MS - 1,
        clientSignature: Buffer.alloc(64, `${world.newName()} `),
      });
      world.apply(Array.from({ length: count }, () => encoded(["ECHO", "kept"], signed())));
    },
  },
  "parts.end": { arm: (world, _, count) => world.many("", count, (name) => ["PART", name, "0", "2", "bytes"]) },
  "users.release": {
    arm(world, _, count) {
      world.create("gone");
      world.many("gone", count, (name) => ["TIMER.SET", name, String(9 * DUE_MS), "DEL", name]);
      world.as("root", "USER.DROP gone");
    },
  },
  "ledger.block": { isOutsideTenants: true, arm: (world, user) => park(world, user, 0, true) },
  "ledger.stake": {
    isOutsideTenants: true,
    arm: (world, user, count) => world.many(user, count, (name) => ["ARM.STAKE", name]),
  },
  "ledger.ready": { isOutsideTenants: true, arm: (world, user, count) => park(world, user, count, true) },
  "ledger.parked": { isOutsideTenants: true, arm: (world, user, count) => park(world, user, count, false) },
  "presence.loss": {
    arm: (world, user, count) => world.many(user, count, (name) => ["PRESENCE.BEAT", name, due]),
  },
};

const LARGE = "word ".repeat(2000);

/** By the kind of work. It runs in the commit of the last command. */
export const UPKEEP_LOADS: Readonly<Record<string, Load>> = {
  projection: {
    arm(world, user, count) {
      world.many(user, count, (name) => ["HSET", name, "text", LARGE]);
      world.as(user, "FT.CREATE words ON HASH PREFIX 1 k SCHEMA text TEXT");
    },
  },
  journal: {
    arm(world, user, count) {
      world.many(user, count, (name) => ["SET", name, LARGE]);
      world.as(user, "FEED.CREATE changes PREFIX k");
    },
  },
  notes: {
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
