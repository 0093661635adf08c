import { Driver, encoded as logged } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { byteString, MemoryStore } from "../src/index.ts";

const encoded = (...words: readonly string[]): string => byteString(logged(words));
const partsOf = (driver: Driver): unknown => driver.entries().filter(([key]) => key.includes("parts."));

const halves = (text: string): readonly [string, string] => [text.slice(0, 7), text.slice(7)];

describe("a command that arrives in parts", () => {
  it("runs with the last part, once", () => {
    const driver = new Driver();
    const [head, tail] = halves(encoded("INCR", "a"));
    driver.run("PART", "x", "0", "2", head);
    expect(driver.cli("GET a")).toBe("(nil)");
    expect(driver.run("PART", "x", "1", "2", tail)).toEqual({ kind: "integer", value: 1 });
    expect(driver.run("PART", "x", "1", "2", tail).kind).toBe("error");
    expect(driver.cli("GET a")).toBe('"1"');
    expect(partsOf(driver)).toEqual([]);
  });

  it("is forgotten if the last part does not arrive within a minute", () => {
    const driver = new Driver({ time: 1000 });
    const [head, tail] = halves(encoded("INCR", "a"));
    driver.run("PART", "x", "0", "2", head);
    driver.time = 61_000;
    driver.commit([]);
    expect(partsOf(driver)).toEqual([]);
    expect(driver.run("PART", "x", "1", "2", tail).kind).toBe("error");
    expect(driver.cli("GET a")).toBe("(nil)");
  });

  it("is refused while too many others are incomplete", () => {
    const driver = new Driver({ config: { partBytesMax: 150 } });
    expect(driver.run("PART", "x", "0", "2", "12345678").kind).toBe("simple");
    expect(driver.run("PART", "y", "0", "2", "12345678")).toMatchObject({ text: expect.stringMatching(/^OVERLOADED/) });
  });

  it.each([
    ["a long id", "x".repeat(2000), "0", "2"],
    ["a number that is not below the count", "x", "2", "2"],
    ["a negative number", "x", "-1", "2"],
    ["a count that is too high", "x", "5000", "6000"],
  ])("is refused if a part has %s", (_, id, number, count) => {
    const driver = new Driver();
    expect(driver.run("PART", id, number, count, "x")).toMatchObject({ text: expect.stringMatching(/^ERR a part/) });
    expect(partsOf(driver)).toEqual([]);
  });

  it("frees its space after a minute if part 0 is missing, or if a part came twice", () => {
    const driver = new Driver({ time: 1000, config: { partBytesMax: 1000 } });
    for (const _ of [1, 2]) driver.run("PART", "x", "1", "3", "x".repeat(400));
    driver.time = 61_000;
    driver.commit([]);
    expect(partsOf(driver)).toEqual([]);
    expect(driver.run("PART", "y", "0", "2", "x".repeat(700)).kind).toBe("simple");
  });

  it("is not mixed with a command whose id is longer", () => {
    const driver = new Driver();
    const [head, tail] = halves(encoded("INCR", "a"));
    driver.run("PART", "x", "0", "2", head);
    driver.run("PART", "xy", "0", "2", head);
    const replies = ["x", "xy"].map((id) => driver.run("PART", id, "1", "2", tail));
    expect(replies).toMatchObject([{ value: 1 }, { value: 2 }]);
  });

  it("is refused if its parts exceed the size of a command", () => {
    const driver = new Driver({ config: { commandBytesMax: 100 } });
    const reply = driver.run("PART", "x", "0", "1", encoded("SET", "a", "x".repeat(100)));
    expect(reply).toMatchObject({ text: expect.stringContaining("larger than 100 bytes") });
  });
});

it("an administrator cannot send a part, whose command could name another user", () => {
  const driver = new Driver();
  driver.cli("USER.RULES root on nopass ~* &* +@all");
  driver.user = "root";
  expect(driver.run("PART", "x", "0", "1", encoded("SET", "a", "1"))).toMatchObject({
    text: expect.stringMatching(/^NOPERM only replicas write parts/),
  });
  expect(driver.cli("GET a")).toBe("(nil)");
});

it("a script that deletes many keys and then scans from many cursors reads each deleted key only once", () => {
  const count = 2000;
  const store = new MemoryStore();
  const driver = new Driver({ store });
  driver.run("EVAL", `for i = 1, ${count} do redis.call('SET', i, '') end`, "0");
  driver.machine.flush();
  const range = store.range.bind(store);
  let entries = 0;
  store.range = (wanted) => {
    const page = range(wanted);
    entries += page.length;
    return page;
  };
  const script = `for i = 1, ${count} do redis.call('DEL', i) end for i = 1, ${count} do redis.call('SCAN', i, 'COUNT', 1) end`;
  expect(driver.run("EVAL", script, "0").kind).toBe("null");
  expect(entries).toBe(count);
});
