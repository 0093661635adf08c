// A short `npm run bench -- failover` with five replicas under load from 64 connections. One is killed and started again, and one
// is stopped with SIGSTOP. It checks correctness only: times depend on the load of the machine.
import { SEED } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { copyBundle } from "./bundle.ts";
import { type RunReport, runFailover, WHOLE } from "./failover.ts";

const TIMEOUT_MS = 240_000;

describe("five replicas under load, of which one is killed and one is stopped for six seconds", () => {
  it(
    "lose no acknowledged write, apply no command twice, return no error at the other replicas, and stay linearizable",
    async () => {
      const bundle = await copyBundle();
      const report = await runFailover(
        {
          ...WHOLE,
          size: 5,
          faults: ["kill", "freeze"],
          warmUpWrites: 2_000,
          returnMs: 3_000,
          // Other tests run at the same time.
          rate: 400,
          first: SEED % 5,
        },
        bundle,
      ).finally(() => bundle.remove());
      const { load } = report;
      expect(load.acknowledged).toBeGreaterThan(0);
      expect(load.lostNames).toEqual([]);
      expect(load.lost).toBe(0);
      expect(load.session.acknowledged).toBeGreaterThan(0);
      // Without repeated commands, none could be applied twice.
      expect(load.session.sentAgain).toBeGreaterThan(0);
      expect(load.session).toMatchObject({ lost: 0, doubled: 0 });
      expect(errorsOf(report)).toEqual([]);
      // Clients of the killed replica lost their connections.
      expect(report.faults[0]?.during.errorsElsewhere).not.toEqual({});
      expect(report).toMatchObject({ isRight: true });
      expect(load.recorded).toBeGreaterThan(0);
    },
    TIMEOUT_MS,
  );
});

/** Returns the errors that clients saw at healthy replicas during a run. A pause in the replies does not count as an error. */
function errorsOf({ faults }: RunReport): readonly string[] {
  return faults
    .flatMap(({ after, during }) => [during, ...(after === undefined ? [] : [after])])
    .flatMap(({ errors, name }) => Object.keys(errors).map((kind) => `${name}: ${kind}`))
    .filter((error) => !error.includes(": silent for"));
}
