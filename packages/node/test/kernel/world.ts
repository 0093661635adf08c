// A machine with all services, for the checks of the kernel. Each module gets all checks from its examples.
import { type RecoverKey, recoverKey } from "@quorate/evm";
import {
  type CommandDefinition,
  type MachineConfig,
  MemoryStore,
  NO_KEYS,
  OK,
  POSTPONED,
  printReply,
  type Reply,
  type Store,
} from "@quorate/machine";
import { Budget } from "@quorate/machine/internals";
import { clusterOf, Driver, encoded, moduleOf } from "@quorate/test-kit/driver";
import { presenceModule } from "../../../../examples/presence/module.ts";
import { moduleFor } from "../../../../services/ledger/test/module/driver.ts";
import { Wallet } from "../../../../services/ledger/test/wallet.ts";
import { Key } from "../../../machine/test/polls/fixtures.ts";
import { SERVICES } from "../../src/services/services.ts";

/** The delay with which the kernel's tests set their timers, expiries and other deadlines. After this time, all of them are due. */
export const DUE_MS = 60_000;
const PUBLIC_KEY = new Key(1).voter.slice(4);
const HASH = "scrypt$15$8$1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNo";

/**
 * A test command that sets a deadline of the kind `ledger.stake`, so that the tests can cover this kind. Normally only a ledger
 * with proof of stake sets such a deadline.
 */
const armStake: CommandDefinition = {
  name: "ARM.STAKE",
  arity: 2,
  flags: ["write"],
  keys: NO_KEYS,
  summary: "",
  syntax: "",
  examples: [{ run: "ARM.STAKE id", reply: "OK" }],
  run(context, [id]) {
    context.records({ name: "ledger" }).setDeadline("ledger.stake", id!, context.time + DUE_MS);
    return OK;
  },
};

/**
 * A test command that creates an etcd authentication token which expires after `DUE_MS`. A real token lasts longer than the tests
 * run, so they could not cover its expiry.
 */
const armToken: CommandDefinition = {
  ...armStake,
  name: "ARM.TOKEN",
  arity: 3,
  examples: [{ run: "ARM.TOKEN root hash", reply: "OK" }],
  run(context, [name, hash]) {
    const records = context.records({ name: "etcd.tokens", hasOwners: true });
    const user = context.access.readUser(name!);
    if (user === undefined || hash!.length > 64) return OK;
    records.put(hash!, "token", user.id, user.tenant);
    records.setDeadline("etcd.token", hash!, context.time + DUE_MS, user.id);
    return OK;
  },
};

const modulesWith = (recover?: RecoverKey) => [
  // The driver loads the module of Redis, and the ledger needs a genesis.
  ...SERVICES.flatMap(({ module, name }) => (name === "redis" || name === "ledger" ? [] : (module ?? []))),
  moduleFor([new Wallet(1)], { emptyBlockSeconds: DUE_MS / 1000 }, recover),
  presenceModule,
  moduleOf({ name: "arm", title: "", commands: [armStake, armToken] }),
];

export const MODULES = modulesWith();
/** The modules of a replica on a platform without native libraries. */
export const PORTABLE_MODULES = modulesWith(recoverKey);

/**
 * A test driver for a state machine with all services and four users. `root` is the administrator, `ann` is in the tenant `shop`,
 * `eve` in the tenant `noisy`, and `mallory` in no tenant.
 */
export class World extends Driver {
  readonly wallet = new Wallet(1);
  /**
   * The text that the test's commands use wherever a client can choose a text that is stored in the state. A test makes it long
   * to check the handling of large values.
   */
  filler = "kept";
  #names = 0;

  /**
   * Creates the state machine for a test. By default, its cluster has one member, and an empty store gets the test users and
   * tenants. With `isByzantine`, the cluster has four members in Byzantine mode, and no users are created.
   */
  constructor(
    config: Partial<MachineConfig> = {},
    store: Store = new MemoryStore(),
    isByzantine = false,
    modules = MODULES,
  ) {
    const cluster = { ...(isByzantine ? clusterOf(4, 1) : clusterOf(1)), verify: () => true };
    super({ config, store, cacheBytes: 4 * 1024 * 1024, modules, cluster });
    if (this.machine.index > 0 || isByzantine) return;
    this.must("", `USER.SET root HASH ${HASH} +@all`);
    for (const line of ["TENANT.SET shop", "TENANT.SET noisy", "USER.SET ann +@all TENANT shop"])
      this.must("root", line);
    for (const user of ["eve", "mallory"]) this.create(user);
  }

  create(user: string): string {
    const tenant = user === "eve" ? "TENANT noisy" : "";
    return this.as("root", `USER.SET ${user} +@all -@admin KEY ${PUBLIC_KEY} ${tenant}`);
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

  /** Runs `count` commands in one commit. `wordsOf` builds each command from a name that has not been used before. */
  many(user: string, count: number, wordsOf: (name: string) => readonly string[]): void {
    this.all(
      user,
      Array.from({ length: count }, () => wordsOf(this.newName())),
    );
  }

  /** Runs the commands in one commit, and any postponed commands in further commits. Returns the replies. */
  all(user: string, commands: readonly (readonly string[])[]): readonly Reply[] {
    return this.submit(commands.map((words) => encoded(words, { user })));
  }

  submit(payload: readonly Uint8Array[]): readonly Reply[] {
    const replies: Reply[] = [];
    do {
      const applied = this.apply(payload.slice(replies.length)).filter((reply) => reply !== POSTPONED);
      // The member has used its rate limit.
      if (applied.length === 0 && payload.length > 0) this.time += 100;
      for (const reply of applied) replies.push(reply);
    } while (replies.length < payload.length);
    return replies;
  }

  /** Runs a command, and returns its reply and the steps that it used. */
  costOf(user: string, words: readonly string[]): readonly [Reply, number] {
    const { step } = Budget.prototype;
    let steps = 0;
    Budget.prototype.step = function (count = 1) {
      steps += count;
      step.call(this, count);
    };
    try {
      return [this.all(user, [words])[0]!, steps];
    } finally {
      Budget.prototype.step = step;
    }
  }

  newName(): string {
    return `k${this.#names++}`;
  }
}
