// One record can contain very many values. A command that unpacks them pays for them, even if its reply is refused.

import { Unpacker } from "@quorate/machine";
import { Driver, encoded } from "@quorate/test-kit/driver";
import { describe, expect, it, vi } from "vitest";

const WORDS = Array<string>(2000).fill("w");

/** Calls `run`, and returns the number of strings that were decoded from entries of the store meanwhile. */
function unpackedBy(run: () => void): number {
  using sized = vi.spyOn(Unpacker.prototype, "sized");
  run();
  return sized.mock.calls.length;
}

describe("the step limit counts the values in", () => {
  const config = { stepsPerQuery: 100 };
  const query = (driver: Driver, words: readonly string[]): number => unpackedBy(() => driver.query(words));

  it("an entry of a stream", () => {
    const driver = new Driver({ config });
    driver.run("XADD", "stream", "1-1", ...WORDS);
    expect(query(driver, ["XRANGE", "stream", "-", "+"])).toBeLessThan(WORDS.length / 2);
  });

  it("a timer", () => {
    const driver = new Driver({ config });
    driver.run("TIMER.SET", "timer", "1000", "DEL", ...WORDS);
    expect(query(driver, ["TIMER.GET", "timer"])).toBeLessThan(WORDS.length / 2);
  });

  it("a record of the change log", () => {
    const driver = new Driver({ config });
    driver.commit(WORDS.map((word) => ["SET", word, ""]));
    expect(query(driver, ["CHANGES.READ", "1", "COUNT", "1"])).toBeLessThan(WORDS.length / 2);
  });

  it("the queue of a lock", () => {
    const driver = new Driver({ config: { stepsPerQuery: 40 } });
    for (let owner = 0; owner < 200; owner++) driver.cli(`LOCK.WAIT lock ${owner} 1000 1000`);
    expect(query(driver, ["LOCK.HOLDER", "lock"])).toBeLessThan(100);
  });

  it("the outcome of a numbered command", () => {
    const driver = new Driver({ config });
    const opened = driver.run("SESSION.OPEN");
    const id = opened.kind === "bulk" ? opened.value : "";
    driver.run("SET", "w", "value");
    driver.apply([encoded(["MGET", ...WORDS], { session: { id, sequence: 1, acknowledgedUpTo: 0 } })]);
    expect(query(driver, ["SESSION.OUTCOME", id, "1"])).toBeLessThan(WORDS.length / 2);
  });
});

it.each(["TIMER.LIST", "TIMER.CANCEL timer"])("%s does not unpack the command of a timer", (line) => {
  const driver = new Driver();
  driver.run("TIMER.SET", "timer", "1000", "DEL", ...WORDS);
  expect(unpackedBy(() => driver.cli(line))).toBeLessThan(10);
});
