// For the simulator: clients change keys in all ways, and search. One script runs a search and reads all keys, so both see one state.
import type { Exercise, ExerciseContext, MachineClient } from "@quorate/sim";
import {
  createIndex,
  type Doc,
  docOf,
  fromUtf8,
  type Kind,
  type Plain,
  pick,
  plain,
  randomSearch,
  randomWrite,
} from "./oracle.ts";

const KEYS = Array.from({ length: 12 }, (_, at) => `doc:${at}`);
const SEARCH_AND_SCAN = `
local info = redis.call('FT.INFO', ARGV[2])
local result = {redis.call(unpack(ARGV)), 0}
for at, name in ipairs(info) do if name == 'indexing' then result[2] = info[at + 1] end end
for at, key in ipairs(KEYS) do
  local type = redis.call('TYPE', key).ok
  result[2 + at] = type == ARGV[2] and redis.call('HGETALL', key) or type == 'ReJSON-RL' and ARGV[2] == 'json' and redis.call('JSON.GET', key) or 0
end
return result`;
const ENLARGE = "return redis.call('HSET', KEYS[1], 'other', string.rep('x', 9000))";
/** The first words of the expected errors. Writes hit keys of other types, missing keys, and missing or existing indexes. */
const EXPECTED = { expects: ["ERR", "WRONGTYPE", "LIMIT", "Unknown", "Index"] };

export function searches(context: ExerciseContext): Exercise {
  const counts = { searches: 0, "searches with results": 0, "searches during a build": 0, "own writes found": 0 };
  const chanceOf = ({ rng }: MachineClient) => ({ below: (count: number) => rng.integer(count) });

  function* search(client: MachineClient, kind: Kind) {
    const { words, check } = randomSearch(chanceOf(client), kind);
    const args = [KEYS.length, ...KEYS, ...words.map(fromUtf8)];
    // The search then runs before the scheduled work of its commit.
    const removal = `redis.call('DEL', KEYS[${1 + client.rng.integer(KEYS.length)}])`;
    const result = client.rng.chance(0.3)
      ? yield* client.command(["EVAL", removal + SEARCH_AND_SCAN, ...args], EXPECTED)
      : yield* client.read(["EVAL_RO", SEARCH_AND_SCAN, ...args], EXPECTED);
    if (result.kind !== "reply") return;
    if (result.reply.kind === "error") {
      if (result.reply.text.includes("Unknown index name")) yield* client.command(createIndex(kind), EXPECTED);
      else if (result.reply.text.startsWith("ERR")) context.fail(`${words[2]}: ${result.reply.text}`);
      return;
    }
    const [found, isBuilding, ...contents] = plain(result.reply) as Plain[];
    if (isBuilding === 1) return void counts["searches during a build"]++;
    const docs = new Map<string, Doc>();
    for (const [at, content] of contents.entries()) {
      const doc = content === 0 ? undefined : docOf(content as string);
      if (doc !== undefined) docs.set(KEYS[at]!, doc);
    }
    const difference = check(found!, docs);
    if (difference !== undefined) context.fail(difference);
    counts.searches++;
    if ((found as Plain[])[0] !== 0) counts["searches with results"]++;
  }

  function* findOwnWrite(client: MachineClient) {
    const word = `w${context.unique()}`;
    yield* client.command(
      ["FT.CREATE", "own", "PREFIX", 1, "own:", "SKIPINITIALSCAN", "SCHEMA", "text", "TEXT"],
      EXPECTED,
    );
    const known = yield* client.read(["FT.INFO", "own"], EXPECTED);
    if (known.kind !== "reply" || known.reply.kind === "error") return;
    const written = yield* client.command(["HSET", `own:${word}`, "text", word]);
    if (written.kind !== "reply" || written.reply.kind === "error") return;
    const read = yield* client.read(["FT.SEARCH", "own", word, "NOCONTENT"]);
    if (read.kind !== "reply" || read.reply.kind === "error") return;
    if (String(plain(read.reply)) !== `1,own:${word}`) context.fail(`a search misses the acknowledged word ${word}`);
    counts["own writes found"]++;
  }

  return {
    counts,
    *run(client) {
      const chance = chanceOf(client);
      const kind = pick<Kind>(chance, ["hash", "json"]);
      for (let left = 3; left > 0 && !context.closing; left--)
        yield* client.command(randomWrite(chance, () => pick(chance, KEYS)).map(fromUtf8), EXPECTED);
      // A large key makes a new index take several commits.
      if (client.rng.chance(0.1)) yield* client.command(["EVAL", ENLARGE, 1, pick(chance, KEYS)], EXPECTED);
      if (client.rng.chance(0.05)) yield* client.command(["FT.DROPINDEX", kind], EXPECTED);
      if (client.rng.chance(0.2)) yield* findOwnWrite(client);
      for (let left = 3; left > 0 && !context.closing; left--) yield* search(client, kind);
    },
  };
}
