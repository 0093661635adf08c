// Lua scripts as replicated state. The comparison with Redis (test/redis) covers replies and error texts.

import { sha1 } from "@quorate/machine";
import { Driver, FEW_STEPS } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";

const errorOf = (driver: Driver, ...words: string[]): string => {
  const reply = driver.run(...words);
  return reply.kind === "error" ? reply.text : `no error but ${reply.kind}`;
};

describe("a script", () => {
  it("shows its commands to the observer, even if it only reads", () => {
    const driver = new Driver();
    const seen: string[] = [];
    driver.machine.observeScripts((words, { author }) => seen.push(`${author}: ${words.join(" ")}`));
    driver.run("EVAL", "return redis.call('SET', 'a', '1')", "0");
    driver.query(["EVAL_RO", "return redis.call('GET', 'a')", "0"]);
    expect(seen).toEqual(["0: SET a 1", "-1: GET a"]);
  });

  it("is known on a replica that restored a snapshot or restarted", () => {
    const source = new Driver();
    source.run("SCRIPT", "LOAD", "return 'loaded'");
    source.run("EVAL", "return 'evaluated'", "0");
    source.run("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() return 'called' end)");
    const { pieces, ...head } = source.snapshot();
    const restored = new Driver();
    restored.machine.restore(pieces, head);
    for (const replica of [restored, new Driver({ store: source.store })]) {
      expect(replica.cli(`EVALSHA ${sha1("return 'loaded'")} 0`)).toBe('"loaded"');
      expect(replica.cli(`EVALSHA ${sha1("return 'evaluated'")} 0`)).toBe('"evaluated"');
      expect(replica.cli("FCALL f 0")).toBe('"called"');
    }
  });

  it("has the same SHA-1 on a replica that has compiled it before", () => {
    const source = "return 'compiled before'";
    for (const replica of [new Driver(), new Driver(), new Driver()]) {
      replica.run("EVAL", source, "0");
      expect(replica.cli(`EVALSHA ${sha1(source)} 0`)).toBe('"compiled before"');
    }
  });

  it("that only EVAL has run is forgotten after 500 others, and a loaded one is not", () => {
    const driver = new Driver();
    const loaded = driver.cli('SCRIPT LOAD "return 0"').replaceAll('"', "");
    driver.run("EVAL", "return 1", "0");
    driver.commit(Array.from({ length: 500 }, (_, n) => ["EVAL", `return ${n + 2}`, "0"]));
    expect(driver.cli(`SCRIPT EXISTS ${loaded} ${sha1("return 1")} ${sha1("return 2")}`)).toBe(
      "1) (integer) 1\n2) (integer) 0\n3) (integer) 1",
    );
    driver.run("SCRIPT", "FLUSH");
    driver.passDeadlines(1000);
    expect(driver.recordsOf("scripts")).toEqual([]);
  });

  it.each([
    ["steps", "redis.call('SET', 'a', 'lost') while true do end"],
    ["steps", "redis.call('SET', 'a', 'lost') while true do redis.pcall('GET', 'a') end"],
    ["steps", "redis.call('SET', 'a', 'lost') for i = 1, 100 do redis.sha1hex(string.rep('x', 1e5)) end"],
    ["steps", "redis.call('SET', 'a', 'lost') for i = 1, 1e5 do redis.pcall('NONSENSE') end"],
    ["memory", "redis.call('SET', 'a', 'lost') return string.rep('x', 1e9)"],
    ["steps", "redis.call('SET', 'a', 'lost') local t = {} for i = 1, 60 do t = {t, t} end return t"],
  ])("is undone if it exceeds the limit of %s: %s", (limit, source) => {
    const driver = new Driver({ config: FEW_STEPS });
    driver.run("SET", "a", "before");
    const error = errorOf(driver, "EVAL", source, "0");
    expect(error).toMatch(/^ERR .* exceeds? the limit of /);
    expect(error).toContain(limit);
    expect(driver.cli("GET a")).toBe('"before"');
  });

  it("keeps no variables, so that all replicas return the same", () => {
    const counter = `#!lua name=lib
local calls = 0
redis.register_function('count', function() calls = calls + 1 return calls end)`;
    const driver = new Driver();
    driver.run("FUNCTION", "LOAD", counter);
    expect([driver.cli("FCALL count 0"), driver.cli("FCALL count 0")]).toEqual(["(integer) 1", "(integer) 1"]);
    expect(errorOf(driver, "EVAL", "redis.call = nil", "0")).toContain("readonly table");
  });

  it("runs only commands that its user may run", () => {
    const driver = new Driver();
    const hash = "scrypt$15$8$1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNo";
    driver.run("USER.SET", "root", "HASH", hash, "+@all");
    driver.run("USER.SET", "ann", "HASH", hash, "+@read", "+@scripting");
    driver.user = "ann";
    expect(errorOf(driver, "EVAL", "return redis.call('SET', 'a', 'b')", "0")).toMatch(
      /^ERR The user executing the script/,
    );
    expect(driver.cli("EVAL \"return redis.call('EXISTS', 'a')\" 0")).toBe("(integer) 0");
  });

  it("does not write in a query", () => {
    const driver = new Driver();
    const read = "return redis.call('GET', 'a')";
    expect(driver.query(["EVAL_RO", read, "0"])).toEqual({ kind: "null" });
    expect(driver.query(["EVAL_RO", "return redis.call('SET', 'a', 'b')", "0"])).toMatchObject({ kind: "error" });
    expect(driver.cli(`SCRIPT EXISTS ${sha1(read)}`)).toBe("1) (integer) 0");
  });
});

it.each(["1", "1e+"])("SCRIPT LOAD refuses a numeral of 8 MiB that repeats %s and ends with a letter", (part) => {
  const source = `${"return ".padEnd(8 * 1024 * 1024 - 1, part)}x`;
  expect(new Driver().run("SCRIPT", "LOAD", source)).toMatchObject({
    text: expect.stringContaining("malformed number"),
  });
});

it("FUNCTION LIST and FUNCTION FLUSH reach every library, even if there are more than a thousand", () => {
  const driver = new Driver();
  const listed = (): unknown => (driver.run("FUNCTION", "LIST") as { readonly items?: unknown }).items;
  for (let nth = 0; nth < 1001; nth++)
    driver.run("FUNCTION", "LOAD", `#!lua name=l${nth}\nredis.register_function('f${nth}', function() end)`);
  expect(listed()).toHaveLength(1001);
  driver.run("FUNCTION", "FLUSH");
  expect(listed()).toHaveLength(0);
});
