// No counter stops the kernel, so each of its functions must charge for its work. These tests count the ops of the kernel too.
import { execFile } from "node:child_process";
import { mkdirSync, mkdtempDisposableSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { build } from "esbuild";
import { beforeAll, describe, expect, it } from "vitest";
import { countedKernelOptions } from "../../../../scripts/campaigns/counted-kernel.ts";
import type { Words } from "./examples.ts";
import { repeated, SETS, UNPAID_INPUTS } from "./unpaid-inputs.ts";
import { World } from "./world.ts";

describe("the steps pay for the ops of", () => {
  let problems: Readonly<Record<string, readonly string[]>>;

  beforeAll(async () => {
    // The bundle imports installed packages, so it must be inside the workspace.
    const home = join(import.meta.dirname, "../../.run");
    mkdirSync(home, { recursive: true });
    using folder = mkdtempDisposableSync(join(home, "unpaid-"));
    const outfile = join(folder.path, "run.mjs");
    const entryPoints = [join(import.meta.dirname, "unpaid-process.ts")];
    await build({ ...countedKernelOptions(), entryPoints, outfile });
    const { stdout } = await promisify(execFile)(process.execPath, ["--single-threaded-gc", outfile]);
    problems = JSON.parse(stdout);
  }, 1_200_000);

  it.for([...UNPAID_INPUTS.keys(), "a sample of the fuzzer", "reads after deletions"])("%s", (name) => {
    expect(problems[name]).toEqual([]);
  });

  it("no scan after deletions if the batch forgets what it has skipped", () => {
    expect(problems["forgetful"]).toContainEqual(expect.stringMatching(/^entries: .* times the allowance/));
  });

  it("each function of the host in a loop, but not of the canary", () => {
    expect(problems["host"]).toEqual([expect.stringMatching(/^records\.peek: .* times the ops$/)]);
  });
});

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
])("the memory limit counts the %s until that command returns", (_, setup, wordsOf) => {
  const world = new World({ allocatedBytesPerCommand: 2_000_000 });
  const script = "for i = 1, 20 do redis.call(unpack(ARGV)) end return 1";
  const [, few, many] = world.all("mallory", [setup, ["EVAL", script, "0", ...wordsOf(100)], wordsOf(1000)]);
  expect([few, many]).toMatchObject([{ value: 1 }, { id: "ERR kernel.commandAllocation" }]);
});

it("DUMP and RESTORE count only one node of a stream at a time", () => {
  const world = new World({ recordBytesPerCommand: 3_000_000 });
  world.many("mallory", 2000, () => ["XADD", "k", "*", ...repeated(40, "a")]);
  const [dump] = world.all("mallory", [["DUMP", "k"]]);
  expect(dump!.kind).toBe("bulk");
  world.all("mallory", [["RESTORE", "copy", "0", (dump as { value: string }).value]]);
  expect(world.as("mallory", "XLEN copy")).toBe("(integer) 2000");
});
