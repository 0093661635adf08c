import { Driver, encoded, moduleOf, splitLine } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { defineModule } from "../src/authoring/define-module.ts";
import { NO_KEYS } from "../src/base/command.ts";
import { CommandError, declareErrors } from "../src/base/command-error.ts";
import type { MachineConfig } from "../src/base/config.ts";
import { errorWords, VERBATIM } from "../src/base/error-words.ts";
import { printReply } from "../src/base/print-reply.ts";

const errors = declareErrors("shop", { soldOut: "SOLDOUT '{0}' has only {1} seats" });

const failing = (name: string, error: (show: string) => Error) => ({
  name,
  arity: 2,
  flags: ["write" as const],
  keys: NO_KEYS,
  summary: "",
  syntax: "",
  examples: [],
  run(_: unknown, [show]: readonly string[]): never {
    throw error(show!);
  },
});

const modules = [
  moduleOf({
    name: "shop",
    title: "",
    commands: [
      failing("BUY", (show) => errors.soldOut(show, 2)),
      failing("PLAIN", () => new CommandError("ERR plain words")),
    ],
  }),
  defineModule({ name: "agent", commands: { buy: (_, __, { call }) => call("BUY", "opera") } }),
];

/**
 * Calls `run` while the texts of all error messages are replaced, to imitate another version of the software. `reword` returns
 * the new text for each message, or undefined to imitate a version that does not know this error.
 */
function withWords<T>(reword: (words: string) => string | undefined, run: () => T): T {
  const before = new Map(errorWords);
  try {
    for (const [id, words] of before) {
      const other = id === VERBATIM ? words : reword(words);
      if (other === undefined) errorWords.delete(id);
      else errorWords.set(id, other);
    }
    return run();
  } finally {
    for (const [id, words] of before) errorWords.set(id, words);
  }
}

const longer = (words: string): string => `${words}${" (reworded)".repeat(500)}`;

/**
 * Opens a session. Returns its id, and a function that runs a command in this session under a given sequence number. The function
 * never acknowledges a reply, so the session keeps all replies.
 */
function openSession(driver: Driver): [id: string, send: (sequence: number, line: string) => string] {
  const id = driver.cli("SESSION.OPEN").slice(1, -1);
  const send = (sequence: number, line: string): string =>
    printReply(driver.apply([encoded(splitLine(line), { session: { id, sequence, acknowledgedUpTo: 0 } })])[0]!);
  return [id, send];
}

const COUNTS = Array.from({ length: 30 }, (_, at) => at + 1);
const failures = (count: number): string => `TXN.EXEC 0 2 INCR n${" 2 BUY opera".repeat(count)}`;

interface Path {
  readonly config?: Partial<MachineConfig>;
  /** Runs commands that make errors pass through one particular path of the state machine, and returns their replies. */
  run(driver: Driver): readonly string[];
  /**
   * The pattern that the replies of this test case must match. It proves that its commands reached the part of the state machine
   * that the case is meant to cover.
   */
  readonly replies: RegExp;
}

const PATHS: Readonly<Record<string, Path>> = {
  "plain commands": {
    run: (driver) => [
      ...["NONE a", "GET", "SET a b c", "LPOP a -1", "PART a 1 1 x", "BUY opera"].map((line) => driver.cli(line)),
      printReply(driver.apply([Uint8Array.of(255)])[0]!),
    ],
    replies: /unknown command.*SOLDOUT.*invalid command/s,
  },
  "sessions and their retries": {
    run(driver) {
      const [id, send] = openSession(driver);
      const sent = [1, 1, 2, 2, 9999].map((sequence) => send(sequence, "TXN THEN 2 BUY opera"));
      return [...sent, driver.cli(`SESSION.OUTCOME ${id} 1`), driver.cli(`SESSION.RESOLVE ${id} 3`), send(3, "GET a")];
    },
    replies: /(ABORTED 'buy': SOLDOUT.*){4}WINDOW.*rejected.*SOLDOUT.*REJECTED.*REJECTED/s,
  },
  transactions: {
    run: (driver) => [driver.cli("TXN THEN 2 INCR n 2 BUY opera"), driver.cli(failures(2))],
    replies: /ABORTED.*SOLDOUT.*SOLDOUT.*SOLDOUT/s,
  },
  "a module that calls a command": { run: (driver) => [driver.cli("agent.buy")], replies: /SOLDOUT/ },
  timers: {
    run(driver) {
      driver.cli("TIMER.SET t 1 BUY opera");
      driver.time += 10;
      driver.commit([]);
      return [driver.cli("CHANGES.READ 1"), driver.cli("TIMER.SET t 1 NONE")];
    },
    replies: /timer_rejected/,
  },
  "the limit of a reply": {
    config: { replyBytesMax: 3000 },
    run: (driver) => COUNTS.map((count) => driver.cli(failures(count))),
    replies: /SOLDOUT.*the reply exceeds/s,
  },
  "the limit of a commit's replies": {
    config: { replyBytesPerCommit: 20_000 },
    run: (driver) => driver.commit(COUNTS.map((count) => splitLine(failures(count)))).map(printReply),
    replies: /SOLDOUT.*POSTPONED/s,
  },
  "the limit of a session's replies": {
    config: { sessionReplyBytesMax: 500 },
    run(driver) {
      const [, send] = openSession(driver);
      return COUNTS.map((sequence) => send(sequence, "BUY opera"));
    },
    replies: /SOLDOUT.*not acknowledged/s,
  },
  "the step limit": {
    config: { stepsPerCommand: 1000 },
    run: (driver) => COUNTS.map((count) => driver.cli(failures(count))),
    replies: /SOLDOUT.*limit of 1000 steps/s,
  },
};

describe("two versions that word all errors differently", () => {
  it.each(Object.entries(PATHS))("have equal digests after %s", (_, path) => {
    const run = (): { replies: string; digest: string } => {
      const driver = new Driver({ modules, config: path.config ?? {} });
      return { replies: path.run(driver).join("\n"), digest: driver.machine.digest };
    };
    const first = run();
    const second = withWords(longer, run);
    expect(first.replies).toMatch(path.replies);
    expect(second.replies).toContain("(reworded)");
    expect(second.digest).toBe(first.digest);
  });

  it("answer a retry in their own words, or with the id if they do not know the error", () => {
    const [, send] = openSession(new Driver({ modules }));
    const retry = (): string => send(1, "BUY $&{1}");
    expect([retry(), retry()]).toEqual(Array(2).fill("(error) SOLDOUT '$&{1}' has only 2 seats"));
    expect(withWords(() => "SOLDOUT {1} seats for {0}{2}", retry)).toBe("(error) SOLDOUT 2 seats for $&{1}");
    expect(withWords(() => undefined, retry)).toBe("(error) SOLDOUT shop.soldOut $&{1} 2");
  });
});

it("the digest covers the id and the arguments of an error, and the text of a script's error", () => {
  const scripts = ["a", "b"].map((text) => `EVAL "return {err='${text}'}" 0`);
  const digests = ["BUY a", "BUY b", "SET a b c", "LPOP a -1", ...scripts].map((line) => {
    const driver = new Driver({ modules });
    driver.cli(line);
    return driver.machine.digest;
  });
  expect(new Set(digests).size).toBe(digests.length);
});

it("a command that throws plain words fails without them", () => {
  expect(new Driver({ modules }).cli("PLAIN a")).toBe("(error) ERR 'plain' failed and was not applied");
});

it("a declaration fails if its id is taken, or if its words have no code", () => {
  expect(() => declareErrors("shop", { soldOut: "SOLDOUT again" })).toThrow("SOLDOUT shop.soldOut");
  expect(() => declareErrors("shop", { closed: "the shop is closed" })).toThrow("begins with a code");
});
