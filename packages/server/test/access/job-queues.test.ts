import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { JobQueues } from "../../src/access/job-queues.ts";

describe("JobQueues", () => {
  it("runs every accepted job, in the order of its queue, and never more than runningMax at once", async () => {
    const queue = fc.constantFrom("a", "b", "c");
    await fc.assert(
      fc.property(fc.array(queue, { maxLength: 40 }), fc.integer({ min: 1, max: 3 }), async (jobs, runningMax) => {
        const queues = new JobQueues({ runningMax, waitingMax: 8 });
        const started: string[] = [];
        let running = 0;
        const job = async (name: string, at: number): Promise<void> => {
          expect(++running).toBeLessThanOrEqual(runningMax);
          started.push(`${name}${at}`);
          await Promise.resolve();
          running--;
          if (at % 5 === 0) throw new Error("failed job");
        };
        const results = jobs.map((name, at) => queues.run(name, () => job(name, at))?.catch(() => undefined));
        await Promise.all(results);
        const accepted = jobs.flatMap((name, at) => (results[at] === undefined ? [] : [`${name}${at}`]));
        expect(started.toSorted()).toEqual(accepted.toSorted());
        for (const name of "abc") {
          const ofQueue = (all: readonly string[]): readonly string[] => all.filter((each) => each.startsWith(name));
          expect(ofQueue(started)).toEqual(ofQueue(accepted));
        }
      }),
    );
  });

  it("runs at most one job of each other queue before a new job", async () => {
    const queues = new JobQueues({ runningMax: 1, waitingMax: 100 });
    const started: string[] = [];
    const job = (name: string) => (): Promise<unknown> => Promise.resolve(started.push(name));
    const results = Array.from({ length: 50 }, () => queues.run("long", job("long")));
    results.push(queues.run("short", job("short")));
    await Promise.all(results);
    expect(started.indexOf("short")).toBeLessThanOrEqual(2);
  });

  it("runs at most one job of each other source before a new job, however many queues that source has", async () => {
    const queues = new JobQueues({ runningMax: 1, waitingMax: 1 });
    const started: string[] = [];
    const run = (queue: number, source: string) => queues.run(`${queue}`, async () => started.push(source), source);
    await Promise.all([...Array.from({ length: 50 }, (_, queue) => run(queue, "flood")), run(7, "other")]);
    expect(started.indexOf("other")).toBe(2);
  });

  it("refuses a job when its queue is full, and accepts jobs of other queues", async () => {
    const queues = new JobQueues({ runningMax: 1, waitingMax: 2 });
    let finish = (): void => {};
    const running = queues.run("a", () => new Promise<void>((resolve) => (finish = resolve)));
    const waiting = [queues.run("a", async () => 1), queues.run("a", async () => 2)];
    expect(queues.run("a", async () => 3)).toBeUndefined();
    const other = queues.run("b", async () => 4);
    await Promise.resolve();
    finish();
    await running;
    expect(await Promise.all([...waiting, other])).toEqual([1, 2, 4]);
  });
});
