import * as fc from "fast-check";
import { expect, it } from "vitest";
import { WorkClock } from "./work-clock.ts";

const MS = fc.constantFrom(0, 0, 0.25, 1, 50);
/** A time in which the process computes, waits for the disk, and does not run. */
const PERIOD = fc.record({ cpu: MS, disk: fc.constantFrom(0, 0, 0, 30), pause: MS });

it("the work clock counts computing and the disk, and leaves out pauses, with an error of at most 2 ms", async () => {
  await fc.assert(
    fc.property(fc.array(PERIOD), (periods) => {
      const usage = { userCPUTime: 0, systemCPUTime: 0, majorPageFault: 0 };
      let now = 0;
      const clock = new WorkClock(
        () => now,
        () => ({ ...usage }),
      );
      for (const { cpu, disk, pause } of periods) {
        const beganAt = clock.now();
        now += cpu + disk + pause;
        usage.userCPUTime += 750 * cpu;
        usage.systemCPUTime += 250 * cpu;
        usage.majorPageFault += Math.sign(disk);
        const measured = clock.now() - beganAt;
        expect(measured).toBeGreaterThanOrEqual(Math.max(0, cpu + disk - 2));
        expect(measured).toBeLessThanOrEqual(disk > 0 ? cpu + disk + pause : cpu + Math.min(2, pause));
      }
    }),
    { numRuns: 500 },
  );
});
