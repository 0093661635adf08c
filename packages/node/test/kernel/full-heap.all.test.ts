// Each cache and each budget has a limit of its own. This test fills all of them at the same time, and compares the sum with the
// formula for the heap size.
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { ALLOCATED_BYTES_MIN, cacheBytesFor, DEFAULT_LIMITS, heapBytesFor } from "@quorate/core";
import { configOf, POSTPONED, printReply } from "@quorate/machine";
import { Driver } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { moduleFor } from "../../../../services/ledger/test/module/driver.ts";
import { Wallet, word } from "../../../../services/ledger/test/wallet.ts";
import type { Words } from "./examples.ts";
import { OffHeapStore } from "./off-heap-store.ts";
import { runaway } from "./runaway.counted.ts";

const MIB = 2 ** 20;
/**
 * The part of a replica's heap that caches and commands cannot use: 48 MiB for the code of a replica with all servers, and 32 MiB
 * of free space that the garbage collector needs.
 */
const OTHER_BYTES = (48 + 32) * MIB;
/**
 * The size of a large test value. It is just small enough to count against the JavaScript heap, because Node.js keeps longer
 * strings outside of the heap.
 */
const VALUE_BYTES = 900_000;
const CONTRACTS = 84;

const times = <T>(count: number, make: (at: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at));
const script = (source: string, ...args: string[]): Words => ["EVAL", source, "0", ...args];
/**
 * Lua code that builds a large string `value`. The call of `byte` forces V8 to flatten the string, so that it takes its full
 * size.
 */
const VALUE = `local value = ('x'):rep(${VALUE_BYTES}) value:byte(2)`;
const write = (name: string, count: number): Words =>
  script(`for i = 1, ${count} do redis.call('SETRANGE', ARGV[1] .. i, ${VALUE_BYTES}, 'x') end`, name);

const addressOf = (number: number): string => `0x${(0x1000 + number).toString(16).padStart(40, "0")}`;

function ledgerWithLargeContracts() {
  const codeOf = (number: number) => ({ code: `0x00${word(number).slice(2)}${"00".repeat(24_000)}` });
  const allocations = Object.fromEntries(times(CONTRACTS, (at) => [addressOf(1 + at), codeOf(at)]));
  // Calls the contracts from the number in the first word of its input down to 1.
  allocations[addressOf(0)] = { code: "0x5f355b5f5f5f5f5f85611000015af150600190038060025700" };
  return moduleFor([new Wallet(1)], { allocations });
}

it("the full caches, the largest commit and a query during it fit into the smallest heap together", () => {
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  const liveBytes = (): number => {
    collect();
    return process.memoryUsage().heapUsed;
  };
  const limits = { ...DEFAULT_LIMITS, allocatedBytesPerCommand: ALLOCATED_BYTES_MIN };
  const heapBytes = heapBytesFor(limits);
  const driver = new Driver({
    store: new OffHeapStore(),
    cacheBytes: cacheBytesFor(heapBytes),
    // Other commands could make the same data with fewer steps.
    config: { ...configOf(limits), stepsPerCommit: 5_000_000 },
    modules: [ledgerWithLargeContracts(), runaway],
  });
  const must = (words: Words): void => expect(printReply(driver.run(...words))).not.toContain("(error)");
  const before = liveBytes();

  const small = "for i = 1, 2000 do redis.call('SET', ARGV[1] .. i, ('x'):rep(ARGV[2])) end";
  for (const [count, bytes] of [
    [4, "4000"],
    [16, "1000"],
  ] as const)
    for (let at = 0; at < count; at++) must(script(small, `small${bytes}:${at}:`, bytes));
  for (let at = 0; at < 9; at++) must(write(`large${at}:`, 10));
  for (let at = 0; at < 10; at++) must(script(`if ${at} < 0 then ${"a=b+b+b+b ".repeat(5000)} end`));
  must(["ETH.SEND", new Wallet(1).sign({ to: addressOf(0), data: word(CONTRACTS), gas: 1e6 }).raw]);

  const rules = times(500, (at) => `~${String(at).padEnd(60, "k")}`);
  must(["USER.SET", "root", "HASH", "scrypt$1", "+@all"]);
  for (const name of times(26, (at) => `user${at}`)) {
    driver.user = "root";
    must(["USER.SET", name, "+@all", "resetkeys", "~k", ...rules]);
    driver.user = name;
    must(["EXISTS", "k"]);
  }
  driver.user = "root";

  const peaks: number[] = [];
  driver.machine.observer.counterExceeded = () => peaks.push(liveBytes() - before);
  const replies = times(34, () => script(`${VALUE} return value`));
  const ordinary = times(16, (at) => write(`ordinary${at}:`, 1));
  // The large command is the one that allocates.
  expect(driver.commit([...replies, ...ordinary, ["runaway.hoard"]]).at(-1)).toMatchObject({ kind: "error" });
  // The large command leaves its records, and then a query and a later command allocate.
  const commands = [...replies, ...ordinary, write("largest", 150), ["runaway.hoard"]];
  let steps = 0;
  driver.paused = () => void (++steps === commands.length && driver.query(["runaway.hoard"]));
  const [largest, later] = driver.commit(commands).slice(-2);
  expect([printReply(largest!), later]).toEqual(["(nil)", POSTPONED]);
  // Feeds copy the records of the large command when the commit ends.
  for (let at = 0; at < 16; at++) must(["FEED.CREATE", `feed${at}`, "PREFIX", "copied", "MAXBYTES", "1000000000"]);
  let peak = 0;
  driver.paused = () => {
    if (process.memoryUsage().heapUsed > peak + 16 * MIB) peak = Math.max(peak, liveBytes());
  };
  expect(printReply(driver.commit([...replies, write("copied", 170)]).at(-1)!)).toBe("(nil)");
  expect(peaks).toHaveLength(3);
  expect(Math.max(...peaks, peak - before)).toBeLessThan(heapBytes - OTHER_BYTES);
}, 300_000);
