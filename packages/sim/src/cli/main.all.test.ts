import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it } from "vitest";
import { bundleCommand } from "../../../../scripts/build/bundle.ts";
import { describeError, EXIT, exitCodeOf } from "./exit-code.ts";
import { replayLive, runLive } from "./live.ts";
import { main } from "./main.ts";

const ROOT = join(import.meta.dirname, "../../../../");
const directory = mkdtempSync(join(tmpdir(), "quorate-sim-"));
afterAll(() => rmSync(directory, { recursive: true }));

function capture() {
  const output = { stdout: "", stderr: "" };
  const io = {
    stdout: (text: string) => void (output.stdout += text),
    stderr: (text: string) => void (output.stderr += text),
  };
  return { io, output };
}

async function run(...argv: readonly string[]) {
  const { io, output } = capture();
  return { code: await main(argv, io), ...output };
}

function file(name: string, content: string | Buffer): string {
  const path = join(directory, name);
  writeFileSync(path, content);
  return path;
}

function jsonLines(text: string) {
  return text
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line));
}

describe("the command line", () => {
  it("--out records the seeds, the machine and the command that gives the same figures again", async () => {
    const record = async (name: string, ...argv: readonly string[]) => {
      await run(...argv, "--out", join(directory, name));
      return JSON.parse(readFileSync(join(directory, name), "utf8"));
    };
    const first = await record("first.json", "--scenario", "lost-wakeup", "--seeds", "1..2");
    expect(first).toMatchObject({ seed: "1..2", machine: { node: process.versions.node } });
    expect(first.tables["lost-wakeup"]).toMatchObject([{ seed: "1", verdict: "held" }, { seed: "2" }]);
    expect((await record("second.json", ...first.command.split(" -- ")[1].split(" "))).tables).toEqual(first.tables);
  });

  it.each(["run", "decide", "check"])("%s has help with its options", async (name) => {
    const { code, stdout } = await run(name, "--help");
    expect(code).toBe(EXIT.ok);
    expect(stdout).toContain(`Usage: sim ${name} [options]`);
    expect(stdout).toContain("--json");
  });

  it.each([
    [["--sed", "3"], "Did you mean --seed?"],
    [["run", "--replicas", "2.5"], "Expected a whole number from 3 to 100."],
    [["--scenario", "no-such"], "unknown scenario 'no-such'"],
    [["--scenario", "power-loss", "--replicas", "9"], "fixed shape"],
    [["--seeds", "9..3"], "needs a range such as 1..500"],
    [["--seeds", "1..3", "--seed", "2"], "cannot be used with"],
    [["--seeds", "1..3", "--trace", "x"], "cannot be used with"],
    [["--live", "--seeds", "1..3"], "cannot be used with"],
    [["--for", "3"], "needs '--live'"],
    [["check"], "missing required argument"],
    [["check", "--model", "queue", "x"], "Allowed choices"],
    [["decide"], "missing required argument"],
  ])("exits with 2 for %j", async (argv, message) => {
    expect(await run(...argv)).toMatchObject({
      code: EXIT.usage,
      stdout: "",
      stderr: expect.stringContaining(message),
    });
  });

  it("exits with 7 for impossible fault bounds, and prints the error as JSON with --json", async () => {
    const { code, stdout } = await run("--replicas", "4", "--byzantine", "2", "--json");
    expect(code).toBe(EXIT.configuration);
    expect(JSON.parse(stdout)).toMatchObject({ error: { code: "configuration" } });
    expect(await run("--live", "--crash", "4")).toMatchObject({ code: EXIT.configuration, stdout: "" });
  });

  it("exits with the code of the worst finding", () => {
    const none = { safetyViolated: false, noProgress: false, incomplete: false };
    expect(exitCodeOf(none)).toBe(EXIT.ok);
    expect(exitCodeOf({ ...none, incomplete: true })).toBe(EXIT.failed);
    expect(exitCodeOf({ ...none, incomplete: true, noProgress: true })).toBe(EXIT.noProgress);
    expect(exitCodeOf({ safetyViolated: true, noProgress: true, incomplete: true })).toBe(EXIT.safetyViolated);
    expect(Object.values(EXIT)).toEqual([0, 1, 2, 7, 10, 11]);
  });

  it("prints the stack trace of errors without a code only", () => {
    expect(describeError(new Error("broken")).details).toMatch(/broken\n\s+at /);
    expect(describeError(Object.assign(new Error("broken"), { code: "ENOENT" })).details).toBe("broken");
  });

  it("reads standard input and exits with the result as a process", async () => {
    const entry = await bundleCommand(ROOT, "sim");
    const events = [
      { process: 0, type: "invoke", f: "read", key: "x", value: null },
      { process: 0, type: "ok", f: "read", key: "x", value: 1 },
    ];
    const input = events.map((event) => `${JSON.stringify(event)}\n`).join("");
    const { status, stdout } = spawnSync(process.execPath, [entry, "check", "-"], { input, encoding: "utf8" });
    expect(status).toBe(EXIT.safetyViolated);
    expect(stdout).toContain("standard input: not linearizable");
  });
});

describe("run", () => {
  it("simulates the requested cluster, with the same result each time", async () => {
    const shape = ["--replicas", "4", "--crash", "0", "--byzantine", "1", "--steps", "10"];
    const first = await run("--seed", "5", ...shape, "--json");
    expect(first.code).toBe(EXIT.ok);
    const outcome = JSON.parse(first.stdout);
    expect(outcome).toMatchObject({ scenario: "random", seed: "5", verdict: "held", reasons: [] });
    expect(outcome.stats).toMatchObject({ members: 4, fault: { crash: 0, byzantine: 1 } });
    expect(outcome.stats.rounds).toBeGreaterThanOrEqual(10);
    expect(outcome.replay).toBe(`npm run sim -- ${shape.join(" ")} --seed 5`);
    expect(await run("run", "--seed", "5", ...shape, "--json")).toEqual(first);
  });

  it("writes a history that check accepts, and a trace in order of time", async () => {
    const history = join(directory, "run.jsonl");
    const trace = join(directory, "run.trace");
    const result = await run("--steps", "50", "--replicas", "3", "--history", history, "--trace", trace);
    expect(result).toMatchObject({ code: EXIT.ok, stderr: "" });
    expect(result.stdout).toContain("random, seed 1: held");
    expect((await run("check", history)).code).toBe(EXIT.ok);
    const times = readFileSync(trace, "utf8").trimEnd().split("\n").map(Number.parseFloat);
    expect(times.length).toBeGreaterThan(1_000);
    expect(times).toEqual(times.toSorted((left, right) => left - right));
  });

  it("prints the totals of a range of seeds", async () => {
    const argv = ["--seeds", "1..3", "--replicas", "3", "--crash", "1", "--steps", "10"];
    const json = await run(...argv, "--json");
    expect(json.code).toBe(EXIT.ok);
    const lines = jsonLines(json.stdout);
    expect(lines.slice(0, 3).map(({ seed }) => seed)).toEqual(["1", "2", "3"]);
    expect(lines[3]).toMatchObject({ seeds: 3, held: 3, safety: [], noProgress: [], undecided: [], short: [] });
    expect((await run(...argv)).stdout).toContain("3 seeds: 3 held");
  });
});

describe("run --live", () => {
  it("prints a line for each second, then the verdict", () => {
    const { io, output } = capture();
    const waits: number[] = [];
    const fault = { crash: 2, byzantine: 0 };
    const code = runLive({ seed: 3, members: 5, fault, seconds: 6 }, io, (elapsedMs) => void waits.push(elapsedMs));
    expect(code).toBe(EXIT.ok);
    expect(waits).toEqual([1_000, 2_000, 3_000, 4_000, 5_000, 6_000]);
    expect(output.stdout).toContain("second 2: member 4 loses power");
    expect(output.stdout).toMatch(/ {6}3 .*down\n/);
    expect(output.stdout).toMatch(/\n✓ all 5 logs agree \(\d+ commits\).*\n$/);
  });

  it("is repeated with the same options", () => {
    const options = { seed: 9, members: 6, fault: { crash: 1, byzantine: 1 }, seconds: 3 };
    expect(replayLive(options)).toBe("npm run sim -- --live --seed 9 --replicas 6 --crash 1 --byzantine 1 --for 3");
  });
});

describe("decide", () => {
  const EXAMPLE = join(ROOT, "packages/sim/testdata/one-round.dag");

  it("prints the decision for every slot with its reason, and the log", async () => {
    expect(await run("decide", EXAMPLE)).toEqual({
      code: EXIT.ok,
      stderr: "",
      stdout:
        `${EXAMPLE}\n` +
        "  A1   direct   votes of stake 2, and 2 commit it\n" +
        "  B1   open     votes of stake 1, and 2 commit it\n" +
        "  C1   open     the block is missing\n" +
        "  log: 1:A1[A1]\n",
    });
  });

  it("prints one line of JSON for each file and exits with 1 if a file is invalid", async () => {
    const broken = file("broken.dag", "members A B C\nA2");
    const impossible = file("impossible.dag", "members A B\ncrash 1\nA1");
    const missing = join(directory, "missing.dag");
    const result = await run("decide", "--json", broken, missing, impossible, EXAMPLE);
    expect(result.code).toBe(EXIT.failed);
    expect(result.stderr).toContain(`error: ${broken}: A2: its parents of round 1 hold stake 0`);
    expect(jsonLines(result.stdout)).toMatchObject([
      { error: { code: "dag-file" } },
      { error: { code: "ENOENT" } },
      { error: { code: "configuration" } },
      { slots: [{ slot: "A1", state: "direct" }, { slot: "B1" }, { slot: "C1" }], log: "1:A1[A1]" },
    ]);
  });

  it("exits with 1 if the log is not the expected one", async () => {
    const wrong = file("wrong.dag", "members A B C\nA1*\nB1 +A1\nexpect nothing");
    const { code, stdout } = await run("decide", wrong);
    expect(code).toBe(EXIT.failed);
    expect(stdout).toContain("  log: 1:A1[A1]\n  expected nothing\n");
    expect(JSON.parse((await run("decide", "--json", wrong)).stdout)).toMatchObject({ unmet: "expected nothing" });
  });

  it("prints what docs/reference/dag-files.md shows", async () => {
    const page = readFileSync(join(ROOT, "docs/reference/dag-files.md"), "utf8");
    const example = page.split("```text\n")[1]!.split("```")[0]!;
    expect(await run("decide", file("text.dag", example))).toMatchObject({ code: EXIT.ok });
    const shown = "packages/sim/testdata/left-out-round.dag";
    expect(page).toContain((await run("decide", join(ROOT, shown))).stdout.replace(ROOT, ""));
  });
});

describe("check", () => {
  type Row = readonly [process: number, type: string, f: string, key: string, value: unknown];

  function history(name: string, ...rows: readonly Row[]): string {
    const events = rows.map(([process, type, f, key, value]) => ({ process, type, f, ...(key && { key }), value }));
    return file(name, events.map((event) => `${JSON.stringify(event)}\n`).join(""));
  }

  const write: readonly Row[] = [
    [0, "invoke", "write", "x", 1],
    [0, "ok", "write", "x", 1],
  ];
  const valid = history("valid.jsonl", ...write, [1, "invoke", "read", "x", null], [1, "ok", "read", "x", 1]);
  const stale = history("stale.jsonl", ...write, [1, "invoke", "read", "x", null], [1, "ok", "read", "x", null]);
  const garbled = file("garbled.jsonl", `${readFileSync(valid, "utf8")}what?\n`);
  const transaction = (read: string, written: string, value: unknown) => [
    ["r", read, value],
    ["append", written, 1],
  ];
  const skewed = history(
    "skewed.jsonl",
    [0, "invoke", "txn", "", transaction("x", "y", null)],
    [1, "invoke", "txn", "", transaction("y", "x", null)],
    [0, "ok", "txn", "", transaction("x", "y", [])],
    [1, "ok", "txn", "", transaction("y", "x", [])],
  );

  it("exits with 0 for a valid history and prints the property", async () => {
    const stdout = `${valid}: linearizable (2 operations)\n`;
    expect(await run("check", valid)).toEqual({ code: EXIT.ok, stdout, stderr: "" });
  });

  it("exits with 10 and prints the smallest violation", async () => {
    const { code, stdout } = await run("check", stale);
    expect(code).toBe(EXIT.safetyViolated);
    expect(stdout).toContain("not linearizable: no order of these 2 operations");
    expect(stdout).toMatch(/process 0 {2}write 1 +├──┤/);
    const transactions = await run("check", skewed);
    expect(transactions.code).toBe(EXIT.safetyViolated);
    expect(transactions.stdout).toContain("not strictly serializable (cycle)");
    expect((await run("check", "--model", "txn", stale)).stdout).toContain("not strictly serializable");
  });

  it("exits with 1 for an unreadable file, names its line, and checks the other files", async () => {
    const { code, stderr, stdout } = await run("check", garbled, valid, join(directory, "missing.jsonl"));
    expect(code).toBe(EXIT.failed);
    expect(stdout).toBe(`${valid}: linearizable (2 operations)\n`);
    expect(stderr).toContain(`error: ${garbled}:5: not JSON`);
    expect(stderr).toContain("ENOENT");
  });

  it("exits with 10 if one file is violated and another unreadable, in any order", async () => {
    expect((await run("check", stale, garbled)).code).toBe(EXIT.safetyViolated);
    expect((await run("check", garbled, stale)).code).toBe(EXIT.safetyViolated);
  });

  it("refuses an empty history, deep nesting, and operations that the model does not have", async () => {
    expect(await run("check", history("empty.jsonl"))).toMatchObject({ code: EXIT.failed, stdout: "" });
    const value = `${"[".repeat(9_000)}${"]".repeat(9_000)}`;
    const deep = file("deep.jsonl", `{"process":0,"type":"invoke","f":"write","value":${value}}\n`);
    expect((await run("check", deep)).stderr).toContain(`${deep}:1: values are nested more than 100 deep`);
    const { code, stderr } = await run("check", "--model", "append", valid);
    expect(code).toBe(EXIT.failed);
    expect(stderr).toBe(`error: ${valid}:1: key "x" is a list, but write is no operation of one\n`);
  });

  it("refuses bytes that are not UTF-8, because different values would look equal", async () => {
    const event = (type: string, f: string, value: string) => JSON.stringify({ process: 0, type, f, key: "x", value });
    const text = [event("invoke", "write", "é"), event("ok", "write", "é"), event("invoke", "read", "")]
      .concat(event("ok", "read", "è"))
      .join("\n");
    const latin = await run("check", file("latin.jsonl", Buffer.from(text, "latin1")));
    expect(latin).toMatchObject({ code: EXIT.failed, stdout: "", stderr: expect.stringContaining("utf-8") });
    expect(await run("check", file("utf8.jsonl", text))).toMatchObject({ code: EXIT.safetyViolated });
  });

  it("prints one line of JSON for each file", async () => {
    const open = history(
      "open.jsonl",
      [0, "invoke", "write", "x", 1],
      ...write.map(([, ...row]) => [1, ...row] as const),
      [2, "invoke", "read", "x", null],
      [2, "ok", "read", "x", 5],
    );
    const { code, stdout } = await run("check", "--json", valid, stale, garbled, skewed, open);
    expect(code).toBe(EXIT.safetyViolated);
    expect(jsonLines(stdout)).toMatchObject([
      { file: valid, property: "linearizable", verdict: "holds", operations: 2 },
      {
        verdict: "violated",
        evidence: { key: "x", model: "register", operations: [{ f: "write", start: 0, end: 1 }, { f: "read" }] },
      },
      { file: garbled, error: { code: "unreadable-history" } },
      { property: "strictly-serializable", verdict: "violated", evidence: { anomaly: "cycle" } },
      { verdict: "violated", evidence: { operations: [{ f: "read", value: 5 }], operationsTotal: 3 } },
    ]);
  });

  it("prints what docs/reference/histories.md shows", async () => {
    const page = readFileSync(join(ROOT, "docs/reference/histories.md"), "utf8");
    const blocks = [...page.matchAll(/```(\w+)\n([\s\S]*?)```/g)].map(([, kind, body = ""]) => ({ kind, body }));
    const histories = blocks.filter(({ kind }) => kind === "jsonl");
    const sessions = blocks.filter(({ kind, body }) => kind === "console" && body.includes(".jsonl"));
    expect([histories.length, sessions.length]).toEqual([3, 3]);
    for (const [at, { body }] of histories.entries()) {
      const [command = "", ...shown] = sessions[at]!.body.split("\n");
      const name = command.split(" ").at(-1)!;
      const path = file(name, body);
      const { stderr, stdout } = await run("check", path);
      expect((stdout + stderr).replaceAll(path, name)).toBe(shown.join("\n"));
    }
  });
});
