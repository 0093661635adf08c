import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { describe, expect, it } from "vitest";
import { run } from "../../test/cli/run.ts";
import { EXIT, EXIT_MEANINGS, exitCodeOf } from "./base/exit-code.ts";
import { createProgram, runCommand } from "./program.ts";

const VERBS = ["local", "init", "start", "status", "explain", "call", "plan"];

describe("quorate --help", () => {
  it("lists every verb and every exit code on standard output", async () => {
    const { code, stdout, stderr } = await run("--help");
    expect({ code, stderr }).toEqual({ code: 0, stderr: "" });
    for (const verb of VERBS) expect(stdout).toMatch(new RegExp(`^  ${verb} `, "m"));
    for (const [number, meaning] of EXIT_MEANINGS)
      expect(stdout).toMatch(new RegExp(`^  ${number} +${meaning[0]}`, "m"));
    expect(await run("-h")).toEqual({ code, stdout, stderr });
    expect(await run("help")).toEqual({ code, stdout, stderr });
  });

  it("groups the verbs by task", async () => {
    const { stdout } = await run("--help");
    expect(stdout.match(/^\w+(?=:$)/gm)).toEqual(["Options", "Run", "Operate", "Data", "Ledger", "Help"]);
  });

  it.each(VERBS)("of %s prints its usage, flags and examples within 120 columns", async (verb) => {
    const help = await run(verb, "--help");
    expect(help).toMatchObject({ code: 0, stderr: "" });
    expect(help.stdout).toMatch(
      new RegExp(`^Usage: quorate ${verb} .*\n[\\s\\S]*^  --json .*\n[\\s\\S]*^Examples:\n`, "m"),
    );
    expect(help.stdout.split("\n").filter((line) => line.length > 120)).toEqual([]);
    expect(await run("help", verb)).toEqual(help);
  });
});

it("no help names a learner or a follower, which only the protocol tells apart", () => {
  let text = "";
  const print = (command: CommandUnknownOpts): void => {
    command.outputHelp();
    command.commands.forEach(print);
  };
  const write = (more: string): void => void (text += more);
  print(createProgram({ stdout: write, stderr: write, env: {}, exitCode: 0 }));
  expect(text).toContain("Usage: quorate member cancel");
  expect(text.match(/.*(learner|follower).*/gi)).toBeNull();
});

describe("a wrong command line", () => {
  it.each([
    [["pln"], "Did you mean plan?"],
    [["frobnicate"], "frobnicate"],
    [["--json"], "--json"],
    [["plan", "--membrs", "3"], "Did you mean --members?"],
    [["plan", "-x"], "-x"],
    [["plan", "--members"], "--members"],
    [["plan", "--members", "--json"], "from 1 to 100"],
    [["plan", "--members="], "from 1 to 100"],
    [["plan", "--members", "2.5"], "from 1 to 100"],
    [["plan", "--members", "0x10"], "from 1 to 100"],
    [["plan", "--members", "101"], "from 1 to 100"],
    [["plan", "3"], "too many arguments"],
    [["start", "--config", "--schema"], "--config"],
    [["call"], "word"],
    [["join", "", "--dir", "r6"], "if quorate member add or replace failed"],
  ])("%j exits 2, names %j and the help", async (argv, message) => {
    const { code, stdout, stderr } = await run(...argv);
    expect(code).toBe(EXIT.usage);
    expect(stderr).toContain(message);
    expect(stderr).toMatch(/^Try: quorate (\w+ )?--help$/m);
    if (!argv.includes("--json")) expect(stdout).toBe("");
  });

  it.each([
    ["status --token= SECRET", "too many arguments"],
    ["status --tokn=SECRET", "unknown option '--tokn'"],
    ["status --dataDir:SECRET", "unknown option '--dataDir'"],
    ["status -tSECRET", "unknown option '-t'"],
    ["status --token6b86SECRET", "unknown option\n"],
    ["token=SECRET status", "unknown command 'token'"],
    ["member 6b86SECRET", "unknown command\n"],
  ])("%s does not print the secret", async (words, message) => {
    const { stderr } = await run(...words.split(" "));
    expect([stderr.includes(message), stderr.includes("SECRET")]).toEqual([true, false]);
  });

  it("without a verb exits 2 with the help on standard error", async () => {
    expect(await run()).toEqual({ code: EXIT.usage, stdout: "", stderr: (await run("--help")).stdout });
  });
});

describe("a failed command", () => {
  it.each([
    ["usage", 2],
    ["not-found", 3],
    ["unavailable", 4],
    ["indeterminate", 5],
    ["not-allowed", 6],
    ["configuration", 7],
    ["version", 7],
    ["corruption", 8],
    ["data-directory-in-use", 9],
    ["ENOENT", 1],
    [undefined, 1],
  ])("with error code %s exits %i", (code, exit) => {
    expect(exitCodeOf({ code })).toBe(exit);
  });

  it("prints the error as JSON to standard output with --json, and as text to standard error", async () => {
    const { code, stdout, stderr } = await run("plan", "--members", "4", "--crash", "2", "--json");
    expect(code).toBe(EXIT.configuration);
    const { error } = JSON.parse(stdout);
    expect(error).toEqual({ code: "configuration", message: expect.stringContaining("n ≥ 2c + 1") });
    expect(stderr).toBe(`quorate: ${error.message}\n`);
  });

  it("prints the stack of an error without a code", async () => {
    let stderr = "";
    const io = {
      stdout: () => {
        throw new Error("a bug");
      },
      stderr: (text: string) => void (stderr += text),
    };
    expect(await runCommand(["plan", "--members", "3"], io)).toBe(EXIT.failed);
    expect(stderr).toMatch(/^quorate: internal error: Error: a bug\n +at /);
  });
});
