import { failingCommands, failingModule } from "@quorate/sim";
import { Driver, encoded, moduleOf, splitLine } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import {
  type CommandDefinition,
  errorReply,
  kernelErrors,
  type Module,
  NO_KEYS,
  outcomeOf,
  printReply,
  type Reply,
  refusalCode,
  verbatimReply,
} from "../src/index.ts";

const CAPTURE = { module: "then", name: "all", type: "all", prefixes: [""], state: "" } as const;

const failing = (name: string, flags: CommandDefinition["flags"]): CommandDefinition => ({
  name,
  arity: -2,
  flags,
  keys: NO_KEYS,
  summary: "Runs a command, and then returns an error.",
  syntax: `${name} command [argument ...]`,
  examples: [],
  run(context, words) {
    if (words[0] === "record") context.records({ name: "then" }).put("key", "value");
    else if (words[0] === "capture") context.derivedIndexes.create(CAPTURE);
    else if (words[0] === "keep") context.derivedIndexes.keep(context.derivedIndexes.all[0]!, "state");
    else context.call(words);
    return verbatimReply("LATE failure");
  },
});

const thenModule: Module = {
  ...moduleOf({
    name: "then",
    title: "Late failures",
    commands: [failing("THEN.FAIL", ["write"]), failing("THEN.ADMIN", ["write", "admin"])],
  }),
  captures: {
    onChange: () => 0,
    onOverflow: () => 0,
    nextWork: () => undefined,
    countsOf: () => ({ changeRecords: 0, isStopped: false }),
    onChangeRecords: () => {},
  },
};

const open = (): Driver => new Driver({ modules: [failingModule, thenModule] });
const itemsOf = (reply: Reply): readonly Reply[] => (reply.kind === "array" ? reply.items : []);
const outcomeIn = (driver: Driver, ...words: string[]): string => outcomeOf(driver.run(...words), false);

describe("a command that returns an error", () => {
  it.each([
    ["SET a 2", "committed"],
    ["DEL a", "committed"],
    ["PEXPIRE a 1000", "committed"],
    ["HSET h f v", "committed"],
    ["MOVE a 1", "committed"],
    ["FLUSHDB", "committed"],
    ["SWAPDB 0 1", "committed"],
    ["PUBLISH news text", "committed"],
    ["TIMER.SET later 1000 DEL a", "committed"],
    ["SCRIPT LOAD return", "committed"],
    ["SETTING.SET step-limit 100000", "committed"],
    ["USER.SET ann +@all", "rejected"],
    ["record", "committed"],
    ["capture", "committed"],
    ["FEED.CREATE all PREFIX a", "committed"],
    ["GET a", "rejected"],
    ["DEL missing", "rejected"],
    ["SET a 2 NX", "rejected"],
    ["LPUSH a x", "rejected"],
    ["EVAL return 0", "rejected"],
    // The inner command has written, and was undone.
    ["FAILING.RUN list id throw 0", "rejected"],
  ])("after %s is %s", (line, outcome) => {
    const driver = open();
    driver.run("SET", "a", "1");
    expect(outcomeIn(driver, "THEN.FAIL", ...splitLine(line))).toBe(outcome);
  });

  it("is committed if it has only changed the state of a change capture, which reaches the store after the commit", () => {
    const driver = open();
    driver.run("THEN.FAIL", "capture");
    expect(outcomeIn(driver, "THEN.FAIL", "keep")).toBe("committed");
  });

  it("is rejected if it has only read keys that have expired", () => {
    const driver = new Driver({ modules: [thenModule], config: { backgroundStepsPerCommit: 1 } });
    const keys = Array.from({ length: 20 }, (_, at) => `key${at}`);
    driver.commit(keys.map((key) => ["SET", key, "1", "PX", "10"]));
    driver.time += 20;
    expect(outcomeIn(driver, "THEN.FAIL", "MGET", ...keys)).toBe("rejected");
    expect(driver.cli("DBSIZE")).toBe("(integer) 0");
  });

  it("has its own outcome after a long transaction, whose undo log drops entries", () => {
    const driver = open();
    const many = "for i = 1, 3000 do redis.call('SET', 'a', i) end";
    const scripts = [many, "error('early')", "redis.call('SET', 'a', 0) error('late')"];
    const replies = itemsOf(driver.run("TXN.EXEC", "0", ...scripts.flatMap((script) => ["3", "EVAL", script, "0"])));
    expect(replies.map((reply) => outcomeOf(reply, false))).toEqual(["committed", "rejected", "committed"]);
  });

  it("is in the audit log as applied only if it has left an effect", () => {
    const driver = open();
    driver.run("THEN.ADMIN", "GET", "a");
    driver.run("THEN.ADMIN", "SET", "a", "1");
    for (const trail of ["admin", "refused"])
      expect(driver.cli(`AUDIT.READ ${trail} 0`).match(/THEN\.ADMIN.*?outcome\W+\w+/g)).toEqual([
        expect.stringMatching(/ERR$/),
      ]);
  });
});

describe("each way to fail", () => {
  const all = failingCommands("list", "id");

  /** Runs all commands, and compares the outcome that `send` reports with the state. */
  function check(send: (driver: Driver, words: readonly string[], at: number) => string, isAtomic = false): void {
    const driver = open();
    for (const [at, { hasEffect, words }] of all.entries()) {
      const result = [words, send(driver, words, at), driver.cli("LLEN list")];
      const remains = hasEffect && !isAtomic;
      expect(result).toEqual([words, remains ? "committed" : "rejected", `(integer) ${Number(remains)}`]);
      driver.run("DEL", "list");
    }
  }

  it("has a true outcome, and is no refusal", () =>
    check((driver, words) => {
      const reply = driver.run(...words);
      return refusalCode(reply) + outcomeOf(reply, true);
    }));

  it("has a true outcome in the stored reply of a session, also for SESSION.RESOLVE", () =>
    check((driver, words) => {
      const id: string = JSON.parse(driver.cli("SESSION.OPEN"));
      const attempt = encoded(words, { session: { id, sequence: 1, acknowledgedUpTo: 0 } });
      const [first, second] = driver.apply([attempt, attempt]);
      const [state, stored] = itemsOf(driver.run("SESSION.RESOLVE", id, "1"));
      const outcome = outcomeOf(second!, true);
      expect([refusalCode(second!), outcomeOf(first!, true), outcomeOf(stored!, true)]).toEqual(["", outcome, outcome]);
      return printReply(state!) === '"applied"' ? "committed" : JSON.parse(printReply(state!));
    }));

  it("has a true outcome at each attempt of ONCE", () =>
    check((driver, words, at) => [...new Set([1, 2].map(() => outcomeIn(driver, "ONCE", `${at}`, ...words)))].join()));

  it("has a true outcome under FENCE", () =>
    check((driver, words, at) => {
      const token = driver.cli(`LOCK.TRY door${at} ann 1000`).replace("(integer) ", "");
      return outcomeIn(driver, "FENCE", `door${at}`, token, ...words);
    }));

  it("has a true outcome in a receipt", () =>
    check((driver, words) => outcomeOf(itemsOf(driver.run("RECEIPT.RUN", "tag", ...words))[1]!, false)));

  it("has a true event in a timer", () =>
    check((driver, words) => {
      driver.run("TIMER.SET", "timer", "1", ...words);
      const last = printReply(itemsOf(driver.run("CHANGES.RANGE"))[1]!).replace("(integer) ", "");
      driver.passDeadlines(1);
      const event = /timer_\w+/.exec(driver.cli(`CHANGES.READ ${Number(last) + 1}`))?.[0];
      return { timer_error: "committed", timer_rejected: "rejected" }[event!]!;
    }));

  it("is undone and rejected in TXN", () =>
    check((driver, words) => outcomeIn(driver, "TXN", "THEN", `${words.length}`, ...words), true));

  it("is undone in a vote, which fails", () =>
    check((driver, words, at) => {
      driver.user = "ann";
      if (at === 0) expect(driver.cli("PANEL.SET board VOTERS ann")).not.toContain("error");
      const opened = driver.run("VOTE.OPEN", "board", "title", "1000", "THEN", `${words.length}`, ...words);
      const state = driver.cli(`VOTE.CAST ${printReply(opened).replace("(integer) ", "")} ann yes`);
      return state.includes("failed") ? "rejected" : `${printReply(opened)} ${state}`;
    }, true));
});

it.each([
  ["NOQUORUM of a server", errorReply("NOQUORUM text"), "rejected", "rejected"],
  ["INDETERMINATE of a server", errorReply("INDETERMINATE text"), "indeterminate", "indeterminate"],
  ["of an ended session", kernelErrors.sessionEnded.reply(), "rejected", "indeterminate"],
  ["of an acknowledged number", kernelErrors.staleSequence.reply(1), "rejected", "indeterminate"],
  ["of a number beyond the window", kernelErrors.beyondWindow.reply(9, 4), "rejected", "rejected"],
  ["of a stored reply that must wait", kernelErrors.replyDeferred.reply(), "indeterminate", "indeterminate"],
])("the refusal %s has its outcome without and with a number", (_, reply, plain, numbered) => {
  expect([outcomeOf(reply, false), outcomeOf(reply, true)]).toEqual([plain, numbered]);
});
