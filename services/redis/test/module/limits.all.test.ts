// No legal command can stop a replica: the machine limits the work of each commit.

import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { POSTPONED, type Reply } from "@quorate/machine";
import { LOADER, SEED, scaled } from "@quorate/test-kit";
import { Driver, FEW_STEPS } from "@quorate/test-kit/driver";
import { describe, expect, it } from "vitest";
import { Chance } from "./compare/chance.ts";
import { lengthen } from "./legal-commands.ts";

type Words = readonly string[];

const transaction = (count: number, words: Words): Words => [
  "TXN.EXEC",
  "0",
  ...Array.from({ length: count }, () => [String(words.length), ...words]).flat(),
];
const errorOf = (reply: Reply): string => (reply.kind === "error" ? reply.text : `no error but ${reply.kind}`);

/** A number of arguments that is too large to fit on the JavaScript stack. */
const MANY_WORDS = 128 * 1024;
const CONFIG = { ...FEW_STEPS, recordBytesPerCommand: 16 * 1024 * 1024 };

function filled(options = {}): Driver {
  const driver = new Driver({ config: CONFIG, ...options });
  const members = Array.from({ length: 1000 }, (_, n) => `m${n}`);
  driver.run("SADD", "set", ...members);
  driver.run("ZADD", "zset", ...members.flatMap((member, n) => [String(n), member]));
  driver.run("SET", "text", "x".repeat(1_000_000));
  return driver;
}

/** Attacks that once crashed all replicas. Each entry has a description, the limit that now stops the attack, and the command. */
const ATTACKS: readonly (readonly [what: string, limit: string, Words])[] = [
  ["long strings", "bytes of records", transaction(40, ["SETRANGE", "k", "7000000", "x"])],
  ["many changes of a long string", "bytes of records", transaction(100, ["APPEND", "text", "x"])],
  ["many scans", "steps", transaction(200, ["SSCAN", "set", "0", "COUNT", "100000000"])],
  ["many copies", "steps", transaction(2000, ["COPY", "set", "copy", "REPLACE"])],
  ["many unions", "steps", transaction(200, ["SUNIONSTORE", "union", "set", "zset2"])],
  ["many replies", "bytes", transaction(100, ["GET", "text"])],
];

describe("the limits of a commit", () => {
  it.each(ATTACKS)("undo %s with an error that names the limit of %s", (_, limit, words) => {
    const driver = filled();
    const before = driver.entries().filter(([key]) => key !== "!");
    const reply = driver.run(...words);
    expect(errorOf(reply)).toMatch(/^ERR .* exceeds? the (limit|maximum) of [0-9]+ /);
    expect(errorOf(reply)).toContain(limit);
    expect(driver.entries().filter(([key]) => key !== "!")).toEqual(before);
  });

  it("do not reject plain commands and short scripts after a command that has used everything", () => {
    const driver = filled({ config: { ...CONFIG, stepsPerCommit: 1 } });
    const plain: Words[] = Array.from({ length: 200 }, (_, n) => [
      ["SET", `k${n}`, "x".repeat(2000)],
      ["SADD", "set", `new ${n}`],
      ["ZADD", "zset", "1", `new ${n}`],
      ["GET", `k${n}`],
      ["EVAL", "for at = 1, 20 do redis.call('HSET', KEYS[1], at, ARGV[1]) end", "1", "h", String(n)],
    ]).flat();
    const [attack, ...replies] = driver.commit([ATTACKS[2]![2], ...plain, ["SSCAN", "set", "0", "COUNT", "1000"]]);
    expect(attack!.kind).toBe("error");
    expect(replies.pop()).toBe(POSTPONED);
    expect(replies.filter(({ kind }) => kind === "error")).toEqual([]);
  });

  it("leave room for many expensive commands of different clients", () => {
    const driver = filled();
    driver.run("RPUSH", "list", ...Array.from({ length: 2000 }, (_, n) => `e${n}`));
    const removals = Array.from({ length: 100 }, (_, n) => ["LREM", "list", "0", `e${n}`]);
    expect(driver.commit(removals).filter(({ kind }) => kind === "error")).toEqual([]);
  });

  it("do not reject plain commands after very large ones, and postpone further large ones", () => {
    const large = Array.from({ length: 8 }, (_, n) => ["SET", `large${n}`, "x".repeat(8_000_000)]);
    const plain = [
      ["RPUSH", "list", "element"],
      ["SET", "k", "x".repeat(2000)],
    ];
    const replies = new Driver().commit([...large.slice(0, 3), ...plain, ...large.slice(3)]);
    expect(replies.slice(3, 5).map(({ kind }) => kind)).toEqual(["integer", "simple"]);
    expect(replies.at(-1)).toBe(POSTPONED);
  });

  it("do not reject data that many clients load at the same time", () => {
    const driver = new Driver();
    const load = Array.from({ length: 50 }, (_, client) => {
      const keys = Array.from({ length: 1000 }, (_, n) => `client:${client}:key:${n}`);
      return client % 2 === 0 ? ["MSET", ...keys.flatMap((key) => [key, "value"])] : ["SADD", `set:${client}`, ...keys];
    });
    expect(driver.commit(load).filter(({ kind }) => kind === "error")).toEqual([]);
  });

  it("reject the same commands with any cache", () => {
    const drivers = [filled({ cacheBytes: 1 }), filled()];
    const [without, cached] = drivers.map((driver) => {
      const replies = ATTACKS.flatMap(([, , words]) => driver.commit([words, ["SADD", "set", "new"], words]));
      return { replies, digest: driver.machine.digest };
    });
    expect(without).toEqual(cached);
  });

  // JavaScript has the arguments of a call on its stack, which ends at a different depth on each replica.
  it("allow commands with very many arguments, and commands that read what these wrote", () => {
    const driver = new Driver({ config: FEW_STEPS });
    const chance = new Chance(SEED);
    const commands = [...driver.machine.commands.values()].filter(
      ({ examples, name }, at) =>
        ["BITFIELD", "XADD"].includes(name) ||
        (at % scaled({ small: 24, all: 24, long: 1 }) === 0 && examples.length > 0),
    );
    for (const { examples } of commands) {
      const example = chance.pick(examples).run.split(" ");
      const words = lengthen(example, Math.min(chance.between(1, 3), example.length), MANY_WORDS);
      expect(() => driver.commit([words]), words.slice(0, example.length + 3).join(" ")).not.toThrow();
      const [, key = ""] = words;
      for (const read of [
        ["DUMP", key],
        ["COPY", key, "copy", "REPLACE"],
        ["DEL", key],
      ])
        driver.run(...read);
    }
  });

  it("let a transaction copy a stream entry with very many fields", () => {
    const driver = new Driver();
    const entry = lengthen(["XADD", "stream", "*", "field", "value"], 2, MANY_WORDS);
    expect(driver.commit([entry])[0]!.kind).toBe("bulk");
    expect(driver.run("TXN.EXEC", "0", "2", "DUMP", "stream").kind).toBe("array");
  });

  it("hold for the worst arguments of every command in a process with a heap of 512 MB", async () => {
    const script = join(import.meta.dirname, "worst-commands.ts");
    const loader = ["--conditions=@quorate/source", "--import", LOADER];
    const [commits, members] = scaled({ small: [50, 20_000], all: [50, 20_000], long: [20_000, 60_000] } as const);
    const run = promisify(execFile)(process.execPath, [
      "--max-old-space-size=512",
      ...loader,
      script,
      ...[SEED, commits, members].map(String),
    ]);
    await expect(run).resolves.toMatchObject({ stdout: expect.stringContaining(" ms ") });
  });
});
