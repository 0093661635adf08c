// A module can pass values that memory holds more exactly than a record does. They must not make a result depend on a restart.
import { Driver, encoded, moduleOf } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { bulk, type CommandDefinition, MemoryStore, NO_KEYS, OK } from "../src/index.ts";

function modulesWith(run: CommandDefinition["run"]) {
  const text = { summary: "Runs the code of a test.", syntax: "TRY", examples: [] };
  const command: CommandDefinition = { name: "TRY", arity: 1, flags: ["write"], keys: NO_KEYS, ...text, run };
  return [moduleOf({ name: "trial", title: "Trial", isForTenants: true, commands: [command] })];
}

/** Runs a command of a tenant in several commits, and compares a replica that restarts before each one with one that does not. */
function expectNoSplit(run: CommandDefinition["run"]): void {
  const modules = modulesWith(run);
  const [steady, restarted] = [false, true].map((restarts) => {
    const options = { store: new MemoryStore(), modules };
    let driver = new Driver(options);
    const apply = (user: string, line: string) => driver.apply([encoded(line.split(" "), { user })]);
    apply("", "USER.SET root HASH scrypt$1 +@all");
    for (const line of ["TENANT.SET shop STEPS 100000", "USER.SET ann +@all TENANT shop"])
      expect(apply("root", line)).not.toMatchObject([{ kind: "error" }]);
    return Array.from({ length: 8 }, () => {
      driver.time += 60_000;
      driver.machine.flush();
      if (restarts) driver = new Driver({ ...options, time: driver.time });
      return [apply("ann", "TRY"), driver.machine.digest];
    });
  });
  expect(restarted).toEqual(steady);
}

it("a restart changes nothing when a module charges a fraction of a step", () => {
  expectNoSplit(({ meter }) => {
    // The total of the process loses precision as it grows.
    meter.step(4_000_000.1);
    return OK;
  });
});

it("a restart changes nothing when a module gives a key an expiry between two milliseconds", () => {
  expectNoSplit(({ keys, time }) => {
    if (keys.read("k") === undefined) keys.writeString("k", "v", "set", time + 10_000_000 / 3);
    return bulk(String(keys.read("k")!.expireAt));
  });
});

it("a restart changes nothing when a module keeps state with an index that is no capture", () => {
  expectNoSplit(({ derivedIndexes }) => {
    const index =
      derivedIndexes.all[0] ?? derivedIndexes.create({ module: "trial", name: "i", type: "hash", prefixes: [] });
    derivedIndexes.keep(index, "state");
    return bulk(index.state ?? "");
  });
});

it("a restart changes nothing when a module writes a character above 255", () => {
  expectNoSplit(({ keys }) => {
    if (keys.read("k") === undefined) keys.writeString("k", "€", "set");
    return bulk(String(keys.readString("k") === "€"));
  });
});

it("a session keeps an error in place of a reply with a character above 255", () => {
  const driver = new Driver({ modules: modulesWith(() => bulk("€")) });
  const session = { id: JSON.parse(driver.cli("SESSION.OPEN")), sequence: 1, acknowledgedUpTo: 0 };
  expect(driver.apply([encoded(["TRY"], { session })])).toMatchObject([{ id: "ERR kernel.commandDefect" }]);
});
