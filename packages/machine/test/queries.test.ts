// A query runs on one replica and changes nothing, so its failure must not stop the replica.
import { invariant } from "@quorate/core";
import { Driver } from "@quorate/test-kit/driver";
import { describe, expect, it, vi } from "vitest";
import { defineModule, MemoryStore, type ModuleCommand, StoreFailure } from "../src/index.ts";
import { Headers } from "../src/keys/headers.ts";

const dig = (depth: number): number => 1 + dig(depth + 1);

function withRead(run: ModuleCommand): Driver {
  return new Driver({ modules: [defineModule({ name: "odd", commands: { read: { readonly: true, run } } })] });
}

describe("a query", () => {
  it.each(["allkeys-lru", "noeviction"])("of a large value does not change how a commit makes room under %s", (policy) => {
    const [quiet, busy] = [false, true].map((isRead) => {
      const driver = new Driver();
      driver.run("SET", "page", "p".repeat(2 ** 20));
      for (const [name, options] of [
        ["live", ""],
        ["short", ", 'PX', 500"],
      ])
        driver.run("EVAL", `for i = 1, 1500 do redis.call('SET', '${name}' .. i, ('v'):rep(100) ${options}) end`, "0");
      driver.cli(`SETTING.SET memory-limit ${driver.machine.stats.data.bytes + 1000} ${policy}`);
      driver.time += 600;
      if (isRead) driver.paused = () => void driver.query(["GETBIT", "page", "7"]);
      driver.run("SET", "new", "n".repeat(200_000));
      const { digest, isFull, stats } = driver.machine;
      return { digest, isFull, evicted: stats.data.evicted };
    });
    expect(busy).toEqual(quiet);
    expect(busy).toMatchObject({ isFull: false, evicted: 0 });
  });

  it.each<readonly [string, ModuleCommand]>([
    ["overflows the stack", () => dig(0)],
    ["breaks an invariant", () => void invariant(false, "a defect")],
  ])("fails alone if it %s", (_, run) => {
    const [driver, other] = [withRead(run), withRead(run)];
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
