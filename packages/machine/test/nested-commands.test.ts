import { Driver } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { type CommandDefinition, type Module, NO_KEYS, OK, printReply, syntaxError } from "../src/index.ts";

const command = (name: string, run: CommandDefinition["run"]): CommandDefinition => {
  return { name, arity: -1, flags: ["write"], keys: NO_KEYS, summary: "", syntax: "", examples: [], run };
};

const commands = [
  command("test.fail", (context) => {
    context.keys.writeString("old", "changed", "set");
    context.keys.writeString("new", "created", "set");
    context.records(module).put("record", "created");
    context.publish({ channel: "news", message: "sent", isSharded: false });
    throw syntaxError();
  }),
  command("test.continue", (context) => {
    context.call(["SET", "before", "1"]);
    context.call(["test.fail"]);
    context.call(["SET", "after", String(context.records(module).get("record"))]);
    return OK;
  }),
];

const module: Module = { name: "test", families: [{ name: "test", title: "Test", commands }] };

describe("a nested command that fails after its writes", () => {
  function run(...words: string[]): Driver {
    const driver = new Driver({ modules: [module] });
    driver.run("SET", "old", "kept");
    expect(printReply(driver.run(...words))).toBe("OK");
    expect(driver.machine.publication?.messages).toEqual([]);
    expect(driver.cli("MGET old new before")).toBe('1) "kept"\n2) (nil)\n3) "1"');
    return driver;
  }

  it("is undone, and the command that called it keeps its own writes", () => {
    expect(run("test.continue").cli("GET after")).toBe('"undefined"');
  });

  it("is undone when a script catches its error", () => {
    run("EVAL", "redis.call('SET', 'before', 1) redis.pcall('test.fail') return {ok='OK'}", "0");
  });
});
