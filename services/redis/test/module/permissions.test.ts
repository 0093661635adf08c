// Every command on every path to it. The paths follow from the command table: a new command that runs others fails the first
// test until it has an entry in `WRAPPERS` of paths.ts.

import { byteString, type CommandDefinition, type Reply } from "@quorate/machine";
import { atScale, scaled } from "@quorate/test-kit";
import { Driver, encoded, moduleOf } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { examplesOf } from "./hostile-commands.ts";
import { COMMANDS, ENTRANCES, forward, HASH, LIBRARY, NAMES, SCRIPT, send, wrapped } from "./paths.ts";

/**
 * Returns a test driver for a state machine that sends its commands as the user `ann`, who has these ACL rules. `probes` are
 * additional commands for the test.
 */
function withUser(rules: string, ...probes: readonly CommandDefinition[]): Driver {
  const driver = new Driver({ modules: [forward, moduleOf({ name: "probe", title: "", commands: probes })] });
  for (const words of [
    ["LOCK.TRY", "lock", "ann", "1000000000"],
    ["PANEL.SET", "panel", "VOTERS", "ann"],
    ["SCRIPT", "LOAD", SCRIPT],
    ["FUNCTION", "LOAD", LIBRARY],
    ["USER.SET", "root", "HASH", HASH, "+@all"],
    ["USER.SET", "ann", ...rules.split(" ")],
  ])
    expect(driver.run(...words).kind).not.toBe("error");
  driver.user = "ann";
  return driver;
}

const textOf = (reply: Reply | { readonly deadline: number }): string => JSON.stringify(reply);

describe("permissions", () => {
  const single = [[], ...NAMES.map((name) => [name])];
  const double = NAMES.flatMap((outer) => NAMES.map((inner) => [outer, inner]));

  it("are tested for each command that runs others", () => {
    const wrappers = COMMANDS.filter(({ within, runsScript }) => within !== undefined || runsScript === true);
    expect([...wrappers.map(({ name }) => name), "module.call"].sort()).toEqual(NAMES.toSorted());
  });

  it("hold on every path of up to two wrappers, through every entrance", () => {
    let runs = 0;
    const probe: CommandDefinition = {
      ...COMMANDS.find(({ name }) => name === "DBSIZE")!,
      name: "PROBE",
      categories: ["secret"],
      run: () => ({ kind: "integer", value: ++runs }),
    };
    const reached = (rules: string): readonly string[] => {
      const driver = withUser(rules, probe);
      return Object.keys(ENTRANCES).flatMap((entrance) =>
        (entrance === "log" || atScale("all") ? [...single, ...double] : single).flatMap((path) => {
          runs = 0;
          send(driver, entrance, wrapped(path, ["PROBE"]));
          return runs === 0 ? [] : [[entrance, ...path].join(" ")];
        }),
      );
    };
    const open = [...Object.keys(ENTRANCES), ...NAMES.map((name) => `log ${name}`), "query EVAL_RO", "log EVAL FENCE"];
    expect(reached("+@all")).toEqual(expect.arrayContaining(open));
    expect(reached("+@all -@secret")).toEqual([]);
    expect(reached("+@all OFF")).toEqual([]);
  });

  it("hold for every command on every path", () => {
    const ran: string[] = [];
    // The wrappers must stay allowed. So each command has a twin with its flags, its categories and one that is denied.
    const twins = COMMANDS.map(
      (command): CommandDefinition => ({
        ...command,
        name: `TWIN-${command.name}`,
        categories: [...command.categories, "secret"],
        rules: {},
        run: () => ({ kind: "integer", value: ran.push(command.name) }),
      }),
    );
    const driver = withUser("+@all -@secret", ...twins);
    const paths = scaled({
      small: [[], ["EVAL_RO"], ["EVAL", "FENCE"]],
      all: [...single, ...NAMES.map((inner) => ["EVAL", inner])],
      long: [...single, ...double],
    });
    for (const command of COMMANDS) {
      const [, ...args] = examplesOf(command).find(([name]) => name === command.name)!;
      for (const path of paths)
        for (const entrance of ["log", "query"])
          send(driver, entrance, wrapped(path, [`TWIN-${command.name}`, ...args]));
    }
    expect(ran).toEqual([]);
  });

  it("keep a script from running FLUSHALL through FENCE, and KEYS in a query", () => {
    const driver = withUser("+@read +@write +@scripting -@dangerous");
    const refusal = "The user executing the script can't run this command";
    expect(textOf(driver.run(...wrapped(["EVAL", "FENCE"], ["FLUSHALL"])))).toContain(refusal);
    expect(textOf(driver.query(wrapped(["EVAL_RO"], ["KEYS", "*"])))).toContain(refusal);
    expect(driver.cli("DBSIZE")).toBe("(integer) 1");
  });

  it("allow only administrators to send parts, because parts name their own user", () => {
    const driver = withUser("+@read +@write");
    expect(textOf(driver.run("PART", "id", "0", "1", byteString(encoded(["FLUSHALL"]))))).toContain("NOPERM");
  });

  it("hide the values in CHANGES.VALUES that the user may not read", () => {
    const driver = withUser("+@all -@hash");
    driver.apply([encoded(["HSET", "h", "field", "classified"])]);
    expect(driver.cli("CHANGES.VALUES h")).toContain('2) "hash"\n   3) (nil)');
  });

  it("hide the sizes in CHANGES.SIZES that the user may not read", () => {
    const driver = withUser("+@all -@list");
    driver.apply([encoded(["RPUSH", "l", "a", "b"]), encoded(["ZADD", "z", "1", "a"])]);
    expect(driver.cli("CHANGES.SIZES l z")).toBe('1) 1) "list"\n   2) (nil)\n2) 1) "zset"\n   2) (integer) 1');
  });
});

describe("a script", () => {
  it("starts no other script through any wrapper, but may set a timer for one", () => {
    const scripts = COMMANDS.filter(({ runsScript }) => runsScript === true).map(({ name }) => name);
    const driver = withUser("+@all");
    for (const outer of ["EVAL", "FCALL"])
      for (const between of [[], ["FENCE"], ["module.call"], ["FENCE", "FENCE"]])
        for (const inner of scripts) {
          const reply = driver.run(...wrapped([outer, ...between, inner], ["DBSIZE"]));
          expect(textOf(reply)).toContain("not allowed from script");
        }
    send(driver, "log", wrapped(["EVAL", "TIMER.SET", "EVAL"], ["INCR", "n"]));
    expect(driver.cli("GET n")).toBe('"1"');
  });
});

describe("a timer", () => {
  it("is cancelled or replaced only by its user or an administrator", () => {
    const driver = withUser("+@read +@write");
    driver.cli("TIMER.SET own 1000 DEL a");
    driver.user = "root";
    driver.cli("TIMER.SET rotate 1000 DEL a");
    driver.user = "ann";
    for (const line of ["TIMER.CANCEL rotate", "TIMER.SET rotate 1 DBSIZE", "TIMER.AT rotate 1 DBSIZE"])
      expect(driver.cli(line)).toMatch(/^\(error\) NOPERM the timer belongs to another user/);
    expect(driver.cli("TIMER.SET own 2000 DEL a")).toBe("OK");
    driver.user = "root";
    expect(["own", "rotate"].map((name) => driver.cli(`TIMER.CANCEL ${name}`))).toEqual(["(integer) 1", "(integer) 1"]);
  });
});
