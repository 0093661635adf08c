import { readFileSync } from "node:fs";
import { thresholds } from "@quorate/core";
import { atScale } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { run as runCommand } from "../../test/cli/run.ts";
import { EXIT } from "./base/exit-code.ts";
import type { Plan } from "./plan/plan.ts";

const run = (...argv: readonly string[]) => runCommand("plan", ...argv);

async function planOf(...argv: readonly string[]): Promise<Plan> {
  const { code, stdout, stderr } = await run(...argv, "--json");
  expect({ code, stderr }).toEqual({ code: EXIT.ok, stderr: "" });
  return JSON.parse(stdout) as Plan;
}

describe("quorate plan --json", () => {
  it("prints every field that the help documents", async () => {
    const plan = await planOf("--regions", "dublin,london,virginia", "--reliability", "0.99");
    expect(plan).toEqual({
      total: 3,
      fault: { crash: 1, byzantine: 0 },
      window: 1,
      thresholds: { quorum: 2, readQuorum: 2, skip: 3, link: 1, active: 2, client: 1 },
      reasons: expect.objectContaining({ quorum: expect.any(String), link: expect.any(String) }),
      tolerance: {
        stopped: { any: 1, best: 1 },
        byzantine: { any: 0, best: 0 },
        stoppedWithByzantine: { any: 1, best: 1 },
        critical: [],
        powerless: [],
      },
      quorums: {
        count: 3,
        minimal: [
          ["A", "B"],
          ["A", "C"],
          ["B", "C"],
        ],
      },
      availability: expect.closeTo(0.999702, 9),
      members: [
        memberLike({ name: "A", region: "dublin", ms: { idle: 15, loaded: 18.75, read: 15 } }),
        memberLike({ name: "B", region: "london", ms: { idle: 15, loaded: 18.75, read: 15 } }),
        memberLike({ name: "C", region: "virginia", ms: { idle: 76, loaded: expect.any(Number), read: 76 } }),
      ],
      notes: [],
    });
    const { stdout } = await run("--help");
    for (const field of [...Object.keys(plan), ...Object.keys(plan.thresholds), ...Object.keys(plan.tolerance)]) {
      expect(stdout, field).toContain(field);
    }
  });

  it("chooses a window for distant regions, but not in Byzantine mode", async () => {
    const regions = ["--regions", "virginia,washington,dublin,tokyo"];
    const { members, window } = await planOf(...regions);
    expect(window).toBe(14);
    for (const { latency } of members) expect(latency.ms!.loaded).toBeLessThan(latency.msWithoutWindow!.loaded);
    expect(await planOf(...regions, "--byzantine", "1")).toMatchObject({ window: 1 });
  });

  it("prints the thresholds that the core uses", async () => {
    for (const [stakes, crash, byzantine] of [
      ["1,1,1,1", 1, 0],
      ["3,1,1", 1, 0],
      ["1,1,1,1,1,1,1", 1, 1],
      ["2,2,2,2,1", 0, 2],
    ] as const) {
      const core = thresholds(stakes.split(",").map(Number), { crash, byzantine });
      const plan = await planOf("--stakes", stakes, "--crash", `${crash}`, "--byzantine", `${byzantine}`);
      const { active: _active, client: _client, ...amounts } = plan.thresholds;
      expect(core).toMatchObject({ total: plan.total, ...amounts });
    }
  });

  it("omits availability and milliseconds without reliabilities and regions", async () => {
    const plan = await planOf("--members", "4");
    expect(plan.availability).toBeNull();
    expect(plan.members[0]).toEqual({ name: "A", stake: 1, latency: { delays: { idle: 2, loaded: 2.5, read: 2 } } });
  });

  it("counts more quorums than it lists", async () => {
    expect((await planOf("--members", "20")).quorums).toEqual({ count: 167_960, minimal: null });
  });

  it.runIf(atScale("all"))("prints null for figures that need too many different sums of stake", async () => {
    const stakes = Array.from({ length: 30 }, (_, index) => 2 ** index).join(",");
    const plan = await planOf("--stakes", stakes, "--reliability", "0.9");
    expect([plan.quorums.count, plan.availability]).toEqual([null, null]);
    expect((await run("--stakes", stakes, "--reliability", "0.9")).stdout).toContain("too many different sums");
  });
});

describe("omitted flags of quorate plan", () => {
  it.each([
    [["--members", "5"], 2, 0],
    [["--members", "7", "--byzantine", "1"], 1, 1],
    [["--stakes", "3,1,1"], 2, 0],
    [["--reliability", "0.9,0.8,0.7"], 1, 0],
    [["--members", "1"], 0, 0],
  ])("%j imply crash bound %i and Byzantine bound %i", async (argv, crash, byzantine) => {
    expect(await planOf(...argv)).toMatchObject({ fault: { crash, byzantine } });
  });
});

describe("quorate plan", () => {
  it.each(["1", "4", "5 --crash 1", "7 --byzantine 1 --reliability 0.99"])(
    "--members %s does not mention stake",
    async (flags) => {
      const { code, stdout } = await run("--members", ...flags.split(" "));
      expect(code).toBe(EXIT.ok);
      expect(stdout).not.toMatch(/stake/i);
    },
  );

  it.each([
    [["--members", "4", "--crash", "2"], "need n ≥ 2c + 1 = 5 members", "add 1 more member; or lower crash to 1"],
    [["--members", "3", "--byzantine", "1"], "need n ≥ 3f + 2c + 1 = 4 members", "lower byzantine to 0"],
    [["--members", "2", "--byzantine", "3"], "= 10", "add 8 more members"],
  ])("%j exits 7 with the problem and a remedy", async (argv, problem, remedy) => {
    const { code, stdout, stderr } = await run(...argv);
    expect({ code, stdout }).toEqual({ code: EXIT.configuration, stdout: "" });
    expect(stderr).toContain(problem);
    expect(stderr).toContain(remedy);
    const json = await run(...argv, "--json");
    expect(JSON.parse(json.stdout)).toEqual({
      error: { code: "configuration", message: expect.stringContaining(remedy) },
    });
  });

  it.each([
    [[], "--members"],
    [["--members", "3", "--stakes", "1,1"], "--stakes"],
    [["--members", "3", "--regions", "dublin"], "--regions"],
    [["--members", "3", "--reliability", "0.9,0.8"], "--reliability"],
    [["--stakes", "1,0,1"], "--stakes"],
    [["--stakes", "1,,1"], "--stakes"],
    [["--regions", "dublin,londom,tokyo"], "did you mean london?"],
    [["--regions", "a,b,c"], "virginia"],
    [["--members", "3", "--reliability", "99"], "--reliability"],
    [["--members", "3", "--reliability", "often"], "--reliability"],
  ])("%j exits 2 and names %j", async (argv, message) => {
    const { code, stderr } = await run(...argv);
    expect(code).toBe(EXIT.usage);
    expect(stderr).toContain(message);
  });
});

describe("the notes of a plan", () => {
  it.each([
    [["--stakes", "5,1,1"], "Without A nothing commits"],
    [["--stakes", "5,1,1"], "No quorum needs B, C"],
    [["--stakes", "5,1,1"], "If A loses its disk"],
    [["--members", "4"], "3 members tolerate as many crashes as 4"],
  ])("of %j contain %j", async (argv, note) => {
    expect((await run(...argv)).stdout).toContain(note);
  });

  it("are absent for five equal members", async () => {
    expect((await planOf("--members", "5")).notes).toEqual([]);
  });
});

describe("docs/reference/plan.md", () => {
  const page = readFileSync(new URL("../../../../docs/reference/plan.md", import.meta.url), "utf8");
  const shown = [...page.matchAll(/^\$ npm run (?:-s )?quorate -- plan (.*)\n([\s\S]*?)(?=^```|^\$ )/gm)];

  it("shows commands", () => {
    expect(shown.length).toBeGreaterThan(3);
  });

  it.each(shown.map(([, argv, output]) => [argv!, output!]))("shows what `plan %s` prints", async (argv, output) => {
    const { stdout, stderr } = await run(...argv.split(" "));
    if (output.trim() === "") return;
    const lines = (text: string) => text.split("\n").map((line) => line.trimEnd());
    const real = lines(stdout === "" ? stderr : stdout);
    // Where the page leaves lines out it says so with an ellipsis on a line of its own.
    for (const part of output.trimEnd().split(/^…\n?/m)) {
      const wanted = lines(part.trimEnd());
      const at = real.findIndex((_, start) => wanted.every((line, offset) => real[start + offset] === line));
      expect(at, `not printed by plan ${argv}:\n${part}`).toBeGreaterThanOrEqual(0);
    }
  });
});

function memberLike({ name, region, ms }: { name: string; region: string; ms: object }) {
  return { name, stake: 1, region, reliability: 0.99, latency: { delays: { idle: 2, loaded: 2.5, read: 2 }, ms } };
}
