// The kernel reads kept replies, and packs its counts, outside of all units of work. An exception there would stop each replica.
import { Driver, encoded, moduleOf } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { type CommandDefinition, integer, NO_KEYS, OK, printReply } from "../src/index.ts";

function driverWith(run: CommandDefinition["run"]): Driver {
  const command = {
    name: "FAULTY.RUN",
    arity: 1,
    keys: NO_KEYS,
    summary: "Has a defect.",
    syntax: "",
    examples: [],
    run,
  };
  return new Driver({
    modules: [moduleOf({ name: "faulty", title: "Faulty", commands: [{ ...command, flags: ["write"] }] })],
  });
}

/** The replies to a numbered command and to its repetition. */
function repeated(driver: Driver, ...words: readonly string[]): readonly string[] {
  const id = JSON.parse(driver.cli("SESSION.OPEN"));
  const command = encoded(words, { session: { id, sequence: 1, acknowledgedUpTo: 0 } });
  return driver.apply([command, command]).map((reply) => printReply(reply));
}

it.each([Infinity, Number.NaN, 0.5, 1e21, -(2 ** 53)])(
  "a session repeats the reply of a command that counts %d",
  (value) => {
    const [first, second] = repeated(
      driverWith(() => integer(value)),
      "FAULTY.RUN",
    );
    expect(second).toBe(first);
  },
);

it("a session repeats PFCOUNT of the highest registers", () => {
  const driver = new Driver();
  driver.run("SET", "sketch", `HYLL${"\0".repeat(12)}${"\xff".repeat(12_288)}`);
  expect(repeated(driver, "PFCOUNT", "sketch")).toEqual(Array(2).fill(`(integer) ${Number.MAX_SAFE_INTEGER}`));
});

it("a negative size of the data reaches the store and comes back", () => {
  const driver = driverWith(({ meta }) => {
    meta.dataBytes -= 1000;
    return OK;
  });
  driver.run("FAULTY.RUN");
  expect(new Driver({ store: driver.store }).cli("EVICTION.GET")).toContain("-1000");
});
