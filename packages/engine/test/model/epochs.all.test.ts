// Samples the model in epochs.qnt. Quint's other backends download programs, so the tests use the one in TypeScript.

import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { SEED, scaled } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";

const QUINT = createRequire(import.meta.url).resolve("@informalsystems/quint/dist/src/cli.js");
const MODEL = join(import.meta.dirname, "epochs.qnt");
const STEPS = 50;
/**
 * The maximum number of random executions that the Quint simulator tries when a test expects it to find a violation of an
 * invariant in a deliberately broken model. It stops at the first violation. With seed 1, the rarest violation took 890
 * executions.
 */
const SEARCH_SAMPLES = 20_000;

const FIRST_CANARIES = [
  { init: "withoutStateProof", invariant: "servesTrueState" },
  { init: "withoutLagCheck", invariant: "promotesCurrentLearner" },
];
const CANARIES = [
  ...FIRST_CANARIES,
  { init: "withoutSignedEpoch", invariant: "servesTrueState" },
  { init: "withoutChunkCheck", invariant: "servesTrueState" },
  { init: "withoutMinimum", invariant: "minimumProtects" },
  { init: "withoutNonce", invariant: "targetsAreFresh" },
  { init: "withoutDurableRequest", invariant: "promotesCurrentLearner" },
];

function sample(samples: number, ...options: readonly string[]): { status: number | null; output: string } {
  const sizes = [`--max-samples=${samples}`, `--max-steps=${STEPS}`, `--seed=${SEED}`];
  const words = ["--max-semi-space-size=64", QUINT, "run", MODEL, "--backend=typescript", ...sizes, ...options];
  const { status, stderr, stdout } = spawnSync(process.execPath, words, {
    encoding: "utf8",
    env: { ...process.env, FORCE_COLOR: "0" },
    maxBuffer: 2 ** 26,
  });
  return { status, output: stdout + stderr };
}

const namesIn = (text: string, pattern: RegExp): string[] => [...text.matchAll(pattern)].map(([, name]) => name!);

describe("the model of epochs", () => {
  const model = readFileSync(MODEL, "utf8");

  it("keeps all invariants, and reaches each witness", () => {
    const { output, status } = sample(scaled({ small: 300, all: 300, long: 10_000 }));
    expect(status, output).toBe(0);
    expect(output).toContain(`Checked invariants: ${namesIn(model, /^ {2}invariant (\w+)/gm).join(", ")}\n`);
    const witnesses = namesIn(model, /^ {2}observation (\w+)/gm);
    expect(witnesses).not.toEqual([]);
    expect(namesIn(output, /^(\w+) was observed in [1-9]/gm)).toEqual(witnesses);
  });

  it("has a canary for each rule that a run can omit", () => {
    expect(namesIn(model, /^ {2}action (without\w+)/gm).sort()).toEqual(CANARIES.map(({ init }) => init).sort());
  });

  it.each(scaled({ small: FIRST_CANARIES, all: FIRST_CANARIES, long: CANARIES }))(
    "violates $invariant when it starts with $init",
    ({ init, invariant }) => {
      const { output, status } = sample(SEARCH_SAMPLES, `--init=${init}`, `--invariant=${invariant}`, "--verbosity=1");
      // An error in the model has the same exit code.
      expect(output).toContain("[violation]");
      expect(status).toBe(1);
    },
  );
});
