// The counters stop work that declares no price, and all replicas count the same.
import { LEVEL_MAX } from "@quorate/core";
import { rlpText } from "@quorate/evm";
import { importCounted } from "@quorate/instrument";
import {
  COMPILED_MAX,
  databasePrefix,
  defineModule,
  guardModules,
  handleOfScript,
  MemoryStore,
  type Module,
  printReply,
  SCRIPT_BYTES_MAX,
  uncountedModules,
} from "@quorate/machine";
import { atEnd, scaled } from "@quorate/test-kit";
import { clusterOf, type DriveOptions, Driver } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { call, createLocalCluster } from "../../src/index.ts";
import { allModules, EXAMPLE_GENESIS } from "../../src/services/services.ts";
import { COMMANDS, EXAMPLES, type Example, grown, userOf, type Words } from "./examples.ts";
import { runaway, withHiddenCache } from "./runaway.counted.ts";
import { PORTABLE_MODULES, World } from "./world.ts";

const ALLOCATED_BYTES = 2 * 1024 * 1024;
const config = {
  allocatedBytesPerCommand: ALLOCATED_BYTES,
  stepsPerCommand: 20_000,
  stepsPerByzantineCommand: 20_000,
  stepsPerQuery: 20_000,
};
const STEPS = /exceeds the limit of \d+ steps/;
const BYTES = /allocates more than \d+ bytes/;
const RUNAWAYS = [
  ["loop", STEPS],
  ["recursion", STEPS],
  ["array", BYTES],
  ["string", BYTES],
] as const;

/**
 * Three state machines that apply the same commits, and must count the same work. The third one differs in ways that must not
 * matter: it restarts before each commit, and answers a query during it.
 */
class Replicas {
  readonly #options: DriveOptions;
  readonly #drivers: Driver[];

  constructor(options: DriveOptions) {
    this.#options = options;
    this.#drivers = [0, 1, 2].map(() => new Driver(options));
  }

  get first(): Driver {
    return this.#drivers[0]!;
  }

  /**
   * Runs a command on each of the three state machines that this object compares. Returns the reply of the first, or undefined if
   * their digests differ afterwards. A minute of log time passes before each commit, so that no rate limit postpones the command.
   */
  run(...words: Words): string | undefined {
    const { store, time } = this.#drivers[2]!;
    const restarted = (this.#drivers[2] = new Driver({ ...this.#options, store, time }));
    restarted.paused = () => void restarted.query(["EVAL_RO", "return ('x'):rep(1e7)", "0"]);
    const [reply] = this.#drivers.map((driver) => {
      driver.time += 60_000;
      return printReply(driver.run(...words));
    });
    return new Set(this.#drivers.map(({ machine }) => machine.digest)).size === 1 ? reply : undefined;
  }
}

describe.for([
  ["crash mode", clusterOf(3), [runaway]],
  ["Byzantine mode", clusterOf(4, 1), [runaway]],
  ["crash mode with the check for determinism", clusterOf(3), guardModules([runaway])],
] as const)("in %s", ([, cluster, modules]) => {
  it.for(RUNAWAYS)("a runaway %s fails on all replicas, from a client and from a timer", ([name, error]) => {
    const replicas = new Replicas({ cluster, config, modules });
    const stopped: string[] = [];
    replicas.first.machine.observer.counterExceeded = (counter) => stopped.push(counter);
    expect(replicas.run(`runaway.${name}`)).toMatch(error);
    const before = stopped.length;
    expect(replicas.run("TIMER.SET", "t", "1", `runaway.${name}`)).not.toMatch(/error/);
    expect(replicas.run("runaway.written")).toBe("(integer) 0");
    expect(stopped.length).toBe(2 * before);
    expect(replicas.first.machine.stats.suspended).toBe(0);
  });
});

it.for(RUNAWAYS)("a runaway %s costs the same with and without the check for determinism", ([name]) => {
  const [plain, checked] = [[runaway], guardModules([runaway])].map((modules) => new Driver({ config, modules }));
  for (const driver of [plain!, checked!]) driver.run(`runaway.${name}`);
  expect(checked!.machine.digest).toBe(plain!.machine.digest);
});

it("a command pays for the work that it has not declared", () => {
  const driver = new Driver({ config, modules: [runaway] });
  const costs: number[][] = [];
  driver.machine.observer.costRaised = (...cost) => costs.push(cost);
  driver.run("runaway.sum", "10");
  expect([costs, driver.machine.counterDecidedAt]).toEqual([[], 0]);
  driver.run("runaway.sum", "100000");
  expect(costs[0]![1]).toBeGreaterThan(100_000 / 128);
  expect(driver.machine.counterDecidedAt).toBe(2);
});

/** Finds, by binary search, the largest count for which the command from `wordsOf` succeeds. */
function largest(driver: Driver, wordsOf: (count: number) => Words): number {
  let low = 0;
  let high = ALLOCATED_BYTES;
  while (high - low > 1) {
    const middle = (low + high) >> 1;
    if (driver.run(...wordsOf(middle)).kind === "error") high = middle;
    else low = middle;
  }
  return low;
}

describe("a script at the byte limit", () => {
  const steps = { allocatedBytesPerCommand: ALLOCATED_BYTES };
  const wordsOf = (count: number): Words => ["EVAL", "return #('x'):rep(ARGV[1] + 0)", "0", String(count)];

  it("succeeds or fails on all replicas, one byte apart", () => {
    const limit = largest(new Driver({ config: steps }), wordsOf);
    const replicas = new Replicas({ config: steps });
    // The first run also stores the script.
    replicas.run(...wordsOf(0));
    const replies = [-1, 0, 1, 0].map((more) => replicas.run(...wordsOf(limit + more)));
    expect(replies).toEqual([
      `(integer) ${limit - 1}`,
      `(integer) ${limit}`,
      expect.stringMatching(BYTES),
      `(integer) ${limit}`,
    ]);
  });

  it("succeeds on all replicas during an upgrade, but not as a query", () => {
    const replicas = new Replicas({ config: steps, cluster: clusterOf(3) });
    const words = wordsOf(2 * ALLOCATED_BYTES);
    expect(replicas.run(...reportOf(0, "1"))).toBe("OK");
    expect(replicas.run(...words)).toBe(`(integer) ${2 * ALLOCATED_BYTES}`);
    expect(replicas.first.query(words.with(0, "EVAL_RO"))).toMatchObject({ id: "ERR kernel.commandAllocation" });
    expect(replicas.run(...reportOf(0, "0"))).toBe("OK");
    expect(replicas.run(...words)).toMatch(BYTES);
  });

  it("gets the memory of its commands back, but not that of their records", () => {
    const driver = new Driver({ config: steps });
    driver.run("SET", "long", "x".repeat(300));
    const loop = (command: string) => ["EVAL", `for i = 1, 30 do redis.call(${command}) end return 1`, "0"];
    expect(driver.run(...loop("'LCS', 'long', 'long', 'LEN'"))).toMatchObject({ value: 1 });
    expect(driver.run(...loop("'SETRANGE', i, 1e5, i"))).toMatchObject({ id: "ERR kernel.commandAllocation" });
  });

  it("fails in its compilation whether or not the replica has compiled it before", () => {
    const words = ["EVAL", `return #{${"1,".repeat(20_000)}}`, "0"];
    const run = (allocatedBytesPerCommand: number) =>
      new Driver({ config: { ...steps, allocatedBytesPerCommand } }).run(...words);
    expect([ALLOCATED_BYTES, 100 * ALLOCATED_BYTES, ALLOCATED_BYTES].map((bytes) => printReply(run(bytes)))).toEqual([
      expect.stringMatching(BYTES),
      "(integer) 20000",
      expect.stringMatching(BYTES),
    ]);
  });
});

it("a script counts again after so many others that a replica has forgotten it", () => {
  const driver = new Driver();
  const queued = (source: string): Words => ["3", "EVAL", source, "0"];
  const others = Array.from({ length: COMPILED_MAX }, (_, at) => queued(`return ${at}`)).flat();
  const long = queued(`--${"x".repeat(0.6 * SCRIPT_BYTES_MAX)}`);
  const lastOf = (...commands: Words[]) => printReply(driver.run("TXN.EXEC", "0", ...commands.flat()));
  expect(lastOf(long, long)).not.toContain("error");
  expect(lastOf(long, others, long)).toContain(`${SCRIPT_BYTES_MAX} bytes`);
});

it("a script that is refused, and so has not paid, displaces no compiled script", () => {
  const driver = new Driver();
  // Each of these scripts counts as 0.6 of the limit.
  const [paid, ...refused] = [0, 1, 2, 3].map((at) => `--${at}${"+".repeat(0.15 * SCRIPT_BYTES_MAX)}`);
  driver.run("EVAL", paid!, "0");
  const handle = handleOfScript(paid!);
  for (const source of refused) {
    const reply = driver.run("TXN.EXEC", "0", "3", "EVAL", paid!, "0", "3", "EVAL", source, "0");
    expect(reply).toMatchObject({ id: "ERR kernel.commandScriptBytes" });
  }
  expect(handleOfScript(paid!) === handle).toBe(true);
});

it("a script that is only loaded displaces no compiled script", () => {
  const driver = new Driver();
  const paid = "return 'paid'";
  driver.run("EVAL", paid, "0");
  const handle = handleOfScript(paid);
  for (let at = 0; at < COMPILED_MAX; at++) expect(driver.run("SCRIPT", "LOAD", `return ${at}`).kind).toBe("bulk");
  expect(handleOfScript(paid) === handle).toBe(true);
});

it("a short script counts as large if its compiled form is large", () => {
  const source = "a=b+b+b+b ".repeat(SCRIPT_BYTES_MAX / 30);
  expect(new Driver().run("EVAL", source, "0")).toMatchObject({ id: "ERR kernel.commandScriptBytes" });
});

/** Returns the command with which a member reports counts that consist of one digit. A test cluster begins with zeros. */
function reportOf(member: number, digit: string): string[] {
  return ["LEVEL.SUPPORT", `${LEVEL_MAX}`, digit.repeat(16), `0${member + 1}`.repeat(64)];
}

it.each([
  { byzantine: 0, digits: "1111", inForce: "---1" },
  { byzantine: 1, digits: "1111", inForce: "0-11" },
  { byzantine: 1, digits: "2111", inForce: "0--1" },
])("with f = $byzantine, the reports $digits put the counts $inForce in force", ({ byzantine, digits, inForce }) => {
  const driver = new Driver({ cluster: clusterOf(4, byzantine) });
  const seen = [...digits].map((digit, member) => {
    driver.author = member;
    expect(printReply(driver.run(...reportOf(member, digit)))).toBe("OK");
    return driver.machine.countsInForce?.[0] ?? "-";
  });
  expect(seen.join("")).toBe(inForce);
});

it.each([
  { items: "100,000 wrong items", raw: rlpText(new Array(100_000).fill(1)) },
  // No valid items are shorter than the entries of an access list without slots.
  { items: "12,000 valid items", raw: rlpText([1, 0, 0, 0, "", 0, "", new Array(4000).fill(["a".repeat(20), []])], 1) },
])("the price of its length covers the counted work to decode a transaction with $items", ({ raw }) => {
  const world = new World();
  const costs: number[] = [];
  world.machine.observer.costRaised = (_, counted) => costs.push(counted);
  const [reply] = world.all("mallory", [["ETH.SEND", raw]]);
  expect(printReply(reply!)).toMatch(/invalid transaction encoding/);
  expect(costs).toEqual([]);
});

it("the counters stop a loop of PFCOUNT of a missing key, but do not raise the cost of one call", () => {
  const driver = new Driver({ config: { stepsPerCommand: 20_000 } });
  const events: string[] = [];
  driver.machine.observer.costRaised = () => events.push("raised");
  driver.machine.observer.counterExceeded = (counter) => events.push(counter);
  for (const name of ["PFCOUNT", "PFMERGE"]) driver.run(name, name);
  expect(events).toEqual([]);
  driver.run("EVAL", "for i = 1, 1e6 do redis.call('PFCOUNT', 'none') end", "0");
  expect(events).toEqual(["ops"]);
});

describe("the counts", () => {
  it("are equal after a restart, beside queries, on another platform and at each step limit, and raise the cost of no example", () => {
    const steady = new World();
    const store = new MemoryStore();
    const raised: string[] = [];
    steady.machine.observer.costRaised = () => raised.push(steady.machine.lastWork.kind);
    const start = (): World => new World({}, store, false, PORTABLE_MODULES);
    let restarted = start();
    const stepLimits = scaled({
      small: [8],
      all: [2, 4, 8, 16, 32, 64, 128],
      long: [1, 2, 3, 4, 6, 8, 12, 16, 24, 32, 48, 64, 96, 128],
    });
    const size = scaled({ small: 0, all: 200, long: 200 });
    const send: Example = {
      command: COMMANDS.get("eth.send")!,
      lines: [["ETH.SEND", steady.wallet.sign({ to: steady.wallet.address }).raw]],
    };
    const stride = scaled({ small: 8, all: 1 });
    for (const example of [send, ...EXAMPLES].filter((_, at) => at % stride === 0)) {
      // These would remove the users or the limits that later examples need.
      if (example.command.flags.includes("admin") && !/^(AUDIT|FT|FEED|FUNCTION|SCRIPT)/.test(example.command.name))
        continue;
      const user = userOf(example);
      const lines = [...(size === 0 ? example.lines : grown(example.lines, size)), ["FLUSHALL"]];
      for (const [at, words] of lines.entries()) {
        if (at === lines.length - 2) {
          restarted.machine.flush();
          restarted = Object.assign(start(), { time: restarted.time });
          steady.read(user, ...words);
          // Work that stops halfway shows the order in which the kernel has called a module.
          for (const world of [steady, restarted]) {
            const { config: limits } = world.machine;
            const { stepsPerCommand } = limits;
            for (const steps of stepLimits) {
              Object.assign(limits, { stepsPerCommand: steps });
              if (world.all(user, [words])[0]!.kind !== "error") break;
            }
            Object.assign(limits, { stepsPerCommand });
          }
        }
        for (const world of [steady, restarted]) world.all(user, [words]);
      }
      expect(restarted.machine.digest, example.lines.join("; ")).toBe(steady.machine.digest);
    }
    expect(raised).toEqual([]);
  });

  it("are equal after a restart if the step limit ends a search of the derived indexes", () => {
    const [steady, stopped] = [new Driver(), new Driver()].map((driver) => {
      for (const user of ["root", "ann"]) driver.run("USER.SET", user, "HASH", "scrypt$1", "+@all");
      for (let at = 0; at < 16; at++) driver.run(databasePrefix(1), "FEED.CREATE", `feed${at}`, "PREFIX", `${at}:`);
      driver.run("FEED.CREATE", "last", "PREFIX", "last:");
      return driver;
    });
    const drivers = [steady!, new Driver({ store: stopped!.store })];
    for (let stepsPerCommand = 1; stepsPerCommand < 30; stepsPerCommand++) {
      for (const driver of drivers) {
        Object.assign(driver.machine.config, { stepsPerCommand });
        driver.run("USER.DROP", "ann");
      }
      expect(drivers[1]!.machine.digest).toBe(drivers[0]!.machine.digest);
    }
  });

  it("differ if a module hides a cache", () => {
    expect(new Replicas({ modules: [withHiddenCache()] }).run("hidden.length", "text")).toBeUndefined();
  });
});

describe("the module of an application", () => {
  it("is counted after importCounted, and a real cluster survives its commands", async () => {
    const loaded = await importCounted<{ runaway: Module }>(new URL("runaway.counted.ts", import.meta.url));
    expect(uncountedModules([loaded.runaway, ...guardModules([loaded.runaway])])).toEqual([]);
    const cluster = await createLocalCluster({ replicas: 3, modules: [loaded.runaway] });
    atEnd(() => cluster.close());
    await call(cluster.replica(0), "SETTING.SET", "step-limit", scaled({ small: 20_000, all: 100_000 }));
    for (const name of ["loop", "recursion", "read"])
      await expect(call(cluster.replica(0), `runaway.${name}`)).rejects.toThrow(STEPS);
    expect(await call(cluster.replica(1), "runaway.written")).toBe(false);
  });

  it("is named in the log if it is not counted, unlike the built-in modules", async () => {
    const plain = defineModule({ name: "plain", commands: { one: () => 1 } });
    expect(uncountedModules([...(await allModules(EXAMPLE_GENESIS)), ...guardModules([plain])])).toEqual(["plain"]);
    const warnings: unknown[] = [];
    const ignore = (): void => undefined;
    const logger = { debug: ignore, info: ignore, error: ignore, warn: (fields: object) => void warnings.push(fields) };
    const cluster = await createLocalCluster({ replicas: 1, modules: [plain], logger });
    atEnd(() => cluster.close());
    expect(warnings).toContainEqual(expect.objectContaining({ module: "plain" }));
  });
});
