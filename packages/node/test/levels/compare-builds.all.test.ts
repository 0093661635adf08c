// The comparison of `npm run release:compare`, between this build and imagined next releases.
import { readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { LEVEL_MAX } from "@quorate/core";
import { atEnd, scaled } from "@quorate/test-kit";
import type { Plugin } from "esbuild";
import { beforeAll, expect, it } from "vitest";
import type { Input, Output } from "./apply-logs.ts";
import { applyWith, differencesOf, programOfCheckout } from "./compare-builds.ts";
import { logsOf } from "./generated-logs.ts";

type Edit = readonly [path: string, from: string, to: string];

const ROOT = join(import.meta.dirname, "../../../..");
const COMMANDS = "services/redis/src/module/commands";
const NEXT_LEVEL: Edit = [
  "packages/core/src/level.ts",
  `LEVEL_MAX: Level = ${LEVEL_MAX}`,
  `LEVEL_MAX: Level = ${LEVEL_MAX + 1}`,
];
const FEW_LOGS = /^(strings|keys|zsets)$/;
const LOGS = scaled({ small: FEW_LOGS, all: FEW_LOGS, long: /./ });

let input: Input;
let previous: Output;

/** Applies the logs with a build that has these edits. An edited file is not counted, so that build also has other counts. */
async function applyEdited(logs: Input, ...edits: readonly Edit[]): Promise<Output> {
  const plugin: Plugin = {
    name: "edits",
    setup(build) {
      for (const [path, from, to] of edits) {
        const source = readFileSync(join(ROOT, path), "utf8");
        expect(source, path).toContain(from);
        build.onLoad({ filter: new RegExp(`${path}$`) }, () => ({ loader: "ts", contents: source.replace(from, to) }));
      }
    },
  };
  const program = await programOfCheckout(ROOT, [plugin]);
  atEnd(() => rmSync(dirname(program), { recursive: true, force: true }));
  return applyWith(program, logs);
}

const CHANGES = [
  {
    family: "strings",
    command: /: "(GETRANGE|SUBSTR) /i,
    edit: [`${COMMANDS}/strings.ts`, "end = Math.max(0, value.length + end)", "end = Math.max(-1, value.length + end)"],
  },
  {
    family: "keys",
    command: /: "H?P?EXPIRE.* LT/i,
    edit: [`${COMMANDS}/expiry.ts`, "before === 0 || at < before", "before !== 0 && at < before"],
  },
  {
    family: "zsets",
    command: /: "ZADD.* LT/i,
    edit: [`${COMMANDS}/zsets.ts`, "options.lt && wanted >= before", "options.lt && wanted <= before"],
  },
] as const;

beforeAll(async () => {
  // A release always begins with seed 1.
  input = { level: LEVEL_MAX, logs: logsOf(1).filter(({ name }) => LOGS.test(name)) };
  previous = await applyEdited(input);
}, 300_000);

it.each(CHANGES)(
  "the comparison names a command of $family whose result has changed at the old level",
  async ({ command, edit, family }) => {
    const at = input.logs.findIndex(({ name }) => name === family);
    const part = { ...input, logs: [input.logs[at]!] };
    const next = await applyEdited(part, NEXT_LEVEL, edit);
    expect(next.levelMax).toBe(LEVEL_MAX + 1);
    expect(differencesOf(part, { ...previous, results: [previous.results[at]!] }, next)).toEqual([
      expect.stringMatching(command),
    ]);
  },
);

it("the comparison accepts a build with other counts, even if its counters would stop commands", async () => {
  const uncounted: Edit = [`${COMMANDS}/strings.ts`, "", ""];
  const lowLimit: Edit = [
    "packages/machine/src/accounts/budget.ts",
    "this.#beginTally(meter, bytes);",
    "this.#beginTally(meter, 1);",
  ];
  expect(differencesOf(input, previous, await applyEdited(input, uncounted, lowLimit))).toEqual([]);
});
