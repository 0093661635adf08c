// A build runs its highest feature level and the one before.
import { LevelError } from "@quorate/core";
import { clusterOf, Driver } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { fastDigester, MemoryStore, restoreAsNew, type Store } from "../src/index.ts";

const open = (levelMax: number, level: number, store: Store = new MemoryStore()): Driver =>
  new Driver({ cluster: { ...clusterOf(1), level }, levelMax, store });

function atFirstLevel(): Driver {
  const driver = open(1, 1);
  driver.cli("SET k v");
  return driver;
}

it("a build opens a state of the level before its own, and refuses an older one", () => {
  const { store } = atFirstLevel();
  expect(() => open(3, 1, store)).toThrow("first raise the level with a version whose highest level is 2");
  expect(open(2, 1, store).cli("GET k")).toBe('"v"');
});

it("a build opens the empty state of an old genesis, but applies no commit to it", () => {
  const driver = open(3, 1);
  expect(() => driver.cli("SET k v")).toThrow(LevelError);
  expect(driver.entries()).toEqual([]);
});

it("a build restores a backup of a level that it no longer runs", () => {
  const store = new MemoryStore();
  restoreAsNew(store, fastDigester, atFirstLevel().machine.snapshot().pieces);
  const driver = open(3, 2, store);
  expect([driver.cli("GET k"), driver.machine.level]).toEqual(['"v"', 2]);
});
