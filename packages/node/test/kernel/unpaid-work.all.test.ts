// Two large inputs of a command can multiply. If no limit counts the product, the command stops each replica for minutes, or ends it.
import { keysOf } from "@quorate/machine";
import { expect, it } from "vitest";
import { EXAMPLES, type Example, grown, userOf, type Words, withWord } from "./examples.ts";
import { World } from "./world.ts";

const ELEMENTS = 1000;
const WORD_BYTES = 1_000_000;
const STEPS_MAX = 200_000;
/** Processor time, which a busy machine hardly changes. A step usually takes 0.5 µs, and a pass over a long word a few milliseconds. */
const FREE_MICROSECONDS = 2_000_000;
const STEP_MICROSECONDS = 10;

const repeated = (count: number, ...words: Words): Words => Array.from({ length: count }, () => words).flat();
const numbers = (count: number): Words => Array.from({ length: count }, (_, at) => String(at));
const inLoop = (words: Words): Words => ["EVAL", "for i = 1, 1000 do redis.pcall(unpack(ARGV)) end", "0", ...words];
const isText = (word: string): boolean => !/^(-?\d*|[A-Z.]+)$/.test(word);

/** Fails unless the steps of the last line explain its time. */
function expectPaid(user: string, lines: readonly Words[]): void {
  const world = new World({ stepsPerCommand: STEPS_MAX });
  world.all(user, lines.slice(0, -1));
  const before = process.cpuUsage();
  const [, steps] = world.costOf(user, lines.at(-1)!);
  const unpaid = process.cpuUsage(before).user - STEP_MICROSECONDS * Math.min(steps, STEPS_MAX);
  const shown = lines.map((words) => words.slice(0, 10).map((word) => word.slice(0, 12)));
  expect.soft(unpaid, shown.join("; ")).toBeLessThan(FREE_MICROSECONDS);
}

function* longWordWithManyElements({ lines }: Example): Generator<readonly Words[]> {
  const [setup, last] = [grown(lines.slice(0, -1), ELEMENTS), lines.at(-1)!];
  if (setup.every((words) => words.length < ELEMENTS)) return;
  for (const [at, word] of last.entries())
    if (at > 1 && isText(word))
      for (const filler of ["-", "*", word]) yield [...setup, last.with(at, word.padEnd(WORD_BYTES, filler))];
}

/** The lines before the command, each time with another long value. */
function withLongValues({ command, lines }: Example): readonly (readonly Words[])[] {
  const [setup, keys] = [lines.slice(0, -1), keysOf(command.keys, lines.at(-1)!)];
  const values = new Set(
    setup.flatMap((words) => words.slice(2)).filter((word) => isText(word) && !keys.includes(word)),
  );
  return [...values].slice(0, 2).map((word) => withWord(setup, word, word.padEnd(WORD_BYTES, "-")));
}

function* longValueInLoop(example: Example): Generator<readonly Words[]> {
  const last = example.lines.at(-1)!;
  const keys = keysOf(example.command.keys, last);
  for (const setup of withLongValues(example)) {
    yield [...setup, inLoop(last)];
    if (keys.length > 1) yield [...setup, inLoop(last.with(last.lastIndexOf(keys.at(-1)!), "missing"))];
  }
}

function* longValueWithManyKeys(example: Example): Generator<readonly Words[]> {
  const last = example.lines.at(-1)!;
  const keys = keysOf(example.command.keys, last);
  if (keys.length < 2) return;
  const at = last.lastIndexOf(keys.at(-1)!);
  // A number before the last key counts the keys.
  const counted = last.map((word, place) => (place < at && /^\d$/.test(word) ? String(Number(word) + ELEMENTS) : word));
  for (const setup of withLongValues(example))
    for (const key of [last[at]!, "missing"]) yield [...setup, counted.toSpliced(at, 0, ...repeated(ELEMENTS, key))];
}

it.for([
  ["a long word and many elements", longWordWithManyElements],
  ["a long value in a loop", longValueInLoop],
  ["a long value and many keys", longValueWithManyKeys],
] as const)("the steps explain the time of each example with %s", { timeout: 600_000 }, ([, inputsOf]) => {
  for (const example of EXAMPLES) for (const lines of inputsOf(example)) expectPaid(userOf(example), lines);
});

const LONG = "X".repeat(2 * WORD_BYTES);
const SETS = [
  ["SADD", "many", ...numbers(10_000)],
  ["SADD", "one", "a"],
];

it.each<[string, readonly Words[]]>([
  [
    "SCAN with a long type",
    [
      ["MSET", ...numbers(10_000)],
      ["SCAN", "0", "COUNT", "9999", "TYPE", LONG],
    ],
  ],
  ["SDIFF of many small sets", [...SETS, ["SDIFF", "many", ...repeated(10_000, "one")]]],
  [
    "SDIFF of many missing sets",
    [
      ...SETS,
      ...["a", "b"].map((name) => ["SADD", "many", ...numbers(10_000).map((at) => name + at)]),
      ["SDIFF", "many", ...repeated(50_000, "missing")],
    ],
  ],
  ["ZDIFF of many missing sets", [...SETS, ["ZDIFF", "60001", "many", ...repeated(60_000, "missing")]]],
  ["PFCOUNT of a long corrupt value", [["SET", "k", `HYLL\x01${LONG.repeat(4)}`], inLoop(["PFCOUNT", "k"])]],
  [
    "BITOP of many missing keys",
    [
      ["SET", "k", LONG.repeat(4)],
      ["BITOP", "AND", "to", "k", ...repeated(30_000, "no")],
    ],
  ],
  [
    "GROUPBY of an empty list and many long ones",
    [
      ["FT.CREATE", "index", "SCHEMA", "text", "TEXT"],
      ["HSET", "k", "text", ",".repeat(30_000)],
      [
        ..."FT.AGGREGATE index * APPLY split(@text) AS long APPLY null AS none GROUPBY 0".split(" "),
        ..."REDUCE TOLIST 1 none AS empty REDUCE FIRST_VALUE 1 long AS long GROUPBY 30001 empty".split(" "),
        ...repeated(30_000, "long"),
      ],
    ],
  ],
])("the steps explain the time of %s", (_, lines) => expectPaid("mallory", lines));

it.each([
  ["SRANDMEMBER", "one", "-600000"],
  ["SORT", "many", ...repeated(60, "GET", "#")],
])("%s pays for the values of a reply that is too large", (...words) => {
  const world = new World();
  world.all("mallory", SETS);
  const [reply, steps] = world.costOf("mallory", words);
  expect(reply).toMatchObject({ id: "ERR kernel.replyTooLarge" });
  expect(steps).toBeGreaterThan(600_000);
});

it.each<[string, Words, (count: number) => Words]>([
  ["sources of ZINTER", ["ZADD", "k", "1", "a"], (count) => ["ZINTER", String(count), ...repeated(count, "k")]],
  [
    "entries of XREAD",
    ["XADD", "k", "1-1", ...repeated(2000, "")],
    (count) => ["XREAD", "STREAMS", ...repeated(count / 100, "k"), ...repeated(count / 100, "0")],
  ],
])("the limit of memory counts the %s until that command returns", (_, setup, wordsOf) => {
  const world = new World({ recordBytesPerCommand: 1_000_000 });
  const script = "for i = 1, 20 do redis.call(unpack(ARGV)) end return 1";
  const [, few, many] = world.all("mallory", [setup, ["EVAL", script, "0", ...wordsOf(100)], wordsOf(1000)]);
  expect([few, many]).toMatchObject([{ value: 1 }, { id: "ERR kernel.commandRecordBytes" }]);
});

it("DUMP and RESTORE count only one node of a stream at a time", () => {
  const world = new World({ recordBytesPerCommand: 3_000_000 });
  world.many("mallory", 2000, () => ["XADD", "k", "*", ...repeated(40, "a")]);
  const [dump] = world.all("mallory", [["DUMP", "k"]]);
  expect(dump!.kind).toBe("bulk");
  world.all("mallory", [["RESTORE", "copy", "0", (dump as { value: string }).value]]);
  expect(world.as("mallory", "XLEN copy")).toBe("(integer) 2000");
});
