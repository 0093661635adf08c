import { encoded, splitLine } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { bytesOf } from "../src/base/byte-string.ts";
import { NO_KEYS } from "../src/base/command.ts";
import { printReply } from "../src/base/print-reply.ts";
import { OK } from "../src/base/reply.ts";
import { createMachine, type Machine } from "../src/machine.ts";
import type { CommandDefinition } from "../src/run/module.ts";
import { MemoryStore } from "../src/store/memory-store.ts";

function commit(machine: Machine, time: number, ...lines: readonly string[]): readonly string[] {
  const payload = lines.map((line) => encoded(splitLine(line)));
  const context = { index: machine.index + 1, time, chainDigest: "" };
  return machine.apply(context, [{ author: 0, timestamp: time, payload }]).replies[0]!.map(printReply);
}

it("a machine without modules runs limits, timers, transactions and the change log", () => {
  const machine = createMachine({ store: new MemoryStore() });
  const read = (line: string): string => {
    const answer = machine.query(splitLine(line).map(bytesOf), 0);
    return "reply" in answer ? printReply(answer.reply) : "";
  };
  expect(commit(machine, 1000, "TXN IF MISSING a THEN 3 COUNTER.ADD a 1", "TIMER.SET t 10 COUNTER.ADD a 1")).toEqual([
    "1) (integer) 1\n2) 1) (integer) 1",
    "OK",
  ]);
  expect(commit(machine, 2000, "COUNTER.ADD a 0")).toEqual(["(integer) 2"]);
  expect(read("CHANGES.SIZES a")).toBe('1) 1) "string"\n   2) (integer) 0');
  // No command of this machine reads a whole string.
  expect(read("CHANGES.VALUES a")).toMatch(/"string"\n {3}3\) \(nil\)$/);
  expect(read("GET a")).toMatch(/unknown command/);
});

it("the count of a commit's commands omits those that can never change a key", () => {
  const write = { arity: 1, keys: NO_KEYS, summary: "", syntax: "", examples: [], run: () => OK };
  const commands: CommandDefinition[] = [
    { ...write, name: "NOTE", flags: ["write", "changes-no-keys"] },
    { ...write, name: "TRY", flags: ["write"] },
  ];
  const modules = [{ name: "notes", families: [{ name: "notes", title: "", commands }] }];
  const machine = createMachine({ store: new MemoryStore(), modules });
  // TRY changes nothing here. It counts, because its client must not take the change of another command for its own.
  commit(machine, 1000, "NOTE", "note", "TRY", "COUNTER.ADD a 1");
  expect(machine.commandCount).toBe(2);
});
