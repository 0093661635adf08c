import { Driver, moduleOf } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { type CommandDefinition, MemoryStore, NO_KEYS, OK, POSTPONED } from "../src/index.ts";

const work: CommandDefinition = {
  name: "WORK",
  arity: 2,
  flags: ["write"],
  keys: NO_KEYS,
  summary: "",
  syntax: "",
  examples: [],
  run({ state }, [steps]) {
    state.budget.step(Number(steps));
    return OK;
  },
};
const modules = [moduleOf({ name: "work", title: "", commands: [work] })];
const BYZANTINE = { modules, isByzantine: true, stakes: [1, 1, 1, 2] };

/** Sends the command every 10 ms for ten seconds. Returns how often it ran. */
function flood(driver: Driver, author: number, steps: number): number {
  driver.author = author;
  let runs = 0;
  for (let at = 0; at < 1000; at++, driver.time += 10) if (driver.run("WORK", String(steps)) !== POSTPONED) runs++;
  return runs;
}

it("a member gets its stake's share of the steps, and those of one saved second", () => {
  const runs = [0, 3].map((author) => flood(new Driver(BYZANTINE), author, 100_000));
  expect(runs).toEqual([45, 89]);
});

it("commands that fail at their limit count too", () => {
  expect(flood(new Driver(BYZANTINE), 0, 1e9)).toBeLessThanOrEqual(23);
});

it("a member without steps does not delay the others, also after a restart", () => {
  const store = new MemoryStore();
  const before = new Driver({ ...BYZANTINE, store });
  for (let at = 0; at < 3; at++) expect(before.run("WORK", "199000")).toBe(OK);
  before.machine.flush();
  const after = new Driver({ ...BYZANTINE, store });
  after.author = 1;
  expect(after.run("WORK", "199000")).toBe(OK);
  after.author = 0;
  expect(after.run("SET", "a", "1")).toBe(POSTPONED);
  after.time += 500;
  expect(after.run("SET", "a", "1")).toEqual(OK);
});

it("plain commands use no allowance, and crash mode has none", () => {
  const driver = new Driver({ ...BYZANTINE, config: { stepsPerSecond: 1 } });
  expect(driver.commit(Array.from({ length: 100 }, (_, at) => ["SET", `key${at}`, "v".repeat(256)]))).not.toContain(
    POSTPONED,
  );
  expect(flood(new Driver({ modules, stakes: [1, 1, 1] }), 0, 100_000)).toBe(1000);
});
