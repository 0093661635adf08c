import { InvariantError } from "@quorate/core";
import { Driver } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { NO_KEYS } from "../src/base/command.ts";
import { syntaxError } from "../src/base/errors.ts";
import { printReply } from "../src/base/print-reply.ts";
import { array, bulk, OK } from "../src/base/reply.ts";
import { type CommandContext, guardModules, MemoryStore, type Module, SCRIPT_BYTES_MAX } from "../src/index.ts";
import type { CommandDefinition } from "../src/run/module.ts";

type Hooks = Pick<Module, "deadlines" | "endCommit">;

/**
 * Creates a test module that exposes the kernel's interface for records as commands, such as `NAME.put`: one command for each
 * method of that interface.
 */
function notes(name: string, hooks: Hooks = {}): Module {
  const command = (word: string, flag: "write" | "readonly", run: CommandDefinition["run"]): CommandDefinition => {
    return {
      name: `${name}.${word}`,
      arity: -1,
      flags: [flag],
      keys: NO_KEYS,
      summary: "",
      syntax: "",
      examples: [],
      run,
    };
  };
  const write = (word: string, run: (context: CommandContext, key: string, value: string) => void) =>
    command(word, "write", (context, [key = "", value = "", end]) => {
      run(context, key, value);
      if (end === "fail") throw syntaxError();
      return OK;
    });
  const commands = [
    write("put", (context, key, value) => context.records({ name }).put(key, value)),
    write("at", (context, id, at) => context.records({ name }).setDeadline(`${name}.due`, id, Number(at))),
    write("clear", (context, id, at) => context.records({ name }).clearDeadline(`${name}.due`, id, Number(at))),
    command("all", "readonly", (context) => {
      const entries = context.records({ name }).range({ from: "", limit: 100 });
      return array(entries.map((entry) => bulk(entry.join("="))));
    }),
  ];
  return { name, families: [{ name, title: name, commands }], ...hooks };
}

/**
 * Creates a state machine at log time 1000, with a test module `a` whose commands can set deadlines. The returned `advance` moves
 * log time forward, and returns the ids of the deadlines that ran.
 */
function withDeadlines(onDeadline?: (context: CommandContext, id: string) => void, store = new MemoryStore()) {
  const due: string[] = [];
  const run = (context: CommandContext, { id }: { readonly id: string }): void => {
    due.push(id);
    onDeadline?.(context, id);
  };
  const module = notes("a", { deadlines: [{ name: "a.due", runsCommands: true, run }] });
  const driver = new Driver({ modules: [module], store, time: 1000 });
  const advance = (time: number): readonly string[] => {
    driver.time = time;
    driver.commit([]);
    return due.splice(0);
  };
  return { advance, driver };
}

describe("the records of a module", () => {
  it("charge for the bytes of a large record that is deleted", () => {
    const steps: number[] = [];
    const endCommit = (context: CommandContext): void => {
      const { stepsLeft } = context.meter;
      context.records({ name: "a" }).delete("k");
      steps.push(stepsLeft - context.meter.stepsLeft);
    };
    const driver = new Driver({ modules: [notes("a", { endCommit })] });
    for (const bytes of [1, 128_000]) driver.run("a.put", "k", "v".repeat(bytes));
    expect(steps[1]! - steps[0]!).toBe(1000);
  });

  it("are invisible to a module whose name is a prefix of its name", () => {
    const driver = new Driver({ modules: [notes("a"), notes("ab")] });
    driver.commit([
      ["a.put", "b", "1"],
      ["a.put", "\xff\xff", "2"],
      ["ab.put", "", "3"],
    ]);
    expect(driver.query(["a.all"])).toEqual(array([bulk("b=1"), bulk("\xff\xff=2")]));
    expect(driver.query(["ab.all"])).toEqual(array([bulk("=3")]));
  });

  it("are undone with a command that fails, and so are its deadlines", () => {
    const { advance, driver } = withDeadlines();
    for (const line of ["a.at kept 1100", "a.put k v fail", "a.at undone 1050 fail", "a.clear kept 1100 fail"])
      driver.cli(line);
    expect(driver.query(["a.all"])).toEqual(array([]));
    expect(advance(2000)).toEqual(["kept"]);
  });

  it.each(["kernel", "a"])("cannot be shared by two modules named %s", (name) => {
    expect(() => new Driver({ modules: [notes("a"), { name, families: [] }] })).toThrow(
      `two modules are named ${name}`,
    );
  });
});

describe("a deadline of a module", () => {
  it("asks for a commit, and runs the hook once when log time has reached it", () => {
    const { advance, driver } = withDeadlines();
    for (const line of ["a.at late 1200", "a.at early 1100", "a.at cleared 1050", "a.clear cleared 1050"])
      driver.cli(line);
    expect(driver.nextDeadline).toBe(1100);
    expect([advance(1099), advance(1200), advance(1300)]).toEqual([[], ["early", "late"], []]);
    expect(driver.nextDeadline).toBeUndefined();
  });

  it("does not run the hook if an earlier hook of the same commit has cleared it", () => {
    const { advance, driver } = withDeadlines((context) =>
      context.records({ name: "a" }).clearDeadline("a.due", "second", 1100),
    );
    for (const line of ["a.at first 1050", "a.at second 1100"]) driver.cli(line);
    expect(advance(2000)).toEqual(["first"]);
  });

  it("waits for the next commit if the hook sets it to a time that has passed", () => {
    const { advance, driver } = withDeadlines((context, id) =>
      context.records({ name: "a" }).setDeadline("a.due", id, 0),
    );
    driver.cli("a.at again 1050");
    expect([advance(2000), driver.nextDeadline, advance(2001)]).toEqual([["again"], 2001, ["again"]]);
  });

  it("survives a restart, and stops a machine that lacks the module", () => {
    const store = new MemoryStore();
    const { driver } = withDeadlines(undefined, store);
    driver.cli("a.at kept 1100");
    driver.machine.flush();
    expect(() => new Driver({ store, time: 2000 }).commit([])).toThrow("a deadline of the kind a.due");
    expect(withDeadlines(undefined, store).advance(2000)).toEqual(["kept"]);
  });

  it.each(["-1", "0.5", "NaN", String(2 ** 48)])("is refused at the time %s", (at) => {
    expect(withDeadlines().driver.cli(`a.at x ${at}`)).toMatch(/^\(error\) ERR a deadline is a whole number/);
  });

  it("runs the hook with all permissions, also after the command of a user", () => {
    const { advance, driver } = withDeadlines((context) => void context.call(["SET", "k", `by ${context.user}`]));
    driver.user = "ann";
    driver.cli("a.at x 1100");
    advance(2000);
    expect(driver.cli("GET k")).toBe('"by (system)"');
  });
});

describe("the hook endCommit", () => {
  it("runs once after the commands of a commit that used the records, and not because of a query", () => {
    const seen: (string | undefined)[] = [];
    const module = notes("a", { endCommit: (context) => void seen.push(context.records(module).get("k")) });
    const driver = new Driver({ modules: [module] });
    driver.commit([
      ["a.put", "k", "1"],
      ["a.put", "k", "2"],
    ]);
    driver.paused = () => driver.query(["a.all"]);
    driver.cli("SET k v");
    expect(seen).toEqual(["2"]);
  });

  it("may not read a clock under the guard", () => {
    const driver = new Driver({ modules: guardModules([notes("a", { endCommit: () => void Date.now() })]) });
    expect(() => driver.cli("a.put k v")).toThrow(InvariantError);
  });
});

describe("a command that a hook calls", () => {
  /**
   * Applies a commit with a client's `commands`. At the end of that commit, a module's hook `endCommit` runs the commands in
   * `calls`. Returns the replies that the hook gets.
   */
  function repliesOf(calls: readonly string[][], commands: readonly string[][] = [], config = {}): readonly string[] {
    let replies: string[] = [];
    const endCommit = (context: CommandContext): void => {
      replies = calls.map((words) => printReply(context.call(words)));
    };
    new Driver({ modules: [notes("a", { endCommit })], config }).commit([["a.put", "k", "v"], ...commands]);
    return replies;
  }

  it("can run a script, although clients have used the commit's limit for scripts", () => {
    const long = ["EVAL", `--${"x".repeat(SCRIPT_BYTES_MAX - 2)}`, "0"];
    expect(repliesOf([["EVAL", "return 1", "0"]], [long])).toEqual(["(integer) 1"]);
  });

  it("fails and is undone if it does not end", () => {
    const endless = ["EVAL", "redis.call('SET', 'k', 'v') while true do end", "0"];
    expect(repliesOf([endless, ["GET", "k"]], [], { stepsPerCommand: 1000 })).toEqual([
      expect.stringMatching(/^\(error\) .* steps/),
      "(nil)",
    ]);
  });

  it("fails if its own reply is too large, with any replies of earlier commands", () => {
    const get = ["GET", "k"];
    const replies = repliesOf([get, ["MGET", "k", "k"], get], [["SET", "k", "x".repeat(600)]], { replyBytesMax: 1000 });
    expect(replies.map((reply) => reply.slice(0, 4))).toEqual(['"xxx', "(err", '"xxx']);
  });

  it("counts as a command of the commit if it changes a key", () => {
    const { driver } = withDeadlines((context, id) => void context.call([id, "k"]));
    const counts = ["GET", "INCR"].map((name) => {
      driver.cli(`a.at ${name} 0`);
      driver.cli("SET own 1");
      return driver.machine.commandCount;
    });
    expect(counts).toEqual([1, 2]);
  });
});

describe("records with owners and without deadlines", () => {
  const kind = { name: "diary.page", hasOwners: true };
  const put: CommandDefinition = {
    ...notes("diary").families[0]!.commands[0]!,
    run(context, [key = ""]) {
      context.records(kind).put(key, "", context.access.owner.id);
      return OK;
    },
  };
  const diary: Module = { name: "diary", records: [kind], families: [{ name: "diary", title: "", commands: [put] }] };

  function withUsers(module: Module): Driver {
    const driver = new Driver({ modules: [module] });
    for (const [at, name] of ["ann", "bob"].entries())
      driver.cli(`USER.SET ${name} TOKENHASH ${String(at).repeat(64)} +@all`);
    return driver;
  }

  it("end with their user, also on several pages and with the longest keys", () => {
    const driver = withUsers(diary);
    for (const user of ["ann", "bob"]) {
      driver.user = user;
      driver.commit(Array.from({ length: 1200 }, (_, at) => ["diary.put", `${at} ${user}`.padEnd(1400)]));
    }
    expect(driver.run("diary.put", "x".repeat(1401)).kind).toBe("error");
    driver.cli("USER.DROP ann");
    driver.passDeadlines(100);
    expect(driver.recordsOf(kind.name).map((key) => key.includes("bob"))).toEqual(Array(1200).fill(true));
    expect([driver.machine.stats.suspended, driver.miscounted()]).toEqual([0, []]);
  });

  it("of a suspended module do not hold up the release of a user that has none", () => {
    const driver = withUsers({
      ...diary,
      endCommit() {
        throw new TypeError("a defect");
      },
    });
    driver.cli("diary.put a");
    driver.cli("USER.DROP ann");
    driver.passDeadlines(100);
    expect(driver.cli("WORK.LIST")).not.toContain("users.release");
    expect(driver.machine.stats.suspended).toBe(1);
  });
});
