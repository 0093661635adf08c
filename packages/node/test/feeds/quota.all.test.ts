// A tenant combines feeds, indexes, sessions, timers and eviction, and tries all commands on the streams of its feeds. After each
// commit, the records in the store must stay within the multiples of its quota that docs/tenants.md states. The test adds up these
// records itself, because the accounts of the kernel are what it checks.
import { type Module, Unpacker } from "@quorate/machine";
import { Databases, DerivedIndexes } from "@quorate/machine/internals";
import { redisModule } from "@quorate/redis/module";
import { SEED, scaled } from "@quorate/test-kit";
import { encoded, splitLine } from "@quorate/test-kit/driver";
import { afterEach, expect, it, vi } from "vitest";
import { Chance } from "../../../../services/redis/test/module/compare/chance.ts";
import type { Words } from "../kernel/examples.ts";
import { World } from "../kernel/world.ts";
import { attacksOn, fieldOf, forgeryIn, PATHS, read, streamOf } from "./forgeries.ts";

const QUOTA = 64 * 1024;
/** The multiples of the quota: for the data, for the feeds that trim, for the feeds that refuse, and for a user's replies. */
const MULTIPLES = { data: 2, trimming: 2, refusing: 3, replies: 2 };
/** The bytes of a session with its two short replies. */
const SESSION_BYTES = 3 * 1024;
const NAMES = Array.from({ length: 16 }, (_, at) => `f${at}`);
const ATTACKS = ["f0", "f1"].flatMap((name) => attacksOn(streamOf(name)));
const PHASES = scaled({ small: 10, all: 25, long: 100 });
const TIMEOUT_MS = 600_000;

const repeated = (...words: Words): Words => ["EVAL", "for _ = 1, 300 do redis.pcall(unpack(ARGV)) end", "0", ...words];

/** Returns the bytes of all keys, collections, indexes, deadlines and records of modules in the store. */
function storedBytes(world: World): { data: number; replies: number } {
  const bytes = { data: 0, replies: 0 };
  for (const [key, record] of world.entries()) {
    if (!"kndxuo".includes(key[0]!)) continue;
    const kind = key[0] === "u" || key[0] === "o" ? kindOf(key) : "";
    // The audit log belongs to the cluster.
    if (kind.startsWith("audit")) continue;
    bytes[kind === "replies.session" || kind === "replies.outcome" ? "replies" : "data"] += key.length + record.length;
  }
  return bytes;
}

function kindOf(storeKey: string): string {
  const from = new Unpacker(storeKey, 1);
  from.varint();
  return from.sized();
}

class Tenant {
  readonly #world = new World();
  readonly #chance: Chance;
  readonly #emptyBytes: number;
  readonly #sessions: { readonly id: string; sequence: number }[] = [];
  /** The kinds of feeds that the tenant creates in this run. */
  readonly #policies: readonly string[];

  constructor(seed: number) {
    this.#chance = new Chance(seed);
    this.#policies = [["TRIM"], ["REFUSE"], ["TRIM", "REFUSE"]][seed % 3]!;
    this.#world.must("root", `TENANT.SET noisy BYTES ${QUOTA}`);
    this.#emptyBytes = storedBytes(this.#world).data;
    for (let at = 0; at < 3; at++)
      this.#sessions.push({ id: JSON.parse(this.#world.must("eve", "SESSION.OPEN TIMEOUT 3600000")), sequence: 0 });
  }

  run(): void {
    this.#createFeeds();
    for (let left = PHASES; left > 0; left--)
      this.#chance.weighted<() => void>(
        [2, () => this.#createFeeds()],
        [6, () => this.#repeat(12, () => this.#chance.some(1, 6, () => this.#wrapped(this.#write())))],
        [3, () => this.#repeat(12, () => this.#chance.pick(ATTACKS).map((words) => this.#wrapped(words)))],
        [2, () => this.#repeat(8, () => [this.#forgery()])],
        [3, () => this.#repeat(4, () => this.#cleanUp())],
        [1, () => this.#repeat(2, () => [this.#index()])],
        [1, () => this.#limitMemory()],
        [1, () => this.#multiplyName()],
      )();
  }

  #repeat(count: number, commandsOf: () => readonly Words[]): void {
    for (let left = count; left > 0; left--) this.#commit(commandsOf());
  }

  #createFeeds(): void {
    const chance = this.#chance;
    const create = (name: string): Words =>
      splitLine(`FEED.CREATE ${name} PREFIX "${chance.pick(["", "a", "a1"])}" WHENFULL ${chance.pick(this.#policies)}`);
    this.#commit(NAMES.slice(0, chance.pick([2, 4, 16])).map(create));
  }

  #value(): string {
    return "word ".repeat((QUOTA * this.#chance.pick([0.002, 0.05, 0.05, 0.2, 0.6])) / 5);
  }

  #write(): Words {
    const chance = this.#chance;
    const [key, other] = chance.some(2, 2, () => `a${chance.below(4)}`) as [string, string];
    const stream = streamOf(chance.pick(NAMES.slice(0, 4)));
    return chance.pick<() => Words>([
      () => ["SET", key, this.#value(), ...chance.pick([[], ["PX", "30"]])],
      () => ["HSET", `${key}:hash`, "text", this.#value()],
      () => ["RPUSH", `${key}:list`, ...Array<string>(chance.pick([1, 2000])).fill("x")],
      () => ["RENAME", key, other],
      () => ["GETDEL", key],
      () => ["GET", key],
      () => repeated("INCR", `${key}:count`),
      () => ["TIMER.SET", key, String(chance.pick([5, 500])), "SET", other, this.#value()],
      () => ["ONCE", this.#world.newName(), "PX", "200", "GETEX", key],
      () => ["XGROUP", "CREATE", stream, "g", "0"],
      () => ["XREADGROUP", "GROUP", "g", chance.once(4) ? this.#value() : "c", "STREAMS", stream, ">"],
    ])();
  }

  /** Makes the feeds repeat a long name for each element of a collection: when it is renamed, and when its fields expire. */
  #multiplyName(): void {
    const name = "a1".padEnd(1000, "x");
    const script = (code: string): Words => ["EVAL", code, "1", name];
    this.#commit([["FLUSHDB"], repeated("XADD", "b", "*", "", ""), repeated("XADD", "b", "*", "", "")]);
    this.#commit([["RENAME", "b", name]]);
    this.#commit([["FLUSHDB"]]);
    for (let at = 0; at < 30; at++)
      this.#world.all("eve", [
        script(
          `for i = 1, 4 do redis.pcall('HSETEX', KEYS[1], 'PX', 5000 + 4 * ${at} + i, 'FIELDS', 1, ${at} .. ':' .. i, '') end`,
        ),
        ...NAMES.map((each) => ["XTRIM", streamOf(each), "MAXLEN", "0"]),
      ]);
    this.#world.passDeadlines(6000);
    this.#check();
  }

  #forgery(): Words {
    const stream = streamOf(this.#chance.pick(NAMES.slice(0, 2)));
    return this.#chance.pick<Words>([
      ["XADD", stream, "*", "data", this.#value()],
      ["XSETID", stream, "99999999-0"],
      ["RENAME", stream, this.#world.newName()],
      ["RENAME", "a0", stream],
    ]);
  }

  #cleanUp(): readonly Words[] {
    const name = this.#chance.pick(NAMES.slice(0, 4));
    return this.#chance.weighted<readonly Words[]>(
      [4, NAMES.map((each) => ["XTRIM", streamOf(each), "MAXLEN", "0"])],
      [2, [["DEL", "a0", "a1", "a2:hash", "a3:list", streamOf(name)]]],
      [2, [["FEED.RESTART", name]]],
      [1, [repeated("FEED.RESTART", name)]],
      [1, [["FEED.DROP", name]]],
      [1, [this.#chance.once(2) ? ["FLUSHDB"] : repeated("FLUSHDB")]],
    );
  }

  #index(): Words {
    const name = `i${this.#chance.below(3)}`;
    return splitLine(
      this.#chance.once(4) ? `FT.DROPINDEX ${name}` : `FT.CREATE ${name} ON HASH PREFIX 1 a SCHEMA text TEXT`,
    );
  }

  #limitMemory(): void {
    const limit = this.#chance.pick([0, QUOTA / 2, 1.5 * QUOTA]);
    const policy = this.#chance.pick(["allkeys-lru", "allkeys-random", "volatile-ttl"]);
    this.#world.must("root", `SETTING.SET memory-limit ${limit} ${policy}`);
  }

  #wrapped(words: Words): Words {
    return this.#chance.once(2) ? words : this.#chance.pick(Object.values(PATHS))(words);
  }

  /** Applies the commands in one commit, some of them in sessions that acknowledge no reply, and checks the result. */
  #commit(commands: readonly Words[]): void {
    const world = this.#world;
    const chance = this.#chance;
    const payload = commands.map((words) => {
      const open = chance.once(3) ? chance.pick(this.#sessions) : undefined;
      const session = open && { id: open.id, sequence: ++open.sequence, acknowledgedUpTo: 0 };
      return encoded(words, { user: "eve", session });
    });
    world.time += chance.pick([1, 20]);
    world.submit(payload);
    this.#check();
  }

  #check(): void {
    const world = this.#world;
    // Deleted data stay in the store until later commits have emptied the garbage list.
    for (; world.store.range({ from: "g\0", to: "h", limit: 1 }).length > 0; world.time += 10) world.commit([]);
    world.user = "eve";
    const forgery = NAMES.slice(0, 4)
      .map((name) => forgeryIn(world, name))
      .find((each) => each !== undefined);
    if (forgery !== undefined) throw new Error(`a forgery: ${forgery}`);
    const { data, replies } = storedBytes(world);
    const policies = (read(world, "FEED.LIST") as string[]).map((name) =>
      fieldOf(read(world, "FEED.INFO", name), "when-full"),
    );
    const multiple =
      MULTIPLES.data +
      (policies.includes("trim") ? MULTIPLES.trimming : 0) +
      (this.#policies.includes("REFUSE") ? MULTIPLES.refusing : 0);
    const used = (data - this.#emptyBytes) / QUOTA;
    if (used > multiple) throw new Error(`the tenant stores ${used.toFixed(1)} times its quota`);
    expect(replies).toBeLessThanOrEqual(MULTIPLES.replies * QUOTA + this.#sessions.length * SESSION_BYTES);
    expect(world.machine.stats.suspended).toBe(0);
  }
}

const SEEDS = Array.from({ length: scaled({ small: 3, all: 6, long: 300 }) }, (_, at) => SEED + at);

it.each(SEEDS)("a tenant stays within the multiples of its quota, in seed %i", { timeout: TIMEOUT_MS }, (seed) => {
  new Tenant(seed).run();
});

afterEach(() => void vi.restoreAllMocks());

it.each([
  [
    "the streams of feeds are not reserved",
    /a forgery/,
    () => vi.spyOn(redisModule as Required<Module>, "reservations", "get").mockReturnValue([]),
  ],
  [
    "the exemption of feeds has no limit",
    /times its quota/,
    () => vi.spyOn(DerivedIndexes.prototype, "outputBytesMax").mockReturnValue(Infinity),
  ],
  [
    "the entries of the running commit do not count",
    /times its quota/,
    () => vi.spyOn(DerivedIndexes.prototype, "pendingBytes", "get").mockReturnValue(0),
  ],
  [
    "the entries of feeds that refuse have no hard limit",
    /times its quota/,
    () => vi.spyOn(Databases.prototype, "bytesMax", "get").mockReturnValue(Infinity),
  ],
])("the check fails if %s", { timeout: TIMEOUT_MS }, (_, report, sabotage) => {
  sabotage();
  expect(() => {
    for (let seed = 1; seed <= 12; seed++) new Tenant(seed).run();
  }).toThrow(report);
});
