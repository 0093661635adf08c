// One record can contain very many values. A command that unpacks them pays for them, also if its reply is refused.
import { describe, expect, it, vi } from "vitest";
import { Unpacker } from "../src/bytes/packing.ts";
import { Driver, encoded } from "./drive.ts";

const WORDS = Array<string>(2000).fill("w");

/** The number of strings that `run` takes from records. */
function unpackedBy(run: () => void): number {
  const sized = vi.spyOn(Unpacker.prototype, "sized");
  try {
    run();
    return sized.mock.calls.length;
  } finally {
    sized.mockRestore();
  }
}

describe("the limit of steps counts the values in", () => {
  const config = { stepsPerQuery: 2000, replyBytesMax: 1_000_000 };
  const repeat = (driver: Driver, words: readonly string[]): number =>
    unpackedBy(() =>
      driver.query([
        "TXN.EXEC_RO",
        "0",
        ...Array(7)
          .fill([String(words.length), ...words])
          .flat(),
      ]),
    );

  it("an entry of a stream", () => {
    const driver = new Driver({ config });
    driver.run("XADD", "stream", "1-1", ...WORDS);
    expect(repeat(driver, ["XRANGE", "stream", "-", "+"])).toBeLessThan(5 * WORDS.length);
  });

  it("a timer", () => {
    const driver = new Driver({ config });
    driver.run("TIMER.SET", "timer", "1000", "DEL", ...WORDS);
    expect(repeat(driver, ["TIMER.GET", "timer"])).toBeLessThan(5 * WORDS.length);
  });

  it("the outcome of a numbered command", () => {
    const driver = new Driver({ config });
    const opened = driver.run("SESSION.OPEN");
    const id = opened.kind === "bulk" ? opened.value : "";
    driver.run("SET", "w", "value");
    driver.apply([encoded(["MGET", ...WORDS], { session: { id, sequence: 1, acknowledgedUpTo: 0 } })]);
    expect(repeat(driver, ["SESSION.OUTCOME", id, "1"])).toBeLessThan(5 * WORDS.length);
  });
});

it.each(["TIMER.LIST", "TIMER.CANCEL timer"])("%s does not unpack the command of a timer", (line) => {
  const driver = new Driver();
  driver.run("TIMER.SET", "timer", "1000", "DEL", ...WORDS);
  expect(unpackedBy(() => driver.cli(line))).toBeLessThan(10);
});
