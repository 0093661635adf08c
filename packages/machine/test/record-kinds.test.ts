// The runner caches the kinds of records that it has opened. That cache must not change the result of a command.
import { Driver, encoded, moduleOf } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { type CommandDefinition, MemoryStore, NO_KEYS, OK } from "../src/index.ts";

it.each(["hasOwners", "isForTenants"])("a restart changes nothing when two uses of a kind differ in %s", (option) => {
  const kind = { name: "notes.note", [option]: true };
  const note: CommandDefinition = {
    name: "NOTE",
    arity: 2,
    flags: ["write"],
    keys: NO_KEYS,
    summary: "Writes a record.",
    syntax: "NOTE with|without",
    examples: [],
    run(context, [key]) {
      context.records(key === "with" ? kind : { name: kind.name }).put(key!, "text");
      return OK;
    },
  };
  const family = { name: "notes", title: "Notes", isForTenants: true, commands: [note] };
  const digests = [false, true].map((restarts) => {
    const options = { store: new MemoryStore(), modules: [{ ...moduleOf(family), records: [kind] }] };
    let driver = new Driver(options);
    const run = (user: string, line: string) => driver.apply([encoded(line.split(" "), { user })]);
    run("", "USER.SET root HASH scrypt$1 +@all");
    for (const line of ["TENANT.SET shop", "USER.SET ann +@all TENANT shop"]) run("root", line);
    expect(run("ann", "NOTE with")).toEqual([OK]);
    driver.machine.flush();
    if (restarts) driver = new Driver({ ...options, time: driver.time });
    expect(run("ann", "NOTE without")).toEqual([OK]);
    return driver.machine.digest;
  });
  expect(digests[1]).toBe(digests[0]);
});
