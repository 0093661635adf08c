// The change records and the counted reads of a commit exist only in memory, so none may be left when the commit ends.
import { ALLOCATED_BYTES_MIN } from "@quorate/core";
import { Driver } from "@quorate/test-kit/driver";
import { expect, it } from "vitest";
import { MemoryStore, type Module, NO_KEYS, OK } from "../src/index.ts";

/** Captures the keys that begin with `in:`, and writes the key `out` for their changes. */
const mirror: Module = {
  name: "mirror",
  families: [
    {
      name: "mirror",
      title: "Mirror",
      commands: [
        {
          name: "MIRROR",
          arity: 1,
          flags: ["write"],
          keys: NO_KEYS,
          summary: "Starts the capture.",
          syntax: "MIRROR",
          examples: [],
          run({ derivedIndexes }) {
            derivedIndexes.create({ module: "mirror", name: "m", type: "all", prefixes: ["in:"], state: "" });
            return OK;
          },
        },
      ],
    },
  ],
  captures: {
    onChange: ({ derivedIndexes }, capture) => derivedIndexes.addChangeRecord(capture, ["changed"]),
    onOverflow: () => 0,
    nextWork: () => undefined,
    countsOf: () => ({ changeRecords: 0, isStopped: false }),
    onChangeRecords: ({ keys }) => void keys.writeString("out", "changed", "set"),
  },
};

it("a capture that writes a key of a feed is suspended, and a restart changes nothing", () => {
  const digests = [false, true].map((restarts) => {
    const options = { store: new MemoryStore(), modules: [mirror] };
    let driver = new Driver(options);
    for (const line of ["MIRROR", "FEED.CREATE f PREFIX out", "SET in:1 v"]) driver.cli(line);
    driver.machine.flush();
    if (restarts) driver = new Driver({ ...options, time: driver.time });
    driver.commit([]);
    expect([driver.machine.stats.suspended, driver.cli("EXISTS out")]).toEqual([1, "(integer) 0"]);
    return driver.machine.digest;
  });
  expect(digests[1]).toBe(digests[0]);
});

it("the reads of a capture count for eviction in the same commit, so a restart changes nothing", () => {
  const reader: Module = {
    ...mirror,
    captures: { ...mirror.captures!, onChangeRecords: (context) => void context.call(["GET", "in:1"]) },
  };
  const digests = [false, true].map((restarts) => {
    const options = { store: new MemoryStore(), modules: [reader] };
    let driver = new Driver(options);
    for (const line of ["SETTING.SET memory-limit 0 allkeys-lfu", "MIRROR", "SET in:1 v"]) driver.cli(line);
    driver.machine.flush();
    if (restarts) driver = new Driver({ ...options, time: driver.time });
    driver.commit([]);
    return driver.machine.digest;
  });
  expect(digests[1]).toBe(digests[0]);
});

it("a restart does not change the transaction numbers of change records", () => {
  const numbering: Module = {
    ...mirror,
    captures: {
      ...mirror.captures!,
      onChangeRecords: ({ keys }, _, [first]) => void keys.writeString("out", String(first!.transaction), "set"),
    },
  };
  const states = [false, true].map((restarts) => {
    const options = { store: new MemoryStore(), modules: [numbering] };
    let driver = new Driver(options);
    driver.cli("MIRROR");
    driver.machine.flush();
    if (restarts) driver = new Driver({ ...options, time: driver.time });
    driver.cli("SET in:1 v");
    return [driver.cli("GET out"), driver.machine.digest];
  });
  expect(states[1]).toEqual(states[0]);
});

it("a feed gets all change records of a command even if they have a million words", () => {
  const renames = 50;
  const words = 20_000;
  const driver = new Driver({ config: { allocatedBytesPerCommand: ALLOCATED_BYTES_MIN } });
  driver.run("XADD", "in:0", "1-1", ...Array<string>(words).fill(""));
  driver.cli("FEED.CREATE f PREFIX in: WHENFULL REFUSE");
  const loop = `for i = 1, ${renames} do redis.call('RENAME', 'in:' .. (i + 1) % 2, 'in:' .. i % 2) end`;
  driver.run("EVAL", loop, "0");
  // The feed begins with RESET, XADD, XSETID and READY. Each rename adds DEL, XADD and XSETID.
  const length = `(integer) ${4 + 3 * renames}`;
  expect([driver.machine.stats.suspended, driver.cli("XLEN quorate:feed:f")]).toEqual([0, length]);
}, 60_000);
