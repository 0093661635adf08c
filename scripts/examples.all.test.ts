// Each example runs with the command of its page. An example checks its own results, and a minimum of work.
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { scaled, WITH_LARGE_PROGRAMS } from "@quorate/test-kit";
import { installSeaweedfs } from "@quorate/test-kit/seaweedfs";
import { describe, expect, it } from "vitest";
import { checkAuction, checkJobRunner, checkPresence } from "./testing/check-examples.ts";

const root = join(import.meta.dirname, "..");

const EXAMPLE_MS = 1_800_000;
const TRANSFERS = scaled({ small: 20, all: 20, long: 1000 });
const READINGS = scaled({ small: 500, all: 500, long: 50_000 });
const COMMANDS = scaled({ small: 500, all: 500, long: 10_000 });

function runExample(...words: readonly (string | number)[]): string {
  const command = [join(root, "scripts/ensure.mjs"), "example", ...words.map(String)];
  const options = { cwd: root, encoding: "utf8", timeout: EXAMPLE_MS } as const;
  const { status, stdout, stderr } = spawnSync(process.execPath, command, options);
  expect(status, `${stdout}\n${stderr}`).toBe(0);
  // A good run prints one count instead of each warning.
  expect(stderr).not.toMatch(/^(broker|quorate: \d+ → \d+): /m);
  return stdout;
}

function checkRetries(language: string): void {
  const output = runExample("retries", COMMANDS, language);
  const lines = [
    `the counter is ${COMMANDS}`,
    "ann is too late: FENCED",
    "the vote is open, then approved; releases: 1",
  ];
  for (const line of lines) expect(output).toContain(`${language}: ${line}`);
  expect(output).toMatch(/killed replicas: [1-9]/);
}

describe("examples", { timeout: EXAMPLE_MS }, () => {
  it("job-runner: a worker that froze is fenced off, and each job is done once", () => {
    checkJobRunner(runExample("job-runner"));
  });

  it("auction: the best bid wins, though a replica died", () => {
    checkAuction(runExample("auction"));
  });

  it("presence: a deadline of the service passes although a replica was killed, and the simulator finds no violation", () => {
    checkPresence(runExample("presence"));
  });

  it.each<[string, RegExp]>([
    ["bank", /A replica is killed[\s\S]*the same balances/],
    ["cache", /stays warm[\s\S]*price 5; queries of the database: 2/],
    ["exchange", /r3 is killed[\s\S]*invariants of both pools hold[\s\S]*the same balances/],
    ["lending", /a liquidation is refused[\s\S]*a liquidator pays/],
  ])("%s: the result is right although a replica is killed", (name, output) => {
    expect(runExample(name)).toMatch(output);
  });

  it.each<[string, RegExp]>([
    ["approval", /release container-7: approved[\s\S]*release container-8: rejected[\s\S]*the diagnosis is migraine/],
    ["verified-compute", /a replica is killed[\s\S]*9592 primes are below 100000/],
    ["federated-learning", /a replica is killed[\s\S]*^ +8 +(8[5-9]|9\d)\.\d % +[1-6]?\d\.\d %$/m],
  ])("%s: the honest parties decide, although one party lies and a replica is killed", (name, output) => {
    expect(runExample(name)).toMatch(output);
  });

  it("atomic-commit: another process finishes for a killed coordinator, and a classic coordinator blocks", () => {
    const output = runExample("atomic-commit");
    expect(output).toMatch(/so is a replica[\s\S]*is approved: committed\n {2}east 700, west 1300; locked: nothing/);
    expect(output).toMatch(/is expired: rolled back[\s\S]*blocked\n {2}east 700, west 1300; locked: east, west/);
  });

  it("sensors: the votes are right although sensors lie or are silent, and a replica is killed", () => {
    const output = runExample("sensors");
    expect(output).toMatch(/A replica is killed[\s\S]*median 72, alarms: 0\n.*median 95.5, alarms: 1/);
    expect(output).toMatch(/fire; heat lies +approved +6 +wrong[\s\S]*each of 6 fires/);
    expect(output).toMatch(/alerts: seoul reports 135\n.*alerts: the market moves to 88.4/);
  });

  it("double-spend: one of two payments with the same nonce runs, also after a replica was killed", () => {
    expect(runExample("double-spend")).toMatch(/r4 is killed[\s\S]*nonce 9: \w+ is paid[\s\S]*all replicas agree/);
  });

  it("staking: stake selects the validators, a Safe and a vote govern, and nothing is lost", () => {
    expect(runExample("staking")).toMatch(
      /r1 r2 r3 r6[\s\S]*r1 r3 r4 r6[\s\S]*1 gwei[\s\S]*r1 r3 r4 r5 r6[\s\S]*light client/,
    );
  });

  it("bridge: each transfer arrives once, although a replica and the relayer are killed", () => {
    const output = runExample("bridge", TRANSFERS);
    expect(output).toMatch(/on anvil[\s\S]*relayer is killed/);
    expect(output).toContain(`each of ${TRANSFERS} transfers from chain 1338 has arrived once\nlocked`);
    expect(output).toMatch(
      /has lost the deposit of 100 GOLD[\s\S]*bears the loss of 100 GOLD[\s\S]*each token is backed/,
    );
  });

  it("search: the index of the documentation answers while a replica is killed", () => {
    expect(runExample("search")).toMatch(/A replica is killed[\s\S]*«副本»[\s\S]*\.md: \d+/);
  });

  it("retries: Python counts each retried INCR once while replicas are killed", () => {
    checkRetries("Python");
  });

  it.runIf(WITH_LARGE_PROGRAMS)("retries: Go counts each retried INCR once while replicas are killed", () => {
    checkRetries("Go");
  });

  it("edge: a site that was offline catches up in both directions, and no acknowledged reading is lost", () => {
    const output = runExample("edge", READINGS);
    expect(output).toContain(`acknowledged ${READINGS} readings`);
    expect(output).toContain("each reading once and in order");
    expect(output).toMatch(/^Warnings during the faults: [1-9]\d*\./m);
  });

  it("files: SeaweedFS writes files without each replica, and then lists and returns all of them", () => {
    installSeaweedfs();
    expect(runExample("files")).toMatch(/(writes 20 files without it\n.*){3}all 72 files are listed/);
  });

  const names = readdirSync(join(root, "examples")).filter((name) =>
    existsSync(join(root, "examples", name, "README.md")),
  );

  it("npm run example lists each example", () => {
    expect([...runExample("").matchAll(/^ {2}(\S+) +\S/gm)].map(([, name]) => name)).toEqual(names);
  });

  it.each(names)("%s: its page tells how to run it, and this file runs it", (name) => {
    expect(readFileSync(join(root, "examples", name, "README.md"), "utf8")).toContain(`npm run example ${name}`);
    expect(readFileSync(import.meta.filename, "utf8")).toMatch(new RegExp(`runExample\\("${name}"|\\["${name}", /`));
  });
});
