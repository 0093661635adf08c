// No result depends on the process, or on the Node.js of TEST_OTHER_NODE.
import { SEED, scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { Chance } from "../../../redis/test/module/compare/chance.ts";
import { compareProcesses, type Step } from "../../../redis/test/module/differential/processes.ts";
import { atDepth, CYCLES } from "../../../redis/test/module/differential/recursions.ts";
import { createIndex, type Kind, pick, randomSearch, randomWrite } from "./oracle.ts";

const command = (...words: string[]): Step => ({ kind: "command", words });
const nested = (open: string, inner: string, close: string, levels: number): string =>
  open.repeat(levels) + inner + close.repeat(levels);
const AGGREGATE =
  "* APPLY log(@n+6)^1.3+exp(@n)/geodistance(@n,1,2,3) AS x GROUPBY 1 @tags REDUCE STDDEV 1 @x REDUCE RANDOM_SAMPLE 2 @x 2";

/** Commands whose arguments are nested as deeply as their grammar allows. */
const DEEPEST = [
  ["JSON.SET", "deep", "$", nested('{"a":', '"a"', "}", 128)],
  ["JSON.MERGE", "deep", "$", nested('{"a":', '"aa"', "}", 128)],
  ["JSON.GET", "deep", `$..${nested("[?@", `.a=~"${nested("(", "a", ")+", 8)}"`, "]", 8)}`],
  ["JSON.RESP", "deep", `$${".a".repeat(96)}`],
  ["FT.SEARCH", "hash", nested("(red|green ", '"red green"', ")=>{$weight:2}", 32)],
  ["FT.EXPLAIN", "hash", nested("(red|green ", "red", ")=>{$weight:2}", 32)],
  ["FT.AGGREGATE", "hash", "*", "APPLY", nested("abs(", "@n", ")+1", 31), "AS", "x"],
];

it("an interpreted process with half of the stack and an optimized one return the same replies, steps and digests", {
  timeout: 1_800_000,
}, async () => {
  const chance = new Chance(SEED);
  const kinds: readonly Kind[] = ["hash", "json"];
  const random = Array.from({ length: scaled({ small: 20, all: 20, long: 150 }) }, (): Step[] => [
    ...[1, 2, 3].map(() => command(...randomWrite(chance, () => `doc:${chance.below(30)}`))),
    { kind: "query", words: randomSearch(chance, pick(chance, kinds)).words },
  ]);
  const beneathScript = `${atDepth(CYCLES["a call with 3 arguments"]!, "kept = redis.call(unpack(ARGV))", [0, 1, 2, 3])} return kept`;
  const steps: Step[] = [
    ...kinds.map((kind) => command(...createIndex(kind))),
    ...random.flat(),
    command("HSET", "doc:deep", "title", "red green", "n", "1"),
    command("FT.AGGREGATE", "hash", ...AGGREGATE.split(" ")),
    ...DEEPEST.map((words) => command("EVAL", `local kept ${beneathScript}`, "0", ...words)),
    { kind: "digest" },
  ];
  const { lines, problems } = await compareProcesses({ config: { stepsPerCommand: 500_000 }, runs: [steps] });
  expect(problems).toEqual([]);
  expect(lines.slice(-DEEPEST.length - 2).filter((line) => /^\((error|nil)\)/.test(line))).toEqual([]);
});
