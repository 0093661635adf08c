// A query runs on one replica and changes nothing, so its failure must not stop the replica.
import { invariant } from "@quorate/core";
import { Driver, moduleOf } from "@quorate/test-kit/driver";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import type { Budget } from "../src/accounts/budget.ts";
import type { Meta } from "../src/accounts/meta.ts";
import {
  bulk,
  type CommandContext,
  defineModule,
  MemoryStore,
  type ModuleCommand,
  NO_KEYS,
  type Reply,
  StoreFailure,
} from "../src/index.ts";
import { Headers } from "../src/keys/headers.ts";
import type { View } from "../src/queries/state-view.ts";
import { Runner } from "../src/run/runner.ts";

const dig = (depth: number): number => 1 + dig(depth + 1);

function withRead(run: ModuleCommand): Driver {
  return new Driver({ modules: [defineModule({ name: "odd", commands: { read: { readonly: true, run } } })] });
}

describe("a query", () => {
  it.each(["allkeys-lru", "noeviction"])(
    "of a large value does not change how a commit makes room under %s",
    (policy) => {
      const [quiet, busy] = [false, true].map((isRead) => {
        const driver = new Driver();
        driver.run("SET", "page", "p".repeat(2 ** 20));
        for (const [name, options] of [
          ["live", ""],
          ["short", ", 'PX', 500"],
        ])
          driver.run(
            "EVAL",
            `for i = 1, 1500 do redis.call('SET', '${name}' .. i, ('v'):rep(100) ${options}) end`,
            "0",
          );
        driver.cli(`SETTING.SET memory-limit ${driver.machine.stats.data.bytes + 1000} ${policy}`);
        driver.time += 600;
        if (isRead) driver.paused = () => void driver.query(["GETBIT", "page", "7"]);
        driver.run("SET", "new", "n".repeat(200_000));
        const { digest, isFull, stats } = driver.machine;
        return { digest, isFull, evicted: stats.data.evicted };
      });
      expect(busy).toEqual(quiet);
      expect(busy).toMatchObject({ isFull: false, evicted: 0 });
    },
  );

  it.each<readonly [string, ModuleCommand]>([
    ["overflows the stack", () => dig(0)],
    ["breaks an invariant", () => void invariant(false, "a defect")],
  ])("fails alone if it %s", (_, run) => {
    const driver = withRead(run);
    const other = withRead(run);
    for (const each of [driver, other]) each.run("SET", "a", "1");
    for (const words of [
      ["odd.read"],
      ["\0\x01", "TXN.EXEC_RO", "0", "1", "odd.read"],
      ["EVAL_RO", "redis.call('SELECT', 2) pcall(redis.pcall, 'odd.read') return 1", "0"],
    ])
      expect(driver.query(words)).toMatchObject({ text: expect.stringMatching(/^ERR the query failed/) });
    for (const each of [driver, other])
      expect(each.cli("EVAL \"return redis.call('INCR', 'a')\" 0")).toBe("(integer) 2");
    expect(driver.machine.digest).toBe(other.machine.digest);
  });

  it("cannot change a key, and leaves no record behind", () => {
    const write = (context: CommandContext, [what]: readonly string[]): Reply => {
      if (what === "key") context.keys.writeString("a", "changed", "set");
      const records = context.records({ name: "odd" });
      const before = records.get("note");
      records.put("note", "changed");
      return bulk(before ?? "none");
    };
    const command = { name: "ODD", arity: 2, keys: NO_KEYS, summary: "", syntax: "", examples: [], run: write };
    const modules = [moduleOf({ name: "odd", title: "", commands: [{ ...command, flags: ["readonly"] }] })];
    const driver = new Driver({ modules });
    driver.run("SET", "a", "1");
    const { digest } = driver.machine;
    expect(driver.query(["ODD", "key"])).toMatchObject({ text: expect.stringContaining("has changed a key") });
    expect([driver.query(["ODD", "record"]), driver.query(["ODD", "record"])]).toEqual([bulk("none"), bulk("none")]);
    expect([driver.query(["GET", "a"]), driver.machine.digest]).toEqual([bulk("1"), digest]);
  });

  it("shares no part of the kernel with the commits", () => {
    const commit = vi.spyOn(Runner.prototype, "beginCommit");
    const query = vi.spyOn(Runner.prototype, "runQuery");
    onTestFinished(() => void vi.restoreAllMocks());
    const driver = new Driver();
    driver.run("SET", "a", "1");
    driver.query(["GET", "a"]);
    const ofCommits = new Set(Object.values(commit.mock.contexts[0]!));
    const isShared = (value: unknown): boolean => typeof value === "object" && ofCommits.has(value);
    const shared = Object.entries(query.mock.contexts[0]!).flatMap(([name, value]) => (isShared(value) ? name : []));
    expect(shared).toEqual(["commands", "config"]);
  });

  it("gets a view through which the compiler allows no change", () => {
    type Leaky = View<{ budget(): Budget; meta(): Meta }>;
    const leak = (budget: Budget, meta: Meta): void => {
      // @ts-expect-error A part of the kernel has methods, so it is not plain data.
      const view: Leaky = { budget: () => budget, meta: () => meta };
      // @ts-expect-error The fields are read-only.
      view.meta().time++;
    };
    expect(leak).toBeTypeOf("function");
  });

  it("updates the digest before its script runs, so that a stack overflow cannot interrupt the update", () => {
    const driver = new Driver();
    driver.run("SET", "a", "1");
    const record = vi.spyOn(Headers.prototype, "record");
    driver.query(["EVAL_RO", "return 1", "0"]);
    expect(record.mock.contexts).toMatchObject([{ changes: 0 }]);
    record.mockRestore();
  });

  it("throws if the store is corrupt, but not if the stack ends inside the store", () => {
    const store = new MemoryStore();
    const driver = new Driver({ store });
    let cause = new Error("a damaged page");
    store.get = () => {
      throw new StoreFailure("cannot read the state", { cause });
    };
    expect(() => driver.query(["GET", "a"])).toThrow(StoreFailure);
    cause = new RangeError("Maximum call stack size exceeded");
    expect(driver.query(["GET", "a"])).toMatchObject({ text: expect.stringMatching(/^ERR the query failed/) });
  });
});
