import { databasePrefix } from "@quorate/machine";
import { Driver } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { Chance } from "./compare/chance.ts";

const run = (driver: Driver, database: number, ...words: string[]) =>
  driver.run(...(database === 0 ? words : [databasePrefix(database), ...words]));

describe("databases", () => {
  it("expire their keys, run their timers, and survive a restart", () => {
    const driver = new Driver({ time: 1000 });
    run(driver, 3, "SET", "a", "3", "PX", "100");
    run(driver, 3, "SET", "b", "3");
    run(driver, 0, "SET", "a", "0");
    run(driver, 3, "TIMER.SET", "t", "100", "SET", "c", "timer");
    const again = new Driver({ time: 2000, store: driver.store });
    expect(again.machine.stats.keys).toBe(3);
    again.commit([]);
    expect(again.cli("GET a")).toBe('"0"');
    expect(run(again, 3, "GET", "a")).toEqual({ kind: "null" });
    expect(run(again, 3, "GET", "c")).toEqual({ kind: "bulk", value: "timer" });
    expect(run(again, 0, "EXISTS", "c")).toEqual({ kind: "integer", value: 0 });
    expect(again.machine.stats.keys).toBe(3);
  });

  it("are as before if a transaction that changed them is undone", () => {
    const driver = new Driver();
    run(driver, 0, "SET", "a", "0");
    run(driver, 1, "SET", "a", "1");
    const content = () => [0, 1, 2].map((database) => run(driver, database, "GET", "a"));
    const before = content();
    for (const change of [["SWAPDB", "0", "1"], ["FLUSHALL"], ["MOVE", "a", "2"], ["COPY", "a", "a", "DB", "2"]]) {
      const failing = ["TXN", "THEN", String(change.length), ...change, "3", "SET", "s", "x", "2", "LPOP", "s"];
      expect(run(driver, 1, ...failing)).toMatchObject({ kind: "error" });
      expect(content(), change.join(" ")).toEqual(before);
    }
  });

  it.each(["3 SWAPDB 1 2", "3 SWAPDB 0 0"])("undo the writes of a key before and after %s", (swap) => {
    const driver = new Driver();
    driver.cli("SET a 0");
    expect(driver.cli(`TXN THEN 3 SET a 1 ${swap} 3 SET a 2 2 KEYS * 2 LPOP a`)).toContain("ABORTED");
    expect([driver.cli("GET a"), driver.machine.scrub()]).toEqual(['"0"', true]);
  });

  it("have the same digest however often the state is written", () => {
    const drivers = [new Driver(), new Driver({ cacheBytes: 1 })];
    const chance = new Chance(1);
    const key = (): string => chance.pick(["a", "b", "c"]);
    for (let step = 0; step < 500; step++) {
      const database = chance.below(4);
      const index = String(chance.below(4));
      const undone = `TXN THEN 3 SET a 3 1 FLUSHDB 3 SET b 3 3 SWAPDB 0 ${index} 3 SET b 4 2 KEYS * 2 LPOP b`;
      const words = chance.pick([
        undone.split(" "),
        ["SET", key(), "1", "PX", String(1 + chance.below(50))],
        ["RPUSH", key(), "x"],
        ["MOVE", key(), index],
        ["SWAPDB", index, String(database)],
        ["FLUSHDB"],
        ["EVAL", "redis.call('SELECT', ARGV[1]); redis.call('SET', 'a', '2')", "0", index],
      ]);
      const replies = drivers.map((driver) => {
        driver.time = 1_000_000 + step * 10;
        return run(driver, database, ...words);
      });
      expect(replies[0]).toEqual(replies[1]);
      if (step % 50 === 0) expect(drivers[0]!.machine.digest).toBe(drivers[1]!.machine.digest);
    }
    for (const driver of drivers) expect(driver.machine.scrub()).toBe(true);
  });
});
