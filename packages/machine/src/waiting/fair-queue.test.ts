import { scaled } from "@quorate/test-kit";
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { FairQueue, type Queued, TURN_LOAD } from "./fair-queue.ts";

interface Command extends Queued {
  readonly load: number;
}

const commandOf = (user: string, origin: object, load: number): Command => ({
  submission: { words: [], notAfter: 0, user, origin },
  load,
});

const LOAD_MAX = 10 * TURN_LOAD;
const LOAD = fc.constantFrom(TURN_LOAD / 8, TURN_LOAD / 2, TURN_LOAD, 3 * TURN_LOAD, LOAD_MAX);
const RUNS = { numRuns: scaled({ small: 30, all: 300 }) };

/**
 * Takes `count` commands with the same estimate, runs the first `runCount` of them, and puts the others back, as a postponement
 * does. Returns those that have run.
 */
function runBatch(queue: FairQueue<Command>, estimate: number, count: number, runCount: number): readonly Command[] {
  const batch = Array.from({ length: Math.min(count, queue.size) }, () => queue.take(() => estimate));
  for (const [at, { charge, item }] of batch.entries()) charge.settle(at < runCount ? item.load : 0);
  queue.putBack(batch.slice(runCount).map(({ item }) => item));
  return batch.slice(0, runCount).map(({ item }) => item);
}

const spreadOf = (values: readonly number[]): number => Math.max(...values) - Math.min(...values);

it("busy users get equal loads, and so do the connections of a user, whatever the sizes and the estimates", async () => {
  const users = fc.array(fc.array(LOAD, { minLength: 1, maxLength: 4 }), { minLength: 1, maxLength: 3 });
  await fc.assert(
    fc.property(users, LOAD, (loads, estimate) => {
      const queue = new FairQueue<Command>();
      const connections = loads.map((own, user) => own.map((load) => ({ user: String(user), load, used: 0 })));
      for (const each of connections.flat())
        for (let left = 2; left > 0; left--) queue.add(commandOf(each.user, each, each.load));
      for (let left = 2000; left > 0; left--) {
        const [command] = runBatch(queue, estimate, 1, 1) as [Command];
        (command.submission.origin as { used: number }).used += command.load;
        queue.add(command);
      }
      const used = connections.map((own) => own.map(({ used }) => used));
      const totals = used.map((own) => own.reduce((sum, load) => sum + load));
      for (const values of [totals, ...used]) expect(spreadOf(values)).toBeLessThanOrEqual(LOAD_MAX + 2 * TURN_LOAD);
    }),
    RUNS,
  );
});

it("a command runs soon, although later ones keep arriving and most of each batch is postponed", async () => {
  const rivals = fc.constantFrom("pipeline", "new connections", "new users");
  await fc.assert(
    fc.property(rivals, LOAD, LOAD, fc.integer({ min: 1, max: 20 }), (kind, load, estimate, count) => {
      const queue = new FairQueue<Command>();
      const pipeline = {};
      let number = 0;
      const addRival = (): void =>
        queue.add(commandOf(kind === "new users" ? String(number++) : "", kind === "pipeline" ? pipeline : {}, load));
      for (let left = 4; left > 0; left--) addRival();
      const awaited = commandOf("", {}, load);
      queue.add(awaited);
      let earlier = 0;
      for (; earlier < 100 && !runBatch(queue, estimate, count, 1).includes(awaited); earlier++)
        for (let left = 3; left > 0; left--) addRival();
      // A turn of the pipeline has up to eight commands.
      expect(earlier).toBeLessThanOrEqual(8);
    }),
    { numRuns: scaled({ small: 200, all: 2000 }) },
  );
});

it("each command leaves once and in the order of its connection, even if the connection changes its user", async () => {
  const step = fc.oneof(
    { weight: 3, arbitrary: fc.record({ user: fc.constantFrom("a", "b"), connection: fc.nat(2), load: LOAD }) },
    fc.record({ count: fc.nat(5), runCount: fc.nat(5), estimate: LOAD }),
    fc.record({ removed: LOAD }),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60, size: "max" }), (steps) => {
      const queue = new FairQueue<Command>();
      const connections: Command[][] = [[], [], []];
      const waitingWith = ({ submission }: Command) => submission.origin as Command[];
      const leave = (commands: readonly Command[]): void => {
        for (const command of commands) expect(waitingWith(command).shift()).toBe(command);
      };
      for (const each of steps) {
        if ("user" in each) {
          const command = commandOf(each.user, connections[each.connection]!, each.load);
          waitingWith(command).push(command);
          queue.add(command);
        } else if ("count" in each) leave(runBatch(queue, each.estimate, each.count, each.runCount));
        else {
          for (const command of queue.remove(({ load }) => (load === each.removed ? "remove" : "keep")))
            waitingWith(command).splice(waitingWith(command).indexOf(command), 1);
          expect(connections.flat().map(({ load }) => load)).not.toContain(each.removed);
        }
        expect(queue.size).toBe(connections.flat().length);
      }
      leave(runBatch(queue, TURN_LOAD, Infinity, Infinity));
      expect(connections.flat()).toEqual([]);
    }),
    RUNS,
  );
});

it("the parts of a large command use the turns of its user, and leave no debt to the commands without a user", () => {
  const queue = new FairQueue<Command>();
  const { submission } = commandOf("", {}, 1);
  queue.add({ submission: { ...submission, turnUser: "a" }, load: 1 });
  runBatch(queue, 1, 1, 1);
  const report = commandOf("", {}, TURN_LOAD);
  for (const command of [commandOf("a", {}, 1), report]) queue.add(command);
  expect(runBatch(queue, 1, 1, 1)[0]).toBe(report);
});
