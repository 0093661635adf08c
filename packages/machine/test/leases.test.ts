import { scaled } from "@quorate/test-kit";
import { Driver } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { printReply } from "../src/base/print-reply.ts";
import type { Reply } from "../src/index.ts";

const integerOf = (reply: Reply): number | undefined => (reply.kind === "integer" ? Number(reply.value) : undefined);

describe("a lock", () => {
  it("is granted to the next waiter when the lease ends, without a command", () => {
    const driver = new Driver({ time: 1000 });
    expect(driver.cli("LOCK.WAIT server alice 100 5000")).toBe("1) (integer) 1\n2) (integer) 0");
    driver.cli("LOCK.WAIT server bob 200 5000");
    driver.cli("LOCK.WAIT server carol 300 5000");
    expect(driver.nextDeadline).toBe(1100);
    driver.time = 1100;
    driver.commit([]);
    expect(driver.cli("LOCK.HOLDER server")).toContain('"bob"');
    expect(driver.nextDeadline).toBe(1300);
    driver.time = 1300;
    driver.commit([]);
    expect(driver.cli("LOCK.HOLDER server")).toContain('"carol"');
    driver.time = 1600;
    driver.commit([]);
    expect(driver.cli("LOCK.HOLDER server")).toBe("(nil)");
    expect(driver.cli("EXISTS server")).toBe("(integer) 0");
    expect(driver.nextDeadline).toBeUndefined();
  });

  it("skips waiters whose time-out has passed", () => {
    const driver = new Driver({ time: 1000 });
    driver.cli("LOCK.TRY server alice 1000");
    driver.cli("LOCK.WAIT server bob 1000 100");
    driver.cli("LOCK.WAIT server carol 1000 5000");
    driver.time = 1100;
    driver.cli("LOCK.RELEASE server 1");
    expect(driver.cli("LOCK.HOLDER server")).toContain('"carol"');
  });

  it("is not granted by TRY while other owners wait", () => {
    const driver = new Driver();
    driver.cli("LOCK.TRY server alice 1000");
    driver.cli("LOCK.WAIT server bob 1000 5000");
    driver.cli("LOCK.RELEASE server 1");
    expect(driver.cli("LOCK.TRY server carol 1000")).toBe("(nil)");
    expect(driver.cli("LOCK.TRY server bob 1000")).toBe("(integer) 2");
  });

  it("starts a lease at the timestamp of the block if log time is behind", () => {
    const driver = new Driver({ time: 1000 });
    driver.commit([["LOCK.TRY", "server", "alice", "500"]], 90_000);
    expect(driver.nextDeadline).toBe(90_500);
    driver.time = 90_400;
    expect(driver.cli("FENCE server 1 SET a 1")).toBe("OK");
  });

  it("is granted for the full duration if log time is behind the block that released it", () => {
    const driver = new Driver({ time: 1000 });
    driver.cli("LOCK.TRY server alice 1000000");
    driver.cli("LOCK.WAIT server bob 500 900000");
    driver.commit([["LOCK.RELEASE", "server", "1"]], 90_000);
    expect(driver.nextDeadline).toBe(90_500);
    driver.time = 90_400;
    expect(driver.cli("FENCE server 2 SET a 1")).toBe("OK");
  });

  it("has a higher token after DEL and FLUSHALL", () => {
    const driver = new Driver();
    expect(driver.cli("LOCK.TRY server alice 1000")).toBe("(integer) 1");
    driver.cli("DEL server");
    expect(driver.cli("LOCK.TRY server bob 1000")).toBe("(integer) 2");
    driver.cli("FLUSHALL");
    expect(driver.cli("LOCK.TRY server carol 1000")).toBe("(integer) 3");
    expect(driver.cli("FENCE server 2 SET a 1")).toMatch(/^\(error\) FENCED/);
    driver.time += 10_000;
    for (let commits = 0; commits < 4; commits++) driver.commit([]);
    expect(driver.entries().filter(([key]) => key.startsWith("x"))).toEqual([]);
  });

  it("cannot be copied, renamed or read as a string", () => {
    const driver = new Driver();
    driver.cli("LOCK.TRY server alice 1000");
    for (const line of ["COPY server other", "RENAME server other", "GET server", "LOCK.TRY text bob 1000"]) {
      if (line.includes("text")) driver.cli("SET text x");
      expect(driver.cli(line)).toMatch(/^\(error\) WRONGTYPE/);
    }
    expect(driver.cli("TYPE server")).toBe("lock");
  });

  it("defers a query if the lease has ended by the wall clock only", () => {
    const driver = new Driver({ time: 1000 });
    driver.cli("LOCK.TRY server alice 500");
    expect(driver.query(["LOCK.HOLDER", "server"], 1500)).toEqual({ deadline: 1500 });
  });

  it.each([
    ["LOCK.HOLDER", ["LOCK.TRY", "server", "alice", "150"]],
    ["SEMAPHORE.HOLDERS", ["SEMAPHORE.TRY", "server", "1", "alice", "150"]],
    ["ELECTION.WINNER", ["ELECTION.STAND", "server", "alice", "150"]],
  ])("returns %s by log time inside a commit, even if the block's timestamp is ahead", (name, take) => {
    const driver = new Driver({ time: 1000 });
    driver.run(...take);
    const ask = [name, "server"];
    const [alone, fenced, within] = driver
      .commit([ask, ["FENCE", "server", "1", ...ask], ["TXN.EXEC", "0", "2", ...ask]], 90_000)
      .map(printReply);
    expect(alone).toContain('"alice"');
    expect(alone).toContain("(integer) 1\n");
    expect(fenced).toBe(alone);
    expect(within).toContain('"alice"');
    driver.time = 1150;
    expect(driver.cli(ask.join(" "))).toBe("(nil)");
  });

  it("can be built from SET NX PX and a conditional DEL, as in Redis", () => {
    const driver = new Driver({ time: 1000 });
    expect(driver.cli("SET server t1 NX PX 500")).toBe("OK");
    expect(driver.cli("SET server t2 NX PX 500")).toBe("(nil)");
    expect(driver.cli("TXN IF VALUE server = t2 THEN 2 DEL server")).toContain("1) (integer) 0");
    driver.time = 1500;
    expect(driver.cli("SET server t2 NX PX 500")).toBe("OK");
    expect(driver.cli("TXN IF VALUE server = t1 THEN 2 DEL server")).toContain("1) (integer) 0");
    expect(driver.cli("TXN IF VALUE server = t2 THEN 2 DEL server")).toContain("1) (integer) 1");
  });
});

describe("a semaphore", () => {
  it("grants released and expired permits to the remaining waiters in order", () => {
    const driver = new Driver({ time: 1000 });
    driver.cli("SEMAPHORE.TRY desks 2 alice 100");
    driver.cli("SEMAPHORE.TRY desks 2 bob 9000");
    for (const [owner, wait] of [
      ["carol", 5000],
      ["dave", 50],
      ["eve", 5000],
      ["frank", 5000],
    ])
      driver.cli(`SEMAPHORE.WAIT desks 2 ${owner} 7000 ${wait}`);
    expect(driver.cli("SEMAPHORE.TRY desks 2 gina 100")).toBe("(nil)");
    expect(driver.cli("SEMAPHORE.LEAVE desks eve")).toBe("(integer) 1");
    driver.time = 1100;
    driver.commit([]);
    expect(driver.cli("SEMAPHORE.HOLDERS desks")).toContain('"carol"');
    driver.cli("SEMAPHORE.RELEASE desks 2");
    const holders = driver.cli("SEMAPHORE.HOLDERS desks");
    expect(holders).toContain('"carol"');
    expect(holders).toContain('"frank"');
    expect(holders).toMatch(/2\) \(integer\) 0$/);
  });

  it("rejects another number of permits", () => {
    const driver = new Driver();
    driver.cli("SEMAPHORE.TRY desks 2 alice 1000");
    expect(driver.cli("SEMAPHORE.WAIT desks 3 bob 1000 1000")).toMatch(/exists with 2 permits/);
    expect(driver.cli("SEMAPHORE.WAIT desks 0 bob 1000 1000")).toMatch(/permits must be from 1 to 1024/);
    expect(driver.cli("LOCK.WAIT desks bob 1000 1000")).toMatch(/WRONGTYPE/);
  });
});

describe("fencing", () => {
  const owners = ["a", "b", "c", "d"];
  const step = fc.record({
    op: fc.constantFrom("try", "wait", "extend", "release", "leave", "write", "write", "write", "pass", "del"),
    owner: fc.constantFrom(...owners),
    ms: fc.integer({ min: 1, max: 60 }),
    skew: fc.integer({ min: -20, max: 60 }),
    together: fc.boolean(),
  });

  it.each([
    ["LOCK", 1],
    ["SEMAPHORE", 2],
  ] as const)(
    "rejects writes after the end of a %s lease and never exceeds the number of permits",
    async (family, permits) => {
      await fc.assert(
        fc.property(fc.array(step, { maxLength: 120 }), (steps) => {
          const driver = new Driver({ time: 1000 });
          /**
           * The fencing token that each owner of a lock or lease was last granted. In this test, owners keep using their tokens
           * after their leases have expired.
           */
          const tokens = new Map<string, number>();
          let highest = 0;
          let lastWriter = 0;
          for (const { op, owner, ms, skew, together } of steps) {
            if (!together) driver.time += ms;
            const token = String(tokens.get(owner) ?? 999_999);
            const prefix = `${family}.`;
            const words = {
              try:
                permits === 1
                  ? [`${prefix}TRY`, "server", owner, `${ms}`]
                  : [`${prefix}TRY`, "server", "2", owner, `${ms}`],
              wait:
                permits === 1
                  ? ["LOCK.WAIT", "server", owner, `${ms}`, `${ms * 3}`]
                  : ["SEMAPHORE.WAIT", "server", "2", owner, `${ms}`, `${ms * 3}`],
              extend: [`${prefix}EXTEND`, "server", token, `${ms}`],
              release: [`${prefix}RELEASE`, "server", token],
              leave: [`${prefix}LEAVE`, "server", owner],
              write: ["FENCE", "server", token, "SET", "room", token],
              pass: ["DBSIZE"],
              del: ms % 9 === 0 ? ["DEL", "server"] : ["DBSIZE"],
            }[op];
            const [reply] = driver.commit([words], driver.time + skew);
            const holders = driver.query([permits === 1 ? "LOCK.HOLDER" : "SEMAPHORE.HOLDERS", "server"], 0) as Reply;
            const held = holders.kind === "array" && holders.items[0]!.kind === "array" ? holders.items[0]!.items : [];
            const heldTokens = held.map((holder) => (holder.kind === "array" ? integerOf(holder.items[1]!)! : 0));
            expect(held.length).toBeLessThanOrEqual(permits);
            for (const [at, holder] of held.entries()) {
              if (holder.kind !== "array" || holder.items[0]!.kind !== "bulk") throw new Error("a holder has a name");
              const name = holder.items[0]!.value;
              const before = tokens.get(name);
              if (before !== heldTokens[at]) {
                expect(heldTokens[at]!).toBeGreaterThan(highest);
                tokens.set(name, heldTokens[at]!);
              }
            }
            highest = Math.max(highest, ...heldTokens);
            if (op !== "write") continue;
            const accepted = reply!.kind === "simple";
            expect(accepted).toBe(heldTokens.includes(Number(token)));
            if (!accepted) continue;
            if (permits === 1) expect(Number(token)).toBeGreaterThanOrEqual(lastWriter);
            lastWriter = Number(token);
          }
        }),
        { numRuns: scaled({ small: 40, all: 80, long: 150 }) },
      );
    },
  );

  it("runs any command and undoes only that command if it fails", () => {
    const driver = new Driver();
    driver.cli("LOCK.TRY server alice 1000");
    driver.cli("SET s x");
    expect(driver.cli("FENCE server 1 INCR s")).toMatch(/not an integer/);
    expect(driver.cli("FENCE server 1 NOSUCH")).toMatch(/unknown command/);
    expect(driver.cli("FENCE server 1 TXN THEN 2 INCR n")).toMatch(/cannot be run inside/);
    expect(driver.cli("FENCE nodoor 1 SET a 1")).toMatch(/FENCED/);
    expect(driver.cli("FENCE s 1 SET a 1")).toMatch(/FENCED/);
    expect(driver.cli("EXISTS a n")).toBe("(integer) 0");
  });
});

describe("an election", () => {
  it("has one winner, and the next candidate wins when it resigns or its lease ends", () => {
    const driver = new Driver({ time: 1000 });
    driver.cli("ELECTION.STAND mayor alice 100");
    driver.cli("ELECTION.STAND mayor bob 100");
    driver.cli("ELECTION.STAND mayor carol 100");
    expect(driver.cli("ELECTION.RESIGN mayor alice")).toBe("(integer) 1");
    expect(driver.cli("ELECTION.WINNER mayor")).toContain('"bob"');
    expect(driver.cli("ELECTION.KEEP mayor 2 500")).toBe("OK");
    driver.time = 1499;
    driver.commit([]);
    expect(driver.cli("ELECTION.WINNER mayor")).toContain('"bob"');
    driver.time = 1500;
    driver.commit([]);
    expect(driver.cli("ELECTION.WINNER mayor")).toContain('"carol"');
    expect(driver.cli("ELECTION.KEEP mayor 2 500")).toMatch(/FENCED/);
  });
});

describe("the names of owners", () => {
  it.each([
    "LOCK.TRY k NAME 100",
    "LOCK.WAIT k NAME 100 100",
    "ELECTION.STAND k NAME 100",
    "SEMAPHORE.TRY k 2 NAME 100",
    "SEMAPHORE.WAIT k 2 NAME 100 100",
  ])("have the key limit in %s", (line) => {
    const driver = new Driver();
    const { keyBytesMax } = driver.machine.config;
    const run = (bytes: number): string => driver.cli(line.replace("NAME", "x".repeat(bytes)));
    expect(run(keyBytesMax)).toContain("(integer) 1");
    expect(run(keyBytesMax + 1)).toBe(`(error) ERR the name of an owner has at most ${keyBytesMax} bytes`);
  });

  it("spread the end of many locks over several commits, if their bytes exceed those of one commit", () => {
    const driver = new Driver();
    const { keyBytesMax, writtenBytesPerCommit } = driver.machine.config;
    const locks = 1000;
    const owners = 18;
    const nameOf = (owner: number): string => String(owner).padEnd(keyBytesMax, "x");
    for (let lock = 0; lock < locks; lock++)
      driver.commit(Array.from({ length: owners }, (_, at) => ["LOCK.WAIT", `l${lock}`, nameOf(at), "100", "60000"]));
    const passed = (): number =>
      Array.from({ length: locks }, (_, lock) => driver.query(["LOCK.HOLDER", `l${lock}`])).filter(
        (reply) => "kind" in reply && reply.kind === "array",
      ).length;
    // Without recent writes, a commit gets its full limits.
    driver.time += 1000;
    driver.commit([]);
    expect(passed()).toBeGreaterThan(0);
    expect(passed() * owners * keyBytesMax).toBeLessThan(writtenBytesPerCommit);
    // Such a lock takes the steps of seven small ones.
    driver.passDeadlines(30);
    expect(passed()).toBe(locks);
  });
});
