// Makes each file system call fail in turn, in a real process with its real LMDB. A run without a fault lists the calls of a
// scenario. The size `long` tries all of them, and the size `all` a sample.
//
// TEST_DISK_CALLS selects cases by a regular expression instead. A failed case prints its name.
import { createRng } from "@quorate/sim";
import { beginScope, endScope, SEED, scaled } from "@quorate/test-kit";
import { beforeAll, describe, expect, it } from "vitest";
import { CAN_INJECT, type Call, compileFaults, type Fault, NO_FAULT } from "./modelled-disk.ts";
import { SCENARIOS, type Scenario } from "./scenarios.ts";
import { Trial } from "./trial.ts";

const SAMPLE = scaled({ small: 1, all: 1, long: Number.POSITIVE_INFINITY });
const TIMEOUT_MS = scaled({ small: 600_000, all: 600_000, long: 7_200_000 });
const SELECTED = process.env["TEST_DISK_CALLS"];

const nameOf = ({ later, nth, pattern }: Fault): string => `${pattern} #${nth}, later calls ${later}`;

/**
 * Returns the faults with which later runs make each of these recorded file system calls fail. A fault identifies its call as the
 * n-th call of one kind on one file, not as the n-th call overall, because threads change the overall order from run to run.
 */
function faultsOf(calls: readonly Call[]): readonly Fault[] {
  const counts = new Map<string, number>();
  const faults = calls.flatMap(({ name }): Fault[] => {
    // The name of a new lock is random.
    const pattern = name.replace(/\/lock\.\d+\.\w+$/, "/lock.[0-9]*");
    const nth = (counts.get(pattern) ?? 0) + 1;
    counts.set(pattern, nth);
    // Once for each pattern, the device also stays broken, so that the handling of the first error meets more errors.
    return (nth === 1 ? (["succeed", "fail"] as const) : (["succeed"] as const)).map((later) => ({
      pattern,
      nth,
      later,
    }));
  });
  return faults.sort((left, right) => left.nth - right.nth);
}

function choose(faults: readonly Fault[], scenario: string): readonly Fault[] {
  if (SELECTED !== undefined) return faults.filter((fault) => new RegExp(SELECTED).test(nameOf(fault)));
  if (faults.length <= SAMPLE) return faults;
  // Most calls fill new segments with zeros. Each pattern has the same chance, however many calls it has.
  const rng = createRng(`${SEED} ${scenario}`);
  const patterns = [...new Set(faults.map(({ pattern }) => pattern))].sort();
  const chosen = Array.from({ length: SAMPLE }, () => rng.pick(patterns));
  return chosen.map((wanted) => rng.pick(faults.filter(({ pattern }) => pattern === wanted)));
}

describe.runIf(CAN_INJECT)(
  "after a failed call of the disk, a replica goes on or exits with advice, and loses no write",
  () => {
    let library = "";
    beforeAll(() => {
      library = compileFaults();
    });

    async function attempt(scenario: Scenario, fault: Fault): ReturnType<Scenario> {
      beginScope();
      try {
        return await scenario(await Trial.create(library), fault);
      } finally {
        await endScope();
      }
    }

    it.for(Object.entries(SCENARIOS))("in %s", { timeout: TIMEOUT_MS }, async ([name, scenario]) => {
      const { swept } = await attempt(scenario, NO_FAULT);
      // If Node.js or LMDB used other functions of the C library, the sweep would miss their calls.
      for (const kind of ["write", "sync"]) expect(swept.some((call) => call.name.startsWith(`${kind} `))).toBe(true);
      const failed: string[] = [];
      const counts = { exited: 0, continued: [] as string[], "not reached": 0 };
      for (const fault of choose(faultsOf(swept), name)) {
        try {
          const { calls, status } = await attempt(scenario, fault);
          if (status !== 0) counts.exited += 1;
          else if (calls.every(({ result }) => result === "ok")) counts["not reached"] += 1;
          else counts.continued.push(nameOf(fault));
        } catch (error) {
          failed.push(nameOf(fault));
          console.error(`${name}: ${nameOf(fault)}: ${String(error)}`);
        }
      }
      console.info(`${name}: ${swept.length} calls; cases: ${JSON.stringify({ ...counts, failed: failed.length })}`);
      expect(failed).toEqual([]);
    });
  },
);
