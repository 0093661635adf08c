// V8 keeps a whole string in memory as long as a substring of it is in use. Scripts, timers and votes run commands whose words
// are such substrings.
import { getHeapSpaceStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Runner } from "@quorate/machine/internals";
import { RespClient } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { beforeAll, expect, it, onTestFinished } from "vitest";
import { TestClient } from "../../../../services/etcd/test/client.ts";
import { copiesOf, EXAMPLES, type Example, FAMILIES, userOf, type Words } from "./examples.ts";
import { OffHeapStore } from "./off-heap-store.ts";
import { World } from "./world.ts";

const WHOLE_BYTES = 2 * 2 ** 20;
/**
 * The lengths of the substrings with which the test checks that no substring keeps its whole parent string in memory. Both are at
 * least 13 bytes, because V8 copies shorter substrings instead of referring to the parent. The second exceeds 4,000 bytes, above
 * which the state machine stores a value in a separate entry.
 */
const PART_BYTES = [20, 5000];

let collect: () => void;
beforeAll(() => {
  setFlagsFromString("--expose-gc");
  collect = runInNewContext("gc") as () => void;
});

function largeBytes(): number {
  // V8 keeps the subject of the last match.
  /./.test(".");
  collect();
  const spaces = getHeapSpaceStatistics().filter(({ space_name }) => /^(new_)?large_object/.test(space_name));
  return spaces.reduce((sum, space) => sum + space.space_used_size, 0);
}

/**
 * Calls each function of `runs` on a new state machine, and returns the number of large strings that are still in memory
 * afterwards. The functions pass only short substrings of these strings to commands, so each string that remains is a leak.
 */
function wholesKeptBy(runs: readonly ((world: World) => void)[]): number {
  const worlds = runs.map(() => new World());
  const before = largeBytes();
  for (const [at, run] of runs.entries()) run(worlds[at]!);
  const after = largeBytes();
  // This use keeps the machines in memory until here.
  for (const { machine } of worlds) expect(machine.scrub()).toBe(true);
  return Math.max(0, Math.round((after - before) / WHOLE_BYTES));
}

const partOfWhole = (word: string): string =>
  word.length < 13 ? word : word.padEnd(WHOLE_BYTES, "-").slice(0, word.length);

/**
 * Returns variants of the commands in `lines` with very long arguments. In one variant only the keys are long. The others, one
 * for each size in `PART_BYTES`, also have values of that size.
 */
const variantsOf = (lines: readonly Words[], newName: () => string): readonly Words[] => [
  ...copiesOf(lines, 1, () => newName().padEnd(PART_BYTES[0]!, "x")),
  ...PART_BYTES.flatMap((bytes) =>
    copiesOf(lines, 1, () => newName().padEnd(PART_BYTES[0]!, "x")).map((words) =>
      words.map((word, at) => (at > 1 && /^[a-z][\w ]{0,12}$/.test(word) ? word.padEnd(bytes, "x") : word)),
    ),
  ),
];

it.each(FAMILIES)("no command of %s keeps the string of which its word is a part", (family) => {
  const { runCommand } = Runner.prototype;
  Runner.prototype.runCommand = function (words, found) {
    return runCommand.call(this, words.map(partOfWhole), found);
  };
  onTestFinished(() => void (Runner.prototype.runCommand = runCommand));
  // A server keeps replies until their clients have read them.
  const replies: unknown[] = [];
  const runOf = (example: Example) => (world: World) => {
    for (const words of variantsOf(example.lines, () => world.newName()))
      replies.push(world.all(userOf(example), [words]));
    // The machine keeps the results of its last commit.
    world.all("root", [["PING"]]);
  };
  const examples = EXAMPLES.filter(({ command }) => command.family === family);
  const kept = wholesKeptBy(examples.map(runOf));
  const culprits = kept === 0 ? [] : examples.filter((example) => wholesKeptBy([runOf(example)]) > 0);
  expect(kept, culprits.map(({ lines }) => lines.at(-1)!.join(" ")).join("\n")).toBe(0);
});

it.each(FAMILIES)("no command of %s keeps a string of its script for the rest of the commit", (family) => {
  const script = `for at, word in ipairs(ARGV) do
      if #word >= 13 then ARGV[at] = (word .. ('-'):rep(${WHOLE_BYTES})):sub(1, #word) end
    end
    redis.pcall(unpack(ARGV))`;
  const world = new World({ stepsPerCommit: 1e9 });
  // The change records of a feed stay in memory until the commit ends.
  world.must("root", 'FEED.CREATE everything PREFIX ""');
  const measured: number[] = [];
  world.machine.observeScripts(([, word]) => {
    if (word === "measure") measured.push(largeBytes());
  });
  const measure = ["EVAL", "redis.call('PING', 'measure')", "0"];
  const calls = EXAMPLES.filter(({ command }) => command.family === family)
    .flatMap(({ lines }) => copiesOf(lines, 1, () => world.newName().padEnd(PART_BYTES[0]!, "x")))
    .map((words) => ["EVAL", script, "0", ...words]);
  world.user = "root";
  world.commit([measure, ...calls, measure]);
  expect(measured[1]! - measured[0]!).toBeLessThan(WHOLE_BYTES / 2);
});

it("a script that reads short parts of long strings leaves none of them in memory", () => {
  const script = `return redis.call('EXISTS', (ARGV[1] .. ('-'):rep(${WHOLE_BYTES})):sub(1, 20))`;
  const run = (world: World): void => {
    for (let count = 0; count < 10; count++) {
      expect(world.as("eve", `EVAL "${script}" 0 ${world.newName()}`)).toBe("(integer) 0");
      expect(world.read("eve", "EVAL_RO", script, "0", world.newName())).toBe("(integer) 0");
    }
  };
  expect(wholesKeptBy([run])).toBe(0);
});

it("a command keeps one copy of a small record, even if the cache drops the record between its reads", () => {
  const reads = 20_000;
  const recordBytes = 4090;
  const driver = new Driver({ store: new OffHeapStore(), cacheBytes: 256 * 1024 });
  for (let key = 0; key < 100; key++) driver.run("SET", String(key), "x".repeat(recordBytes));
  driver.machine.flush();
  const heapBytes: number[] = [];
  driver.machine.observeScripts(([name]) => {
    if (name !== "PING") return;
    collect();
    heapBytes.push(process.memoryUsage().heapUsed);
  });
  const loop = `for i = 1, ${reads} do parts[i] = redis.call('GETRANGE', i % 100, 0, 15) end`;
  const script = `local parts = {} redis.call('PING') ${loop} redis.call('PING') return #parts`;
  expect(driver.run("EVAL", script, "0")).toMatchObject({ value: reads });
  expect(heapBytes[1]! - heapBytes[0]!).toBeLessThan((reads * recordBytes) / 4);
});

/** Runs Lua code as a script, and returns the bytes by which it has grown the heap before its command ends. */
function heapGrowthDuring(driver: Driver, code: string): number {
  const heapBytes: number[] = [];
  driver.machine.observeScripts(([name]) => {
    if (name !== "PING") return;
    collect();
    heapBytes.push(process.memoryUsage().heapUsed);
  });
  expect(driver.run("EVAL", `redis.call('PING') ${code} redis.call('PING') return 1`, "0")).toMatchObject({ value: 1 });
  return heapBytes[1]! - heapBytes[0]!;
}

it.each(["TRIM", "REFUSE"])("a feed with WHENFULL %s keeps no record that a command has overwritten", (whenFull) => {
  const writes = 10_000;
  const recordBytes = 1800;
  const driver = new Driver();
  expect(driver.cli(`FEED.CREATE feed PREFIX hash WHENFULL ${whenFull}`)).toBe("OK");
  driver.run("HSET", "hash", "neighbour", "x".repeat(recordBytes));
  const loop = `for i = 1, ${writes} do redis.call('HSET', 'hash', 'field', 1e13 + i) end`;
  expect(heapGrowthDuring(driver, loop)).toBeLessThan((writes * recordBytes) / 2);
});

it.each([2, 13])("a feed keeps little more than the bytes of many words of %i bytes", (wordBytes) => {
  const renames = 100;
  const elements = 2048;
  const driver = new Driver();
  expect(driver.cli("FEED.CREATE feed PREFIX list WHENFULL REFUSE")).toBe("OK");
  driver.run("RPUSH", "list0", ...Array<string>(elements).fill("x".repeat(wordBytes)));
  const loop = `for i = 1, ${renames} do redis.call('RENAME', 'list' .. (i + 1) % 2, 'list' .. i % 2) end`;
  expect(heapGrowthDuring(driver, loop)).toBeLessThan(renames * elements * (wordBytes + 16));
});

it.each(["return part", "return {ok = part}", "return {{err = part}}", "error({err = part})"])(
  "the reply of a script that ends with `%s` keeps only that part in memory",
  (end) => {
    const replies: unknown[] = [];
    const run = (world: World): void => {
      for (const bytes of PART_BYTES) {
        const words = ["EVAL_RO", `local part = ('E '):rep(${WHOLE_BYTES / 2}):sub(1, ${bytes}) ${end}`, "0"];
        replies.push(world.all("eve", [words]), world.query(words));
      }
    };
    expect(wholesKeptBy([run])).toBe(0);
    for (const reply of replies) expect(JSON.stringify(reply)).toContain("E E E E");
  },
);

/** Starts one replica whose heap is too small to hold `REQUESTS` strings of `WORD_BYTES` bytes. */
const startSmallReplica = () =>
  startProcessCluster({ replicas: 1, etcd: true, durability: "os", nodeFlags: ["--max-old-space-size=128"] });
/**
 * The size of a long argument. It is just small enough to count against the JavaScript heap, because Node.js keeps longer strings
 * outside of the heap.
 */
const WORD_BYTES = 1_000_000;
const REQUESTS = 150;
const NAMES = Array.from({ length: REQUESTS }, (_, at) => `k${at}`);

it("a replica survives an HTTP request whose scripts read and return parts of long strings", async () => {
  const cluster = await startSmallReplica();
  const script = `local part = (ARGV[1] .. ('-'):rep(${WORD_BYTES})):sub(1, 20) redis.call('EXISTS', part) return part`;
  for (const command of ["EVAL", "EVAL_RO"]) {
    const response = await fetch(`${cluster.httpUrl(0)}/v1/commands`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ commands: NAMES.map((name) => ({ words: [command, script, "0", command + name] })) }),
    });
    const answers = NAMES.map((name) => ({ reply: (command + name).padEnd(20, "-") }));
    expect(await response.json()).toMatchObject({ answers });
  }
});

it("a replica survives idle Redis clients that have sent a long subcommand", async () => {
  const cluster = await startSmallReplica();
  for (const name of NAMES) {
    const client = await RespClient.connect(cluster.redisPort(0));
    expect(await client.run("CLIENT", name.padEnd(WORD_BYTES, "x"))).toContain("unknown subcommand");
  }
});

it("a replica survives etcd watches of long keys", async () => {
  const client = await TestClient.connect((await startSmallReplica()).etcdUrl(0));
  const stream = await client.watch({ key: "first" });
  for (const name of NAMES) {
    stream.send({ create_request: { key: name.padEnd(WORD_BYTES, "x") } });
    expect(await stream.next()).toMatchObject({ created: true });
  }
}, 120_000);
