// The store counts no ops, so the search for unpaid work does not see its reads. A command pays for a large record once in a commit,
// which is right only while the cache has the record. These tests let each command cycle over as many records as fit, and over more.
import { expect, it } from "vitest";
import { LOGGER, word } from "../../../../services/ledger/test/wallet.ts";
import { copiesOf, EXAMPLES, FAMILIES, userOf, type Words } from "./examples.ts";
import { OffHeapStore } from "./off-heap-store.ts";
import { World } from "./world.ts";
import { inputsOf } from "./worst.ts";

const VALUE_BYTES = 20_000;
const FITTING = 8;
const PASSES = 10;
/** A Lua script that runs a list of commands `PASSES` times. ARGV has the commands, each preceded by the number of its words. */
const CYCLE = `for _ = 1, ${PASSES} do
  local at = 1
  while ARGV[at] do redis.pcall(unpack(ARGV, at + 1, at + ARGV[at])) at = at + 1 + ARGV[at] end
end`;
/**
 * ACL rules that make a user's entry in the store large. The kernel reads that entry for each command of the user, and these
 * reads count against no limit.
 */
const LONG_RULES = ["resetkeys", ...Array.from({ length: 50 }, (_, at) => `~${"y".repeat(100)}${at}`), "~*?"];

function storesLargeRecord(lines: readonly Words[], user: string): boolean {
  const world = new World();
  world.all(user, lines.slice(0, -1));
  return world.entries().some(([, record]) => record.length >= VALUE_BYTES);
}

/**
 * Measures how often the same data is read from the store again. It makes `copies` copies of a command, each on its own keys, and
 * runs all of them repeatedly in one commit. Returns the bytes read from the store, as a multiple of the size of the whole state.
 */
function passesOver(lines: readonly Words[], user: string, copies: number): number {
  const store = new OffHeapStore();
  const world = new World({ readBytesPerCommit: FITTING * (VALUE_BYTES + 64) }, store);
  expect(world.all("root", [["USER.SET", user, ...LONG_RULES]])).toMatchObject([{ text: "OK" }]);
  const commands = Array.from({ length: copies }, () => {
    const copy = copiesOf(lines, 1, () => world.newName());
    world.all(user, copy.slice(0, -1));
    return copy.at(-1)!;
  });
  const stateBytes = world.entries().reduce((bytes, [, record]) => bytes + record.length, VALUE_BYTES);
  const cycle = ["EVAL", CYCLE, "0", ...commands.flatMap((words) => [String(words.length), ...words])];
  world.user = user;
  store.readBytes = 0;
  world.commit([...commands, cycle]);
  return store.readBytes / stateBytes;
}

it.for(FAMILIES)("no read of %s makes a commit load its large records again and again", (family) => {
  const problems: string[] = [];
  const reads = EXAMPLES.filter(({ command }) => command.family === family && command.flags.includes("readonly"));
  for (const example of new Map(reads.map((each) => [each.command, each])).values()) {
    for (const { lines, name } of inputsOf(example, { valueBytesMax: VALUE_BYTES })) {
      if (!name.includes(": long ") || lines.at(-1)!.some((word) => word.length >= VALUE_BYTES)) continue;
      if (!storesLargeRecord(lines, userOf(example))) continue;
      for (const copies of [FITTING, 2 * FITTING]) {
        const passes = passesOver(lines, userOf(example), copies);
        if (passes > 4) problems.push(`${name}, ${copies} copies: ${passes.toFixed(1)} passes`);
      }
      break;
    }
  }
  expect(problems).toEqual([]);
});

// A passive feed gets a new meter for each change, and the command continues if that meter refuses a record.
it.each([
  ["a feed", "PING", "redis.call('FEED.CREATE', 'f', 'PREFIX', 'b')", "redis.call('FEED.DROP', 'f')"],
  ["the feed for replicas of Redis", "SYNC.OPEN 7f", "", ""],
])("the step limit bounds the large records that %s loads for one command", (_, setup, before, after) => {
  const store = new OffHeapStore();
  const elementBytes = 1_000_000;
  const stepsPerCommand = 50_000;
  const limits = { readBytesPerCommit: 2 * elementBytes, recordBytesPerCommand: 4 * elementBytes, stepsPerCommand };
  const world = new World(limits, store);
  for (let list = 1; list <= 4; list++) world.all("mallory", [["RPUSH", `a${list}`, "x".repeat(elementBytes)]]);
  world.must("root", setup);
  world.machine.flush();
  store.readBytes = 0;
  const renames = "for i = 1, 4 do redis.call('RENAME', 'a'..i, 'b'..i) redis.call('RENAME', 'b'..i, 'a'..i) end";
  world.must("mallory", `EVAL "for _ = 1, ${PASSES} do ${before} ${renames} ${after} end" 0`);
  expect(store.readBytes).toBeLessThan(256 * stepsPerCommand);
});

// Each command of a hook gets a new read limit.
it("the commands of a hook do not load large records again and again", () => {
  const store = new OffHeapStore();
  const nameBytes = 500_000;
  const events = 100;
  const world = new World({ readBytesPerCommit: 3 * nameBytes }, store);
  for (const stream of "abcd") {
    // The common prefix of the names makes the root of the stream large.
    for (const end of "12")
      world.all("mallory", [["XGROUP", "CREATE", stream, "x".repeat(nameBytes) + end, "$", "MKSTREAM"]]);
    world.must("mallory", `ETH.FOLLOW ${LOGGER} * ${stream}`);
  }
  world.machine.flush();
  store.readBytes = 0;
  world.must("mallory", `ETH.SEND ${world.wallet.sign({ to: LOGGER, data: word(events) }).raw}`);
  expect(store.readBytes).toBeLessThan(10 * nameBytes);
  expect(world.must("mallory", "XLEN a")).not.toBe("(integer) 0");
});

it("the build of an index spreads the reads of large hashes over several commits", () => {
  const store = new OffHeapStore();
  const valueBytes = 1_000_000;
  const hashes = 16;
  const world = new World({ writtenBytesPerCommit: valueBytes, stepsPerCommit: 100_000 }, store);
  for (let hash = 0; hash < hashes; hash++)
    world.all("mallory", [["HSET", `h${hash}`, "blob", "x".repeat(valueBytes)]]);
  world.machine.flush();
  const restarted = new World(world.machine.config, store);
  store.readBytes = 0;
  restarted.time = world.time + 1000;
  restarted.must("mallory", "FT.CREATE index SCHEMA price NUMERIC");
  expect(store.readBytes).toBeGreaterThan(valueBytes);
  expect(store.readBytes).toBeLessThan(5 * valueBytes);
});
