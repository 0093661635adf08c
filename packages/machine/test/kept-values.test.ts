// The kernel hashes replies, reads kept ones, and packs its counts outside of all units of work. An exception there would stop each replica.
import { Driver, encoded, moduleOf } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import {
  array,
  type CommandDefinition,
  integer,
  NO_KEYS,
  OK,
  POSTPONED,
  printReply,
  type Reply,
  replyBytes,
} from "../src/index.ts";
import type { KernelContext } from "../src/run/kernel-context.ts";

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

/**
 * Opens a session, applies the command twice with the same sequence number, as if the client had retried it, and returns both
 * replies as text.
 */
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
  const driver = driverWith((context) => {
    (context as KernelContext).meta.dataBytes -= 1000;
    return OK;
  });
  driver.run("FAULTY.RUN");
  expect(new Driver({ store: driver.store }).cli("SETTING.GET memory-limit")).toContain("-1000");
});

describe("long errors have the limits of replies", () => {
  const LIMITS = { replyBytesMax: 400_000, replyBytesPerCommit: 200_000 };
  /** Returns a command that fails with a long error message. The message quotes a name that has `bytes` bytes. */
  const failing = (bytes: number): string[] => [
    "FUNCTION",
    "LOAD",
    `#!lua name=a\nlocal x = redis[("a"):rep(${bytes})]`,
  ];
  const sizeOf = (replies: readonly Reply[]): number => replyBytes(array(replies), Infinity);

  it("in a commit with many commands", () => {
    const replies = new Driver({ config: LIMITS }).commit(Array(200).fill(failing(16_000)));
    expect(sizeOf(replies)).toBeLessThan(2 * LIMITS.replyBytesMax);
    expect(replies.at(-1)).toBe(POSTPONED);
  });

  it.each([
    [
      "a transaction",
      [
        "TXN.EXEC",
        "0",
        ...Array(200)
          .fill(["3", ...failing(16_000)])
          .flat(),
      ],
    ],
    ["a script", ["EVAL", "for i = 1, 200 do redis.pcall('EXPIRE', 'k', 1, ('a'):rep(16000)) end", "0"]],
  ])("in %s", (_, words) => {
    expect(printReply(new Driver({ config: LIMITS }).run(...words)).slice(0, 200)).toMatch(/^\(error\).* 200000 bytes/);
  });

  it("in the session of a tenant", () => {
    const driver = new Driver();
    for (const line of ["TENANT.SET shop BYTES 10000", "USER.RULES root", "USER.SET ann +@all TENANT shop"])
      driver.cli(line);
    driver.user = "ann";
    const session = { id: JSON.parse(driver.cli("SESSION.OPEN")), sequence: 1, acknowledgedUpTo: 0 };
    expect(sizeOf(driver.apply([encoded(failing(100_000), { user: "ann", session })]))).toBeLessThan(10_000);
  });
});

it("a module that appends to an empty reply does not change the replies of later commands", () => {
  const driver = driverWith((context) => {
    const reply = context.call(["LRANGE", "missing", "0", "-1"]);
    if (reply.kind === "array") (reply.items as Reply[]).push(OK);
    return reply;
  });
  driver.run("FAULTY.RUN");
  expect(driver.cli("LRANGE other 0 -1")).toBe("(empty array)");
});

it.for<Reply>([
  { kind: "bulk", value: "constant" },
  { kind: "simple", text: "constant" },
])("a module may return a frozen reply of the kind $kind", (reply) => {
  expect(driverWith(() => Object.freeze(reply)).run("FAULTY.RUN")).toEqual(reply);
});
