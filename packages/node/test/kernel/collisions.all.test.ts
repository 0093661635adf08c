// A client can give any number of keys one hash. The work that walks over the keys of a database must still advance in small steps.
import { readFileSync } from "node:fs";
import { cursorOf, MemoryStore } from "@quorate/machine";
import { searchModule } from "@quorate/search/module";
import { Driver } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";

const COUNT = 2 ** 15;

/**
 * Pairs of byte strings from which the test builds many keys with the same hash. A key consists of one string of each pair, in
 * order. Both strings of a pair take the hash function from the same inner state to the same next state, so every such key has
 * the same hash.
 */
const PAIRS = readFileSync(new URL("colliding-blocks.txt", import.meta.url), "utf8")
  .trim()
  .split("\n")
  .map((line) => line.split(" ").map((hex) => Buffer.from(hex, "hex").toString("latin1")));
const keyOf = (nth: number): string => PAIRS.map((pair, at) => pair[(nth >> at) & 1]).join("");

class CountingStore extends MemoryStore {
  headersRead = 0;

  override range(...args: Parameters<MemoryStore["range"]>): ReturnType<MemoryStore["range"]> {
    const page = super.range(...args);
    if (args[0].from.startsWith("k")) this.headersRead += page.length;
    return page;
  }
}

it("eviction, a feed and an index read only a part of the keys of one hash in a commit", () => {
  expect(cursorOf(keyOf(COUNT - 1))).toBe(cursorOf(keyOf(0)));
  const store = new CountingStore();
  const driver = new Driver({ store, modules: [searchModule] });
  for (let first = 0; first < COUNT; first += 1024)
    driver.run("MSET", ...Array.from({ length: 1024 }, (_, at) => [keyOf(first + at), "v"]).flat());
  driver.machine.flush();
  /**
   * Runs a command line, and then the commits of the background work that it starts. Returns the largest number of keys that any
   * one of these commits reads from the store in range scans.
   */
  const mostRead = (line: string): number => {
    store.headersRead = 0;
    expect(driver.cli(line)).toBe("OK");
    let most = store.headersRead;
    while ((driver.nextDeadline ?? Infinity) < driver.time + 2000) {
      store.headersRead = 0;
      driver.time = driver.nextDeadline!;
      driver.commit([]);
      most = Math.max(most, store.headersRead);
    }
    return most;
  };
  const bytes = Number(/\d{6,}/.exec(driver.cli("SETTING.GET memory-limit"))![0]);
  for (const line of [
    `SETTING.SET memory-limit ${bytes - 10_000} allkeys-lru`,
    "SETTING.SET memory-limit 0 noeviction",
    "FEED.CREATE changes PREFIX other",
    "FT.CREATE words ON HASH SCHEMA text TEXT",
  ])
    expect(mostRead(line), line).toBeLessThan(COUNT / 2);
  expect(driver.cli("WORK.LIST")).toBe("(empty array)");
  expect(Number(/\d+/.exec(driver.cli("DBSIZE"))![0])).toBeLessThan(COUNT);
  expect(driver.cli("FT.INFO words")).toMatch(/"indexing"\s+\d+\) \(integer\) 0/);
});
