// During an upgrade, two builds apply one log. At each earlier feature level, this build must return the replies, the counts of steps and
// the digests of the last build that had no higher level. That build comes from the history of the repository.
import { execFileSync } from "node:child_process";
import { copyFileSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { LEVEL_MAX } from "@quorate/core";
import { databasePrefix } from "@quorate/machine";
import { SEED, temporaryDirectory } from "@quorate/test-kit";
import { FEW_STEPS } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { Chance } from "../compare/chance.ts";
import type { Words } from "../compare/compare.ts";
import { compareProcesses, OPTIMIZED, type Step } from "./processes.ts";
import { stepsOf } from "./workload.ts";

const SEEDS = 8;
const SIZE = { commands: 1500, programs: 20, attacks: 5 };
const DATABASES = 4;
const HASH = "scrypt$15$8$1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNo";

const git = (...args: readonly string[]): string => execFileSync("git", args, { encoding: "utf8" });

/** Returns the path of the program. The other packages of that build are those of this one. */
function checkOut(level: number): string {
  const search = ["log", "--reverse", "--format=%P", `-SLEVEL_MAX: Level = ${level + 1};`];
  const [commit] = git(...search, "--", "packages/core/src/level.ts").split(/\s/);
  if (!commit) throw new Error(`the history has no build of level ${level}; run git fetch --unshallow`);
  const root = temporaryDirectory("level");
  const [archive, scope] = [join(root, "build.tar"), join(root, "node_modules/@quorate")];
  git("archive", "--output", archive, commit, "packages", "services", "tsconfig*.json");
  execFileSync("tar", ["-xf", archive, "-C", root]);
  mkdirSync(scope, { recursive: true });
  for (const folder of ["packages", "services"])
    for (const name of readdirSync(join(root, folder))) symlinkSync(join(root, folder, name), join(scope, name));
  copyFileSync(new URL("apply-job.ts", import.meta.url), join(root, "apply-job.ts"));
  writeFileSync(join(root, "main.ts"), 'import { applyJob } from "./apply-job.ts";\napplyJob([]);\n');
  return join(root, "main.ts");
}

/** The builds support different levels. The driver passes the words of a command on the stack. */
const isComparable = (words: Words): boolean => words.length < 50_000 && !words.some((word) => /^level\./i.test(word));

/** Adds several databases and users, settings, and more digests: a later command can hide a difference of the state. */
function stepsWithSettings(seed: number): readonly Step[] {
  const chance = new Chance(seed);
  const database = (): string => String(chance.below(DATABASES));
  const setting = (): Words =>
    chance.weighted<Words>(
      [3, ["SWAPDB", database(), database()]],
      [3, ["MOVE", chance.key(), database()]],
      [3, ["COPY", chance.key(), chance.key(), "DB", database(), "REPLACE"]],
      [
        1,
        ["EVICTION.SET", chance.pick(["0", "0", "3000"]), chance.pick(["noeviction", "allkeys-lru", "volatile-ttl"])],
      ],
      [1, ["USER.SET", "root", "HASH", HASH, "ALLOW", "all"]],
      [
        1,
        [
          "USER.SET",
          "ann",
          "RESET",
          "ALLOW",
          chance.pick(["all", "read", "write"]),
          "DENY",
          chance.pick(["admin", "list"]),
        ],
      ],
    );
  const varied = (step: Step): Step => {
    if (step.kind === "digest") return step;
    const words = chance.once(4) ? [databasePrefix(1 + chance.below(DATABASES - 1)), ...step.words] : step.words;
    return { ...step, words, user: chance.once(8) ? chance.pick(["root", "ann"]) : "" };
  };
  return stepsOf(seed, SIZE)
    .filter((step) => step.kind === "digest" || isComparable(step.words))
    .flatMap((step): Step[] => (chance.once(15) ? [step, { kind: "command", words: setting() }] : [step]))
    .flatMap((step): Step[] => (chance.once(3) ? [varied(step), { kind: "digest" }] : [varied(step)]));
}

const CLUSTERS = Array.from({ length: LEVEL_MAX - 1 }, (_, at) =>
  [0, 1].map((byzantine) => ({ level: at + 1, byzantine, mode: byzantine === 0 ? "crash" : "Byzantine" })),
).flat();

it.each(CLUSTERS)(
  "this build equals the last build of level $level in $mode mode",
  async (cluster) => {
    const present = { ...OPTIMIZED, isMinified: false, warmsUp: false };
    const seeds = Array.from({ length: SEEDS }, (_, at) => SEED + SEEDS * cluster.byzantine + at);
    const job = { cluster, config: FEW_STEPS, runs: seeds.map(stepsWithSettings) };
    const { lines, problems } = await compareProcesses(job, { ...present, entry: checkOut(cluster.level) }, present);
    expect(problems.map(({ run, text }) => `seed ${seeds[run]}, ${text}`)).toEqual([]);
    expect(lines.filter((line) => !line.startsWith("(error)")).length).toBeGreaterThan(SEEDS * SIZE.commands);
  },
  600_000,
);
