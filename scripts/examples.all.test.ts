// The examples run, by the one command that their pages tell, and show what they say they show.
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { atScale } from "@quorate/test-kit";
import { installSeaweedfs } from "@quorate/test-kit/seaweedfs";
import { describe, expect, it } from "vitest";
import { checkAuction, checkJobRunner } from "./check-examples.ts";

const root = fileURLToPath(new URL("..", import.meta.url));

function runExample(name: string, timeout = 120_000): string {
  const { status, stdout, stderr } = spawnSync(process.execPath, [join(root, "scripts/ensure.mjs"), "example", name], {
    cwd: root,
    encoding: "utf8",
    timeout,
  });
  expect(status, `${stdout}\n${stderr}`).toBe(0);
  return stdout;
}

describe("examples", () => {
  it("job-runner: a worker that froze is fenced off, and each job is done once", () => {
    checkJobRunner(runExample("job-runner"));
  });

  it("auction: the best bid wins, though a replica died", () => {
    checkAuction(runExample("auction"));
  });

  it("presence: a deadline of the service passes although a replica was killed, and the simulator finds no violation", () => {
    expect(runExample("presence")).toMatch(/the valve is lost once[\s\S]*seed 3: held/);
  });

  it.runIf(atScale("long")).each<[string, RegExp]>([
    ["bank", /A replica is killed[\s\S]*the same balances/],
    ["cache", /stays warm[\s\S]*price 5; queries of the database: 2/],
    ["market", /alerts: seoul reports 135\n.*alerts: the market moves to 88.4/],
  ])("%s: the result is right although a replica is killed", (name, output) => {
    expect(runExample(name)).toMatch(output);
  });

  // These examples check their own results.
  const votes: [string, RegExp][] = [
    ["approval", /release container-7: approved[\s\S]*release container-8: rejected[\s\S]*the diagnosis is migraine/],
    ["sensors", /median 72, alarms: 0\n.*median 95.5, alarms: 1/],
    ["verified-compute", /a replica is killed[\s\S]*9592 primes are below 100000/],
    ["federated-learning", /a replica is killed[\s\S]*^ +8 +(8[5-9]|9\d)\.\d % +[1-6]?\d\.\d %$/m],
  ];
  it.each(atScale("long") ? votes : votes.slice(0, 2))(
    "%s: the honest parties decide, although one party lies and a replica is killed",
    (name, output) => {
      expect(runExample(name)).toMatch(output);
    },
  );

  it("double-spend: one of two payments with the same nonce runs, also after a replica was killed", () => {
    expect(runExample("double-spend")).toMatch(/r4 is killed[\s\S]*nonce 9: \w+ is paid[\s\S]*all replicas agree/);
  });

  it.runIf(atScale("long"))(
    "staking: stake selects the validators, a Safe and a vote govern, and nothing is lost",
    () => {
      expect(runExample("staking", 900_000)).toMatch(
        /r1 r2 r3 r6[\s\S]*r1 r3 r4 r6[\s\S]*1 gwei[\s\S]*r1 r3 r4 r5 r6[\s\S]*light client/,
      );
    },
    900_000,
  );

  const ledgers: [string, RegExp][] = [
    ["bridge", /on anvil[\s\S]*relayer is killed[\s\S]*1000 transfers from chain 1338 has arrived once\nlocked/],
    ["exchange", /r3 is killed[\s\S]*invariants of both pools hold[\s\S]*the same balances/],
    ["lending", /a liquidation is refused[\s\S]*a liquidator pays/],
  ];
  it.runIf(atScale("long")).each(ledgers)(
    "%s: the example passes its own checks, although a replica is killed",
    (name, output) => {
      expect(runExample(name, 1_800_000)).toMatch(output);
    },
    1_800_000,
  );

  it("search: the index of the documentation answers while a replica is killed", () => {
    expect(runExample("search")).toMatch(/A replica is killed[\s\S]*«副本»[\s\S]*\.md: \d+/);
  });

  it.runIf(atScale("long"))(
    "retries: Python and Go count each retried INCR once while replicas are killed",
    () => {
      const output = runExample("retries", 900_000);
      for (const name of ["Python", "Go"]) {
        const lines = [
          "the counter is 10000",
          "ann is too late: FENCED",
          "the vote is open, then approved; releases: 1",
        ];
        for (const line of lines) expect(output).toContain(`${name}: ${line}`);
        expect(output).toMatch(new RegExp(`${name}: killed replicas: [1-9]`));
      }
    },
    900_000,
  );

  it.runIf(atScale("long"))(
    "edge: a site that was offline catches up in both directions, and no acknowledged reading is lost",
    () => {
      expect(runExample("edge", 900_000)).toMatch(/acknowledged 50000 readings[\s\S]*each reading once and in order/);
    },
    900_000,
  );

  it.runIf(atScale("long") && installSeaweedfs() !== undefined)(
    "files: SeaweedFS lists and returns every file after kills of replicas",
    () => {
      expect(runExample("files", 900_000)).toMatch(/replicas were killed\nall files are listed/);
    },
    900_000,
  );

  const names = readdirSync(join(root, "examples")).filter((name) =>
    existsSync(join(root, "examples", name, "README.md")),
  );

  it("npm run example lists each example", () => {
    expect([...runExample("").matchAll(/^ {2}(\S+) +\S/gm)].map(([, name]) => name)).toEqual(names);
  });

  it.each(names)("%s: its page tells how to run it, and this file runs it", (name) => {
    expect(readFileSync(join(root, "examples", name, "README.md"), "utf8")).toContain(`npm run example ${name}`);
    expect(readFileSync(fileURLToPath(import.meta.url), "utf8")).toMatch(
      new RegExp(`runExample\\("${name}"|\\["${name}", /`),
    );
  });
});
