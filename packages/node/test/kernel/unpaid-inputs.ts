// Inputs in which two large parts can multiply. If no limit counts the product, the command stops each replica for minutes, or ends it.
import { keysOf, sha1 } from "@quorate/machine";
import { COMMANDS, EXAMPLES, type Example, grown, userOf, type Words, withWord } from "./examples.ts";
import type { Input } from "./work.ts";

const ELEMENTS = 1000;
/**
 * The size of a long argument in the test inputs that combine such an argument with `ELEMENTS` elements. These inputs detect
 * commands that process the long argument once for each element. The work of such a command is the product of the two sizes, but
 * it is charged only for their sum. With this size, the work exceeds the charge even if the command only compares each byte.
 */
const WORD_BYTES = 250_000;

export const repeated = (count: number, ...words: Words): Words => Array.from({ length: count }, () => words).flat();
const numbers = (count: number): Words => Array.from({ length: count }, (_, at) => String(at));
const script = (text: string, ...args: Words): Words => ["EVAL", text, "0", ...args];
const inLoop = (words: Words): Words => script("for i = 1, 30 do redis.pcall(unpack(ARGV)) end", ...words);
const isText = (word: string): boolean => !/^(-?\d*|[A-Z.]+)$/.test(word);

function* longWordWithManyElements({ lines }: Example): Generator<readonly Words[]> {
  const setup = grown(lines.slice(0, -1), ELEMENTS);
  const last = lines.at(-1)!;
  if (setup.every((words) => words.length < ELEMENTS)) return;
  for (const [at, word] of last.entries())
    if (at > 1 && isText(word))
      for (const filler of ["-", "*", word]) yield [...setup, last.with(at, word.padEnd(WORD_BYTES, filler))];
}

/**
 * Returns variants of the commands that prepare the data for a documented example. In each variant, a different value is made
 * very long.
 */
function withLongValues({ command, lines }: Example): readonly (readonly Words[])[] {
  const setup = lines.slice(0, -1);
  const keys = keysOf(command.keys, lines.at(-1)!);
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

/**
 * Yields a test input in which a script runs the command of a documented example in a loop, on a large collection. The test
 * checks that the steps charged for the command cover the work that it really does. The loop is needed because the test tolerates
 * a few unpaid steps for each input. If the command ran only once, that tolerance would hide a charge that is slightly too low.
 */
function* manyElementsInLoop({ lines }: Example): Generator<readonly Words[]> {
  const setup = grown(lines.slice(0, -1), ELEMENTS);
  if (setup.some((words) => words.length >= ELEMENTS)) yield [...setup, inLoop(lines.at(-1)!)];
}

const LONG = "X".repeat(2_000_000);
export const SETS = [
  ["SADD", "many", ...numbers(10_000)],
  ["SADD", "one", "a"],
];

const KNOWN: readonly (readonly [string, readonly Words[]])[] = [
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
  ["BITCOUNT of a long value", [["SET", "k", LONG], inLoop(["BITCOUNT", "k"])]],
  ["BITPOS of a long value", [["SETBIT", "k", "8000000", "1"], inLoop(["BITPOS", "k", "1"])]],
  ["BITOP of long values", [["SET", "k", LONG], inLoop(["BITOP", "XOR", "to", "k", "k", "k"])]],
  ["LCS of long values", [["SET", "k", LONG.slice(0, 1000)], inLoop(["LCS", "k", "k"])]],
  ["PFCOUNT of a sparse value", [["PFADD", "k", "a"], inLoop(["PFCOUNT", "k", "k"])]],
  ["XRANGE with a long ID", [["XRANGE", "k", "9".repeat(30_000), "+"]]],
  ["a long hexadecimal number", [["ZADD", "k", `0x${"1".repeat(30_000)}p-119990`, "a"]]],
  ["INCRBYFLOAT with a small exponent", [["INCRBYFLOAT", "k", "1e-19999"]]],
  [
    "ranges behind deleted records",
    [
      script(`for i = 1, 2000 do redis.call('SET', i, 1) end for i = 1, 2000 do redis.call('DEL', i) end
        for i = 1, 2000 do redis.call('RANDOMKEY') redis.call('SCAN', 0, 'COUNT', 1) end`),
    ],
  ],
  [
    "SELECT of many databases",
    [script("for i = 1, 3000 do redis.call('SELECT', i % 16) redis.call('SET', 'k', i) end")],
  ],
];

/**
 * Yields test inputs that run a very long stored Lua script or function many times. They repeat the command that runs it in a
 * transaction, because a loop in a script cannot run another script.
 */
function* longScripts(): Generator<Input> {
  const comment = `--${"x".repeat(1_000_000)}\n`;
  const source = `${comment}return 1`;
  const library = `#!lua name=long\n${comment}
    redis.register_function{function_name='f', callback=function() end, flags={'no-writes'}}`;
  for (const { name, runsScript } of COMMANDS.values()) {
    // The other commands bring their text with them.
    if (runsScript !== true || !/^(EVALSHA|FCALL)/.test(name)) continue;
    const [load, called] = name.startsWith("FCALL")
      ? [["FUNCTION", "LOAD", library], "f"]
      : [["SCRIPT", "LOAD", source], sha1(source)];
    yield { user: "mallory", lines: [load, ["TXN.EXEC", "0", ...repeated(100, "3", name, called, "0")]] };
  }
}

/**
 * Returns a glob pattern that is slow to match against a key of a thousand letters `a`. From each position of the key, 200
 * characters match before the number in the pattern fails.
 */
const slowPattern = (at: number): string => `*${"a".repeat(200)}${at}*`;
const SLOW_KEY = "a".repeat(1000);

/**
 * Yields inputs in which an administrator sets slow glob patterns, and a client chooses the names that are matched against them.
 */
function* slowPatterns(): Generator<Input> {
  const patterns = Array.from({ length: 8 }, (_, at) => slowPattern(at));
  const rules = (...keys: Words): Words => ["USER.RULES", "mallory", "resetkeys", ...keys.map((key) => `~${key}`)];
  const feed = ["FEED.CREATE", "f", "PREFIX", SLOW_KEY];
  const slowUser = [rules(...patterns, "a*", "quorate:*")];
  const audited = [rules("own"), ...patterns.map((pattern) => ["AUDIT.RULE", "ADD", pattern])];
  const inputs: readonly (readonly [readonly Words[], readonly Words[]])[] = [
    [slowUser, [["GET", SLOW_KEY]]],
    [slowUser, [feed]],
    [slowUser, [feed, inLoop(["FEED.RESTART", "f"])]],
    [audited, [["MSET", ...repeated(8, SLOW_KEY, "")]]],
  ];
  for (const [ofRoot, lines] of inputs) yield { user: "mallory", ofRoot, lines };
}

const ofExamples = (linesOf: (example: Example) => Iterable<readonly Words[]>) =>
  function* (): Generator<Input> {
    for (const example of EXAMPLES) for (const lines of linesOf(example)) yield { user: userOf(example), lines };
  };

export const UNPAID_INPUTS: ReadonlyMap<string, () => Iterable<Input>> = new Map<string, () => Iterable<Input>>([
  ["each example with a long word and many elements", ofExamples(longWordWithManyElements)],
  ["each example with a long value in a loop", ofExamples(longValueInLoop)],
  ["each example with a long value and many keys", ofExamples(longValueWithManyKeys)],
  ["each example with many elements in a loop", ofExamples(manyElementsInLoop)],
  ["each command that runs a long stored script", longScripts],
  ["long names for slow patterns of users and of the audit log", slowPatterns],
  ...KNOWN.map(([name, lines]) => [name, () => [{ user: "mallory", lines }]] as const),
]);
