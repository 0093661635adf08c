// Work that throws at any call of its meter stops no replica, and changes nothing for another tenant.

import { Budget } from "@quorate/machine/internals";
import { SEED, scaled } from "@quorate/test-kit";
import { afterEach, expect, it } from "vitest";
import { COMMANDS, EXAMPLES, type Example, FAMILIES, userOf } from "./examples.ts";
import { BACKGROUND_LOADS, DEADLINE_LOADS, hostileUserOf, type Load } from "./loads.ts";
import { DUE_MS, World } from "./world.ts";

const { begin, end, step } = Budget.prototype;
afterEach(() => void Object.assign(Budget.prototype, { begin, end, step }));

/**
 * Sets up background work with `load` and lets it run, while call number `faultAt` of the meter throws an exception. Only the
 * calls that the meter gets during background work of the given `kind` are numbered. Returns the state machine, and the number of
 * these calls.
 */
function runWithFault(kind: string, load: Load, faultAt: number) {
  const world = new World();
  for (const line of [
    `TIMER.SET job ${DUE_MS} SET done 1`,
    `LOCK.TRY lock first ${DUE_MS}`,
    `LOCK.WAIT lock second ${9 * DUE_MS} ${9 * DUE_MS}`,
  ])
    world.must("ann", line);
  let calls = 0;
  let depth = 0;
  let isOfKind = false;
  Object.assign(Budget.prototype, {
    begin(this: Budget, ...args: Parameters<typeof begin>) {
      // The work of `ann` has the same kinds, and must stay intact.
      if (depth++ === 0)
        isOfKind =
          args[0] === "background" && world.machine.lastWork.kind === kind && world.machine.lastWork.tenant !== 16;
      begin.apply(this, args);
    },
    end(this: Budget) {
      depth--;
      end.call(this);
    },
    step(this: Budget, count?: number) {
      if (depth > 0 && isOfKind && ++calls === faultAt) throw new TypeError("injected");
      step.call(this, count);
    },
  });
  load.arm(world, hostileUserOf(load), 2);
  world.passDeadlines(DUE_MS + 1000);
  Object.assign(Budget.prototype, { begin, end, step });
  return { world, calls };
}

const viewOfAnn = (world: World): string[] => [
  world.read("ann", "GET", "done"),
  /second/.exec(world.read("ann", "LOCK.HOLDER", "lock"))?.[0] ?? "",
  world.as("ann", "INCR writes"),
];

it("each registered family of commands, and each kind of deadline, hook and derived index has an input", () => {
  expect(FAMILIES.filter((family) => !EXAMPLES.some(({ command }) => command.family === family))).toEqual([]);
  expect(Object.keys(DEADLINE_LOADS).sort()).toEqual([...COMMANDS.deadlines.keys()].sort());
  const { modules } = new World().machine.commands;
  const hooks = modules.flatMap(({ name, endCommit }) => (endCommit ? `${name}.endCommit` : []));
  expect(Object.keys(BACKGROUND_LOADS)).toEqual(expect.arrayContaining(hooks));
  // The loads create indexes and feeds.
  expect(modules.filter((each) => each.nextWork ?? each.captures).map(({ name }) => name)).toEqual(["redis", "search"]);
});

it.each(Object.entries({ ...DEADLINE_LOADS, ...BACKGROUND_LOADS }))(
  "work of the kind %s that throws is undone and suspended, and runs after a retry",
  (kind, load) => {
    const { calls } = runWithFault(kind, load, 0);
    expect(calls).toBeGreaterThan(0);
    const stride = Math.ceil(calls / scaled({ small: 2, all: 25, long: 10_000 }));
    let suspensions = 0;
    for (let faultAt = 1; faultAt <= calls; faultAt += stride) {
      const { world } = runWithFault(kind, load, faultAt);
      // While eviction is suspended, the cluster is at `maxmemory` for all tenants.
      if (kind !== "eviction") expect(viewOfAnn(world), `call ${faultAt}`).toEqual(['"1"', "second", "(integer) 1"]);
      // An exception in a stored command is only the error of that command.
      if (world.machine.stats.suspended === 0) continue;
      suspensions++;
      expect(world.nextDeadline ?? Infinity, "suspended work asks for no commit").toBeGreaterThan(world.time + 1);
      expect(world.read("root", "WORK.LIST")).toContain(`"${kind}"`);
      expect(world.as("root", "WORK.RETRY 1")).toBe("(integer) 1");
      world.passDeadlines(1000);
      expect([world.machine.stats.suspended, world.machine.isFull, world.machine.scrub()]).toEqual([0, false, true]);
    }
    expect(suspensions).toBeGreaterThan(0);
  },
);

/**
 * Runs a documented example of a command, and injects an exception into it: call number `faultAt` of the meter's method `step`
 * throws. Only the calls during the example's last command are numbered.
 */
function runExampleWithFault(example: Example, faultAt: number) {
  const world = new World();
  const user = userOf(example);
  for (const words of example.lines.slice(0, -1)) world.all(user, [words]);
  world.passDeadlines(0);
  world.commit([]);
  const before = dataOf(world);
  let calls = 0;
  let depth = 0;
  let isInCommand = false;
  Object.assign(Budget.prototype, {
    begin(this: Budget, ...args: Parameters<typeof begin>) {
      if (depth++ === 0) isInCommand = args[0] === "share";
      begin.apply(this, args);
    },
    end(this: Budget) {
      depth--;
      end.call(this);
    },
    step(this: Budget, count?: number) {
      if (depth > 0 && isInCommand && ++calls === faultAt) throw new TypeError("injected");
      step.call(this, count);
    },
  });
  const [reply] = world.all(user, example.lines.slice(-1));
  Object.assign(Budget.prototype, { begin, end, step });
  return { world, calls, before, reply: reply! };
}

/**
 * Returns the entries of the store that a failed command must leave unchanged. It omits the kernel's digests and counters, and
 * the audit log, which records the failure.
 */
const dataOf = (world: World) => world.entries().filter(([key]) => !/^[!m]$|^(u|qn)\0.?audit/.test(key));

it.each(FAMILIES)("a command of the family %s that throws is undone", (family) => {
  const examples = EXAMPLES.filter(({ command }) => command.family === family);
  const stride = Math.min(examples.length, scaled({ small: 100, all: 3, long: 1 }));
  for (const example of examples.filter((_, at) => (at + SEED) % stride === 0)) {
    const { calls } = runExampleWithFault(example, 0);
    const distance = Math.ceil(calls / scaled({ small: 1, all: 8, long: 10_000 }));
    for (let faultAt = calls; faultAt > 0; faultAt -= distance) {
      const { before, reply, world } = runExampleWithFault(example, faultAt);
      const what = `${example.lines.at(-1)!.join(" ")}, call ${faultAt}`;
      // A transaction or a script can continue after a nested command has failed.
      if (reply.kind === "error" && example.command.within === undefined && example.command.runsScript !== true)
        expect(dataOf(world), what).toEqual(before);
      expect([world.miscounted(), world.machine.scrub(), world.machine.stats.suspended], what).toEqual([[], true, 0]);
    }
  }
});

it("a module whose hook has failed refuses writes and answers reads, until a retry has sealed its block", () => {
  const { world } = runWithFault("ledger.endCommit", BACKGROUND_LOADS["ledger.endCommit"]!, 1);
  const send = `ETH.SEND ${world.wallet.sign({ to: world.wallet.address }).raw}`;
  const height = () => world.read("root", "ETH.QUERY", "eth_blockNumber", "[]");
  expect(world.as("root", send)).toContain("the module 'ledger' is suspended");
  expect([height(), world.as("root", "WORK.DROP 1")]).toEqual([
    expect.stringContaining("0x0"),
    expect.stringContaining("not a single deadline"),
  ]);
  world.must("root", "WORK.RETRY 1");
  expect(height()).toContain("0x1");
  expect(world.as("root", send)).toContain("success");
  expect(height()).toContain("0x2");
});

it("a feed that has lost its change records is stopped, and starts again with all keys after a retry", () => {
  const { world } = runWithFault("change-records", BACKGROUND_LOADS["change-records"]!, 1);
  expect(world.read("eve", "FEED.INFO", "changes")).toMatch(/"stopped".*"suspended"/s);
  expect(world.as("eve", "FEED.RESTART changes")).toContain("WORK.RETRY");
  world.must("root", "WORK.RETRY 1");
  world.passDeadlines(1000);
  expect(world.read("eve", "FEED.INFO", "changes")).toContain('"following"');
  const entries = world.read(
    "eve",
    "XRANGE",
    JSON.parse(/"[^"]*:changes"/.exec(world.read("eve", "FEED.INFO", "changes"))![0]),
    "-",
    "+",
  );
  expect(entries).toMatch(/RESET.*"k\d".*"k\d".*READY/s);
});

it("a replica of Redis gets an error while its feed is suspended", () => {
  const replies: string[] = [];
  // The reader asks at once, because its lease ends while `runWithFault` lets the time pass.
  const arm = (world: World): void => {
    for (const line of ["SYNC.OPEN 1", "SET k 1", "SYNC.READ 1 0", "SYNC.OPEN 2"]) replies.push(world.as("root", line));
  };
  runWithFault("change-records", { arm }, 1);
  const refusal = expect.stringContaining("WORK.RETRY");
  expect(replies).toEqual(["OK", "OK", refusal, refusal]);
});

it("an administrator drops a suspended timer together with its record", () => {
  const { world } = runWithFault("timers.run", DEADLINE_LOADS["timers.run"]!, 1);
  expect(world.read("root", "WORK.LIST")).toMatch(/"timers.run".*"k0".*"noisy".*'timers.run' failed/s);
  expect(world.as("root", "WORK.DROP 1 1 7")).toBe("(integer) 1");
  expect([world.read("eve", "TIMER.LIST"), world.read("root", "WORK.LIST")]).toEqual([
    "(empty array)",
    "(empty array)",
  ]);
});

it("a timer that its user cancels is no longer suspended", () => {
  const { world } = runWithFault("timers.run", DEADLINE_LOADS["timers.run"]!, 1);
  world.must("eve", "TIMER.CANCEL k0");
  expect(world.machine.stats.suspended).toBe(0);
});
