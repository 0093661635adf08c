// Random commands change a machine. A second machine gets only the feed, late and by its own clock, and must reach the same contents.
//
// In odd seeds, commands have few steps. Feeds then defer keys, and a machine without feeds must refuse the same writes and no fewer.
import { DATABASES, databasePrefix, POSTPONED, printReply, type Reply } from "@quorate/machine";
import { SEED, scaled } from "@quorate/test-kit";
import { FEW_STEPS } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { Chance } from "../../../../services/redis/test/module/compare/chance.ts";
import type { Generator, Words } from "../../../../services/redis/test/module/compare/compare.ts";
import { GENERATORS, largeValues } from "../../../../services/redis/test/module/compare/families.ts";
import { type Entry, FeedDriver } from "./copy.ts";

const SEEDS = scaled({ small: 2, all: 2, long: 600 });
const COMMITS = scaled({ small: 40, all: 120 });
const KEYS = 8;
const PREFIX = "in:";
const TIGHT_STEPS = 1500;

/**
 * Puts the prefix of the test's feed before a word if it is one of the keys k0 to k5. The random commands use the keys k0 to k7,
 * so a quarter of the keys stays outside of the feed.
 */
const placed = (word: string): string => (/^k[0-5]$/.test(word) ? PREFIX + word : word);
const errorOf = (reply: Reply): string => (reply.kind === "error" ? printReply(reply) : "");
const counted = (words: Words): Words => [String(words.length), ...words];

const expiries: Generator = (chance) => {
  const key = chance.key();
  const ms = String(chance.between(1, 400));
  const field = `v${chance.below(30)}`;
  return [
    chance.pick([
      ["PEXPIRE", key, ms],
      ["PEXPIRE", key, ms],
      ["PERSIST", key],
      ["SET", key, "brief", "PX", ms],
      ["HPEXPIRE", key, ms, "FIELDS", "2", field, String(chance.between(-20, 20))],
      ["HPERSIST", key, "FIELDS", "1", field],
    ]),
  ];
};

const others: Generator = (chance) => {
  const key = chance.key();
  const other = chance.key();
  const write = GENERATORS["lists"]!(chance)[0]!;
  return [
    chance.weighted<Words>(
      [4, ["JSON.SET", key, "$", `{"a":[${chance.below(9)}],"b":"é"}`]],
      [4, ["JSON.ARRAPPEND", key, "$.a", "1.50"]],
      [2, ["JSON.DEL", key, chance.pick(["$.b", "$"])]],
      [
        4,
        ["EVAL", "return redis.call('RESTORE', KEYS[2], 0, redis.call('DUMP', KEYS[1]), 'REPLACE')", "2", key, other],
      ],
      [3, ["MOVE", key, "1"]],
      [3, ["\0\x01", "MOVE", key, "0"]],
      [2, ["\0\x01", "COPY", key, other, "DB", "0", "REPLACE"]],
      [1, ["SWAPDB", "0", "1"]],
      [1, ["FEED.RESTART", "all"]],
      [2, ["RATE.TAKE", key, "5", "100"]],
      [3, ["TIMER.SET", `t${chance.below(3)}`, String(chance.below(200)), ...write]],
      [4, ["TXN", "THEN", ...counted(write), ...counted(["INCR", other])]],
      [4, ["TXN.EXEC", "0", ...counted(write), ...counted(["INCR", other]), ...counted(["RENAME", key, other])]],
    ),
  ];
};

/** A script that fills a key with so many elements that copying it to a feed takes several commits. */
const FILL = `redis.call('DEL', KEYS[1])
for at = 1, 400 do
  local word, long = 'v' .. at, string.rep('x', 100)
  local words = ({HSET = {word, long}, SADD = {word .. long}, ZADD = {at % 20, word .. long}, RPUSH = {'v' .. at % 30}, XADD = {'1-' .. at, word, long}})[ARGV[1]]
  redis.call(ARGV[1], KEYS[1], unpack(words))
end`;
const FAMILIES = { HSET: "hashes", SADD: "sets", ZADD: "zsets", RPUSH: "lists", XADD: "streams" } as const;

function* commitsOf(chance: Chance): Iterable<readonly Words[]> {
  const all = [...Object.values(GENERATORS), largeValues];
  const draw = (family: Generator): readonly Words[] =>
    chance.weighted([14, family], [1, GENERATORS["keys"]!], [3, expiries], [2, others], [1, chance.pick(all)])(chance);
  for (let commit = 0; commit < COMMITS; commit += 20) {
    let family = chance.pick(all);
    if (chance.once(2)) {
      const [command, name] = chance.pick(Object.entries(FAMILIES));
      family = GENERATORS[name]!;
      for (let key = 0; key < KEYS; key += 3) yield [["EVAL", FILL, "1", `k${key}`, command]];
      yield [["FEED.RESTART", "all"]];
    } else if (chance.below(2) === 0) yield [[chance.pick(["FLUSHDB", "FLUSHALL"])]];
    for (let left = 20; left > 0; left--) yield chance.some(1, 12, () => draw(family)).flat();
  }
}

it.each(Array.from({ length: SEEDS }, (_, at) => SEED + at))(
  "a copy that applies the feed late equals the source, in seed %i",
  (seed) => {
    const chance = new Chance(seed);
    const isTight = seed % 2 === 1;
    const stepsPerCommand = isTight ? TIGHT_STEPS : FEW_STEPS.stepsPerCommand;
    const config = { ...FEW_STEPS, stepsPerCommand, stepsPerCommit: 2000, backgroundStepsPerCommit: 100 };
    const bare = new FeedDriver({ config });
    const source = new FeedDriver({ config });
    const twin = new FeedDriver({ config });
    const copy = new FeedDriver();
    twin.paused = () => void twin.query(["XLEN", "quorate:feed:all"]);
    const apply = (commands: readonly Words[]): readonly Reply[] => {
      twin.commit(commands);
      return source.commit(commands);
    };
    const applyAlone = (words: Words): void => {
      const reply = apply([words])[0]!;
      const isFeed = words[0]!.startsWith("FEED.");
      const expected = bare.run(...(isFeed ? ["PING"] : words));
      // Reads also see the streams.
      const isRead = source.machine.commands.get(words[0]!.toLowerCase())?.flags.includes("readonly");
      if (!isFeed && !isRead) expect(errorOf(reply), words.join(" ").slice(0, 200)).toBe(errorOf(expected));
    };
    const commit = (commands: readonly Words[]): void => {
      bare.time = copy.time = twin.time = source.time += chance.below(60);
      const located = commands.map((words) => words.map(placed));
      if (!isTight || commands.length === 0) apply(located);
      else
        for (const words of located)
          for (const each of words[1] === FILL
            ? [["SETTING.SET", "step-limit", "200000"], words, ["SETTING.SET", "step-limit", "0"]]
            : [words])
            applyAlone(each);
    };
    const unapplied: Entry[] = [];
    let position = "0-0";
    let lastMark = "";
    const follow = (): void => {
      const entries = source.feed("all", position);
      const numbers = [position, ...entries.map(({ id }) => id)].map((id) => Number(id.split("-")[1]));
      // Only a RESET makes entries unnecessary.
      if (numbers.some((number, at) => number !== numbers[0]! + at))
        expect(entries.map(({ words }) => words[0])).toContain("RESET");
      lastMark = entries.findLast(({ words }) => ["RESET", "DEFER", "READY"].includes(words[0]!))?.words[0] ?? lastMark;
      position = entries.at(-1)?.id ?? position;
      unapplied.push(
        ...entries.slice(
          Math.max(
            0,
            entries.findLastIndex(({ words }) => words[0] === "RESET"),
          ),
        ),
      );
    };
    const compare = (): void => {
      copy.replay(unapplied.splice(0));
      expect(copy.contents("")).toEqual(source.contents(PREFIX));
    };
    commit([["FEED.CREATE", "all", "PREFIX", PREFIX]]);
    if (isTight) commit([["FEED.CREATE", "other", "PREFIX", ""]]);
    // The feed has as much room as `maxmemory`, and the keys get little of that.
    if (seed % 4 === 0)
      for (const words of [
        ["SETRANGE", "filler", "3970000", "x"],
        ["SETTING.SET", "memory-limit", "4000000", "volatile-random"],
      ])
        commit([words]);
    for (const commands of commitsOf(chance)) {
      commit(commands);
      follow();
      const isComplete = source.info("all", "state") === "following";
      expect(lastMark === "READY").toBe(isComplete);
      if (isComplete && chance.once(5)) compare();
    }
    commit([["SETTING.SET", "memory-limit", "0", "noeviction"]]);
    while (source.info("all", "state") !== "following") commit([]);
    follow();
    compare();
    expect(twin.machine.digest).toBe(source.machine.digest);
  },
);

const LIMIT = 30_000;
const NAMES = ["f", "g", "h"];
/**
 * A Lua script that sets one key 60 times: 50 times to a short number, and then 10 times to its argument. With a large argument,
 * a feed gets many small entries followed by large ones.
 */
const SKEWED = "for at = 1, 60 do redis.call('SET', KEYS[1], at > 50 and ARGV[1] or at) end";

/** Returns a random command with which a user misuses feeds and their streams. */
function misuse(chance: Chance, fresh: string): Words {
  const name = chance.pick(NAMES);
  const stream = `quorate:feed:${name}`;
  const key = (): string => (chance.once(5) ? stream : `k${chance.below(4)}`);
  const value = "#".repeat(chance.pick([1, 1, 200, 5000, 12_000]));
  const inner = (): Words => misuse(chance, fresh);
  return chance.weighted<() => Words>(
    [4, () => ["FEED.CREATE", name, "PREFIX", chance.pick(["", "k"])]],
    [1, () => [chance.pick(["FEED.DROP", "FEED.RESTART"]), name]],
    [8, () => [chance.pick(["SET", "RPUSH", "SADD"]), key(), value]],
    [2, () => ["RPUSH", key(), ...chance.some(50, 300, () => "v")]],
    [8, () => [chance.pick(["RENAME", "RENAME", "COPY"]), key(), key()]],
    [4, () => ["RENAME", stream, fresh]],
    [3, () => ["DEL", key()]],
    [1, () => ["EVAL", SKEWED, "1", key(), value]],
    [2, () => ["PEXPIRE", key(), String(chance.below(50))]],
    [1, () => ["MOVE", key(), String(chance.below(2))]],
    [1, () => ["XTRIM", stream, "MAXLEN", String(chance.below(3))]],
    [1, () => ["XGROUP", "CREATE", stream, fresh, "0"]],
    [1, () => ["TIMER.SET", name, String(chance.below(50)), ...inner()]],
    [2, () => ["ONCE", fresh, "PX", "40", ...inner()]],
    [3, () => ["TXN", "THEN", ...chance.some(2, 6, () => counted(inner())).flat()]],
    [
      2,
      () => [
        "EVAL",
        "redis.pcall(unpack(ARGV)) while KEYS[1] == 'undo' do end",
        "1",
        chance.pick(["undo", ""]),
        ...inner(),
      ],
    ],
    [
      chance.below(2),
      () =>
        chance.pick([
          ["FLUSHDB"],
          ["FLUSHALL"],
          ["SWAPDB", "0", "1"],
          ["XADD", stream, "MAXLEN", "2", "*", "a", value],
          ["LOCK.TRY", stream, "owner", "30"],
        ]),
    ],
  )();
}

const keyBytesIn = (driver: FeedDriver): number => (driver.read("SETTING.GET", "memory-limit") as number[])[2]!;

it.each(Array.from({ length: scaled({ small: 1, all: 2, long: 600 }) }, (_, at) => SEED + at))(
  "a replica that restarts stays equal, and feeds escape no limit, in seed %i",
  (seed) => {
    const chance = new Chance(seed);
    const config = { stepsPerCommand: chance.pick([3000, 20_000, 20_000]), stepsPerCommit: 2000 };
    const source = new FeedDriver({ config });
    let twin = new FeedDriver({ config });
    const commit = (user: string, commands: readonly Words[]): void => {
      const at = chance.below(8);
      if (at < 4) {
        const restarted = new FeedDriver({ config, ...(at === 0 ? {} : { store: twin.store }) });
        const snapshot = at === 0 ? twin.snapshot() : undefined;
        if (snapshot !== undefined) restarted.machine.restore(snapshot.pieces, snapshot);
        twin = restarted;
        twin.paused = () => void twin.query(["FEED.INFO", "f"]);
      }
      twin.time = source.time += chance.below(20);
      twin.user = source.user = user;
      const [replies, expected] = [twin, source].map((each) => each.commit(commands));
      twin.user = source.user = "";
      expect(replies).toEqual(expected);
      expect(replies!.map(errorOf).join()).not.toContain("failed and was not applied");
      // A restarted driver would not resume.
      if (expected!.includes(POSTPONED)) for (const each of [twin, source]) each.commit([]);
    };
    const user = seed % 2 === 0 ? "" : "web";
    const setup =
      user === ""
        ? [`SETTING.SET memory-limit ${LIMIT} ${seed % 4 === 0 ? "noeviction" : "allkeys-random"}`]
        : [
            "USER.RULES root on nopass +@all ~*",
            `TENANT.SET shop BYTES ${LIMIT} KEYS 10 STEPS ${chance.pick([0, 100_000])}`,
            "USER.SET web +@all TENANT shop",
          ];
    for (const line of setup) commit("", [line.split(" ")]);
    const home = user === "" ? [] : [databasePrefix(DATABASES)];
    for (let at = 0; at < COMMITS; at++) {
      const located = (words: Words): Words => (user === "" && chance.once(6) ? ["\0\x01", ...words] : words);
      commit(
        user,
        chance.some(1, 6, () => located(misuse(chance, `n${at}`))),
      );
      expect(source.machine.stats.tenants[0]?.keys ?? 0).toBeLessThanOrEqual(10 + NAMES.length);
      expect(keyBytesIn(source)).toBeLessThan(2 * LIMIT);
      const streams = NAMES.map((name) => source.query([...home, "XRANGE", `quorate:feed:${name}`, "-", "+"]));
      const payload = JSON.stringify(streams).replaceAll(/[^#]/g, "").length;
      expect(payload + keyBytesIn(source)).toBeLessThan(3 * LIMIT);
    }
    if (user !== "") commit("", [["TENANT.SET", "shop", "STEPS", "0"]]);
    for (const name of NAMES) commit(user, [["TIMER.CANCEL", name]]);
    for (const location of user === "" ? [[], ["\0\x01"]] : [[]]) {
      for (const name of NAMES) commit(user, [[...location, "FEED.DROP", name]]);
      source.user = user;
      for (const key of source.read(...location, "KEYS", "*") as string[]) commit(user, [[...location, "DEL", key]]);
    }
    source.user = "";
    expect(keyBytesIn(source)).toBe(0);
    expect(twin.machine.digest).toBe(source.machine.digest);
  },
);
