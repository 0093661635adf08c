import { type CommandGroup, encodeCommand, type Numbering } from "@quorate/core";
import { scaled } from "@quorate/test-kit";
import { clusterOf, type DriveOptions, Driver } from "@quorate/test-kit/driver";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { bytesOf } from "../src/base/byte-string.ts";
import { printReply } from "../src/base/print-reply.ts";
import type { Reply } from "../src/index.ts";

interface Numbered {
  readonly sequence: number;
  readonly acknowledgedUpTo?: number;
  readonly order?: Numbering["order"];
  readonly words: readonly string[];
  readonly notAfter?: number;
  readonly id?: string;
  readonly clientSignature?: Uint8Array;
}

class SessionDriver extends Driver {
  readonly id: string;

  constructor(options: DriveOptions & { readonly open?: readonly string[] } = {}) {
    super(options);
    const opened = this.run("SESSION.OPEN", ...(options.open ?? []));
    this.id = opened.kind === "bulk" ? opened.value : printReply(opened);
  }

  send(...commands: readonly Numbered[]): string[] {
    const payload = commands.map(
      ({ sequence, acknowledgedUpTo = 0, words, notAfter, id = this.id, clientSignature, order }) =>
        encodeCommand({
          words: words.map(bytesOf),
          notAfter: notAfter ?? Number.MAX_SAFE_INTEGER,
          session: { id, sequence, acknowledgedUpTo, ...(order && { order }) },
          user: "",
          clientSignature,
        }),
    );
    const group: CommandGroup = { author: 0, timestamp: this.time, payload };
    const index = this.machine.index + 1;
    const { replies, nextDeadline } = this.machine.apply({ index, time: this.time, chainDigest: "" }, [group]);
    this.nextDeadline = nextDeadline;
    return replies[0]!.map((reply: Reply) => printReply(reply));
  }
}

describe("a session", () => {
  it("applies a number once and returns the same reply to retries", () => {
    const driver = new SessionDriver();
    const incr = { sequence: 1, words: ["INCR", "n"] };
    expect(driver.send(incr, incr)).toEqual(["(integer) 1", "(integer) 1"]);
    expect(driver.send(incr, { sequence: 2, words: ["INCR", "n"] })).toEqual(["(integer) 1", "(integer) 2"]);
    expect(driver.cli("GET n")).toBe('"2"');
  });

  it("keeps an error as the reply, even if a retry would succeed", () => {
    const driver = new SessionDriver();
    driver.run("SADD", "s", "x");
    const get = { sequence: 1, words: ["INCR", "s"] };
    const [refused] = driver.send(get);
    expect(refused).toMatch(/WRONGTYPE/);
    driver.run("DEL", "s");
    expect(driver.send(get)).toEqual([refused]);
  });

  it("defers a kept reply if the commit's limit for replies is reached", () => {
    const driver = new SessionDriver({ config: { replyBytesPerCommit: 2500 } });
    driver.run("SET", "long", "x".repeat(984));
    const get = { sequence: 1, words: ["GETDEL", "long"] };
    const [reply] = driver.send(get);
    expect(driver.send(get, get, get, get, get)).toEqual([
      reply,
      reply,
      reply,
      ...Array(2).fill(expect.stringMatching(/WINDOW/)),
    ]);
    expect(driver.send(get)).toEqual([reply]);
  });

  it("shares one quota for replies with the other sessions of its user", () => {
    const driver = new SessionDriver({ config: { recordBytesPerUserMax: 25_000 } });
    driver.run("SET", "long", "x".repeat(10_000));
    const get = { sequence: 1, words: ["GET", "long"] };
    const ids = [1, 2, 3].map((): string => JSON.parse(printReply(driver.run("SESSION.OPEN"))));
    const [value, second, third] = driver.send(...ids.map((id) => ({ ...get, id })));
    expect([second, third]).toEqual([value, expect.stringMatching(/^\(error\).* reply /)]);
    expect(driver.send({ sequence: 1, words: ["INCR", "n"] })).toEqual(["(integer) 1"]);
    const next = { ...get, id: ids[0]!, sequence: 2 };
    expect(driver.send(next, { ...next, acknowledgedUpTo: 1 })).toEqual([expect.stringMatching(/WINDOW/), value]);
  });

  it("runs its oldest command, even if later ones have filled it with replies", () => {
    const driver = new SessionDriver({ config: { sessionReplyBytesMax: 500 } });
    driver.run("SET", "long", "x".repeat(1000));
    const [value, ...others] = driver.send(...[3, 2, 1].map((sequence) => ({ sequence, words: ["GET", "long"] })));
    expect(others).toEqual([expect.stringMatching(/WINDOW/), value]);
  });

  it("defers a kept error too", () => {
    const driver = new SessionDriver({ config: { replyBytesPerCommit: 3000 } });
    const fail = { sequence: 1, words: ["EVAL", "return {err = ('e'):rep(2000)}", "0"] };
    const [reply] = driver.send(fail);
    expect(driver.send(fail, fail, fail)).toEqual([reply, reply, expect.stringMatching(/WINDOW/)]);
  });

  it("unpacks no more long replies in a commit after one was too large", () => {
    const driver = new SessionDriver({ config: { replyBytesPerCommit: 200_000 } });
    const long = { sequence: 1, words: ["MGET", ...Array<string>(2000).fill("k")] };
    const shorter = { sequence: 2, words: ["MGET", ...Array<string>(100).fill("k")] };
    driver.send(long, shorter);
    expect(driver.send(long, long, long, shorter).slice(2)).toEqual(Array(2).fill(expect.stringMatching(/WINDOW/)));
  });

  it("refuses to nest outcomes without end", () => {
    const driver = new SessionDriver();
    const deep = "local t = {} for i = 1, 99 do t = {t} end return t";
    const replies = driver.send({ sequence: 1, words: ["EVAL", deep, "0"] });
    for (let sequence = 2; sequence <= 40; sequence++)
      replies.push(...driver.send({ sequence, words: ["SESSION.OUTCOME", driver.id, String(sequence - 1)] }));
    expect(replies.findIndex((reply) => reply.includes("nested too deeply"))).toBeGreaterThan(20);
  });

  it("accepts numbers in any order inside its window and rejects others", () => {
    const driver = new SessionDriver({ config: { sessionWindow: 4 } });
    expect(driver.send({ sequence: 4, words: ["INCR", "n"] })).toEqual(["(integer) 1"]);
    expect(driver.send({ sequence: 2, words: ["INCR", "n"] })).toEqual(["(integer) 2"]);
    expect(driver.send({ sequence: 5, words: ["INCR", "n"] })[0]).toMatch(/^\(error\) WINDOW/);
    expect(driver.send({ sequence: 5, acknowledgedUpTo: 2, words: ["INCR", "n"] })).toEqual(["(integer) 3"]);
  });

  it("shows a command its own acknowledgement", () => {
    const driver = new SessionDriver({ config: { sessionWindow: 4 } });
    const resolve = (sequence: number, number: string): string =>
      driver.send({ sequence, acknowledgedUpTo: sequence - 1, words: ["SESSION.RESOLVE", driver.id, number] })[0]!;
    driver.send({ sequence: 1, words: ["INCR", "n"] });
    expect(resolve(2, "1")).toContain("forgotten");
    expect(resolve(3, "6")).toContain("rejected");
  });

  it("ends at SESSION.ATTACH with the time-out 0, unless it has a later generation", () => {
    const driver = new SessionDriver();
    driver.cli(`SESSION.ATTACH ${driver.id} 2 1000`);
    expect(driver.cli(`SESSION.ATTACH ${driver.id} 1 0`)).toContain("STALE");
    for (const _ of [1, 2]) expect(driver.cli(`SESSION.ATTACH ${driver.id} 2 0`)).toBe("(nil)");
    expect(driver.cli("SESSION.LIST")).toBe("(empty array)");
  });

  it("keeps only the outcomes of unacknowledged numbers in its window", () => {
    const driver = new SessionDriver({ config: { sessionWindow: 4 } });
    const resolve = (number: number): string => driver.cli(`SESSION.RESOLVE ${driver.id} ${number}`);
    for (let number = 1; number <= 40; number++) {
      if (number <= 4) expect(resolve(number)).toContain("rejected");
      else expect(resolve(number)).toMatch(/^\(error\) WINDOW/);
    }
    const kept = (): number => driver.recordsOf("replies.outcome").length;
    expect(kept()).toBe(4);
    driver.send({ sequence: 5, acknowledgedUpTo: 4, words: ["INCR", "n"] });
    // The record of the session holds one short reply.
    expect(kept()).toBe(0);
    expect(resolve(5)).toContain("applied");
    expect(resolve(8)).toContain("rejected");
    expect(resolve(9)).toMatch(/^\(error\) WINDOW/);
  });

  it("rejects an acknowledged number and removes its reply", () => {
    const driver = new SessionDriver();
    driver.send({ sequence: 1, words: ["INCR", "n"] });
    driver.send({ sequence: 2, acknowledgedUpTo: 1, words: ["INCR", "n"] });
    expect(driver.send({ sequence: 1, words: ["INCR", "n"] })[0]).toMatch(/^\(error\) STALE/);
    expect(driver.cli(`SESSION.OUTCOME ${driver.id} 1`)).toContain("forgotten");
    expect(driver.cli("GET n")).toBe('"2"');
  });

  it("ends after its time-out without a command, and then rejects commands", () => {
    const driver = new SessionDriver({ open: ["TIMEOUT", "1000"] });
    driver.time += 900;
    expect(driver.send({ sequence: 1, words: ["INCR", "n"] })).toEqual(["(integer) 1"]);
    driver.time += 900;
    expect(driver.send({ sequence: 2, words: ["INCR", "n"] })).toEqual(["(integer) 2"]);
    expect(driver.nextDeadline).toBe(1_000_000 + 900 + 1000);
    driver.time += 1000;
    expect(driver.send({ sequence: 3, words: ["INCR", "n"] })[0]).toMatch(/^\(error\) NOSESSION/);
    expect(driver.send({ sequence: 2, words: ["INCR", "n"] })[0]).toMatch(/^\(error\) NOSESSION/);
    expect(driver.cli("GET n")).toBe('"2"');
    expect(driver.nextDeadline).toBeUndefined();
  });

  it("records an expired command as rejected", () => {
    const driver = new SessionDriver();
    driver.time += 10;
    const late = { sequence: 1, words: ["INCR", "n"], notAfter: driver.time - 1 };
    expect(driver.send(late)[0]).toMatch(/^\(error\) REJECTED/);
    expect(driver.send({ ...late, notAfter: driver.time + 5 })[0]).toMatch(/^\(error\) REJECTED/);
    expect(driver.cli("EXISTS n")).toBe("(integer) 0");
    expect(driver.cli(`SESSION.OUTCOME ${driver.id} 1`)).toContain("rejected");
  });

  it("never applies a number after SESSION.RESOLVE has rejected it", () => {
    const driver = new SessionDriver();
    driver.send({ sequence: 1, words: ["INCR", "n"] });
    expect(driver.cli(`SESSION.RESOLVE ${driver.id} 1`)).toBe('1) "applied"\n2) (integer) 1');
    expect(driver.cli(`SESSION.RESOLVE ${driver.id} 2`)).toContain("rejected");
    expect(driver.send({ sequence: 2, words: ["INCR", "n"] })[0]).toMatch(/REJECTED/);
    expect(driver.cli("GET n")).toBe('"1"');
  });

  it("can be closed by one of its own commands and leaves no records", () => {
    const driver = new SessionDriver();
    driver.send({ sequence: 1, words: ["SET", "a", "1"] });
    expect(driver.send({ sequence: 2, words: ["SESSION.CLOSE", driver.id] })).toEqual(["(integer) 1"]);
    expect(driver.send({ sequence: 3, words: ["INCR", "n"] })[0]).toMatch(/NOSESSION/);
    driver.time += 10_000_000;
    driver.run("DBSIZE");
    const entries = driver.entries();
    expect(entries.filter(([key]) => key.includes("replies."))).toEqual([]);
  });

  it("can only be used by its user and has an unpredictable name", () => {
    const driver = new SessionDriver();
    const as = (user: string, words: readonly string[], session?: { id: string; sequence: number }): string => {
      const numbering = session && { ...session, acknowledgedUpTo: 0 };
      const envelope = encodeCommand({
        words: words.map(bytesOf),
        notAfter: Number.MAX_SAFE_INTEGER,
        session: numbering,
        user,
        clientSignature: undefined,
      });
      const group: CommandGroup = { author: 0, timestamp: driver.time, payload: [envelope] };
      const index = driver.machine.index + 1;
      const { replies } = driver.machine.apply({ index, time: driver.time, chainDigest: `chain ${index}` }, [group]);
      return printReply(replies[0]![0]!);
    };
    const id = as("ann", ["SESSION.OPEN"]).replaceAll('"', "");
    expect(id).toMatch(/^\d+\.\d+\.[0-9a-z]{6,}$/);
    expect(as("ann", ["SET", "a", "secret", "GET"], { id, sequence: 1 })).toBe("(nil)");
    expect(as("ann", ["GETDEL", "a"], { id, sequence: 2 })).toBe('"secret"');
    for (const user of ["bob", ""]) {
      expect(as(user, ["GET", "a"], { id, sequence: 2 })).toMatch(/NOPERM the session was opened by another user/);
      for (const words of [
        ["SESSION.CLOSE", id],
        ["SESSION.KEEP", id],
        ["SESSION.RESOLVE", id, "3"],
      ])
        expect(as(user, words)).toMatch(/NOPERM the session was opened by another user/);
    }
    expect(as("ann", ["GET", "a"], { id, sequence: 2 })).toBe('"secret"');
    expect(as("ann", ["SESSION.CLOSE", id])).toBe("(integer) 1");
  });

  it("counts for the quota of its user, and can be listed and ended by administrators", () => {
    const driver = new Driver({ time: 1000, config: { sessionsPerUserMax: 2 } });
    driver.user = "ann";
    const open = (): string => driver.cli("SESSION.OPEN TIMEOUT 500").replaceAll('"', "");
    const first = open();
    const second = open();
    expect(open()).toMatch(/limit of 2 sessions/);
    driver.user = "root";
    expect(driver.cli("SESSION.LIST")).toContain(`"${first}"\n   2) "ann"\n   3) (integer) 0\n   4) (integer) 500`);
    expect(driver.cli(`SESSION.LIST AFTER ${second}`)).toBe("(empty array)");
    expect([driver.cli(`SESSION.END ${first}`), driver.cli(`SESSION.END ${first}`)]).toEqual([
      "(integer) 1",
      "(integer) 0",
    ]);
    driver.user = "ann";
    expect(open()).toMatch(/^\d/);
    expect(open()).toMatch(/limit of 2 sessions/);
    driver.time = 2000;
    driver.commit([]);
    expect(open()).toMatch(/^\d/);
  });

  it("without a user can be used by every client that knows its name", () => {
    const driver = new SessionDriver();
    expect(driver.send({ sequence: 1, words: ["INCR", "n"] })).toEqual(["(integer) 1"]);
    expect(driver.cli(`SESSION.CLOSE ${driver.id}`)).toBe("(integer) 1");
  });

  it("with a client key accepts only commands signed by that key", () => {
    const signatureOf = (byte: number): Uint8Array => new Uint8Array(64).fill(byte);
    const key = "\x07".repeat(32);
    const driver = new SessionDriver({ open: ["KEY", key], cluster: clusterOf(1) });
    expect(driver.query(["SESSION.KEY", driver.id])).toEqual({ kind: "bulk", value: key });
    const command = { sequence: 1, words: ["INCR", "n"] };
    expect(driver.send(command)[0]).toMatch(/NOPERM/);
    expect(driver.send({ ...command, clientSignature: signatureOf(8) })[0]).toMatch(/NOPERM/);
    expect(driver.send({ ...command, clientSignature: signatureOf(7) })).toEqual(["(integer) 1"]);
    expect(new Driver().cli("SESSION.OPEN KEY abc")).toMatch(/as its 32 bytes/);
  });

  it("applies every number at most once, with any order of retries and acknowledgements", async () => {
    const step = fc.record({ sequence: fc.integer({ min: 1, max: 30 }), lag: fc.nat(12), fresh: fc.boolean() });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 80 }), (steps) => {
        const driver = new SessionDriver({ config: { sessionWindow: 8 } });
        const answers = new Map<number, string>();
        for (const { sequence, lag, fresh } of steps) {
          const acknowledgedUpTo = fresh ? 0 : Math.max(0, sequence - 1 - lag);
          const [answer] = driver.send({ sequence, acknowledgedUpTo, words: ["RPUSH", "log", String(sequence)] });
          if (answer!.startsWith("(error)")) continue;
          expect(answers.get(sequence) ?? answer).toBe(answer);
          answers.set(sequence, answer!);
        }
        const log = driver.run("LRANGE", "log", "0", "-1");
        const applied = log.kind === "array" ? log.items.map((item) => (item.kind === "bulk" ? item.value : "")) : [];
        expect(applied.toSorted()).toEqual([...answers.keys()].map(String).toSorted());
      }),
      { numRuns: scaled({ small: 30, all: 60, long: 100 }) },
    );
  });
});

describe("an ordered command", () => {
  const push = (sequence: number, after: number, generation = 0): Numbered => ({
    sequence,
    order: { generation, after },
    words: ["RPUSH", "log", String(sequence)],
  });
  const attach = (driver: SessionDriver, generation: number): string =>
    driver.cli(`SESSION.ATTACH ${driver.id} ${generation} 1000`);

  it("runs only after its predecessor, and never after a successor", () => {
    const driver = new SessionDriver();
    expect(driver.send(push(3, 1))[0]).toMatch(/WINDOW sequence 3 has not run/);
    expect(driver.send(push(1, 0), push(3, 1), push(1, 0))).toEqual(["(integer) 1", "(integer) 2", "(integer) 1"]);
    expect(driver.send(push(2, 1))[0]).toMatch(/REJECTED/);
  });

  it("runs after a predecessor that has failed, or that the client has given up", () => {
    const driver = new SessionDriver();
    expect(driver.send({ ...push(1, 0), words: ["NOSUCH"] }, push(2, 1))[1]).toBe("(integer) 1");
    expect(driver.send({ ...push(4, 3), acknowledgedUpTo: 3 })).toEqual(["(integer) 2"]);
    expect(driver.send(push(3, 2))[0]).toMatch(/STALE/);
  });

  it("of an earlier generation is not applied, and keeps its number for the new generation", () => {
    const driver = new SessionDriver();
    driver.send(push(1, 0));
    expect(attach(driver, 2)).toBe(`1) "${driver.id}"\n2) (integer) 1`);
    expect(attach(driver, 1)).toMatch(/STALE/);
    expect(driver.send(push(2, 1))[0]).toMatch(/STALE the session has generation 2/);
    expect(driver.send(push(1, 0, 2), push(2, 1, 2))).toEqual(["(integer) 1", "(integer) 2"]);
  });

  it("keeps its number and holds its successors back if it has expired", () => {
    const driver = new SessionDriver();
    expect(driver.send({ ...push(1, 0), notAfter: 1 }, push(2, 1)).join()).toMatch(/REJECTED.*WINDOW/);
    expect(driver.send(push(1, 0), push(2, 1))).toEqual(["(integer) 1", "(integer) 2"]);
  });

  it("that waits for a key can run again until it takes an element", () => {
    const driver = new SessionDriver();
    const pop = { ...push(1, 0), words: ["BLPOP", "jobs", "0"] };
    expect(driver.send(pop)).toEqual(["(nil)"]);
    driver.run("SET", "jobs", "text");
    expect(driver.send(pop)[0]).toMatch(/WRONGTYPE/);
    driver.run("DEL", "jobs");
    driver.run("RPUSH", "jobs", "a", "b");
    expect(driver.send(pop, pop)).toEqual(Array(2).fill('1) "jobs"\n2) "a"'));
  });

  it("cannot be ended by another user; that user gets a new session", () => {
    const driver = new Driver();
    const nameOf = (user: string, id: string, generation: number): string => {
      driver.user = user;
      return driver.cli(`SESSION.ATTACH ${id} ${generation} 1000`).split('"')[1]!;
    };
    const id = nameOf("ann", "none", 1);
    expect(nameOf("bob", id, 9)).not.toBe(id);
    expect(nameOf("ann", id, 2)).toBe(id);
  });

  it("is applied once and in order, however its attempts are delayed or repeated", async () => {
    const attempt = fc.record({ sequence: fc.integer({ min: 1, max: 6 }), age: fc.nat(1), attaches: fc.nat(5) });
    await fc.assert(
      fc.property(fc.array(attempt, { minLength: 30, maxLength: 80 }), (attempts) => {
        const driver = new SessionDriver();
        let generation = 1;
        let applied = 0;
        attach(driver, generation);
        for (const { age, attaches, sequence } of attempts) {
          if (attaches === 0) expect(attach(driver, ++generation)).toContain(`(integer) ${applied}`);
          if (age === 0 && sequence === applied + 1) applied++;
          const [reply] = driver.send(push(sequence, sequence - 1, generation - age));
          expect(reply).toContain(sequence <= applied ? `(integer) ${sequence}` : "(error)");
        }
        expect(driver.cli("LLEN log")).toBe(`(integer) ${applied}`);
      }),
      { numRuns: scaled({ small: 10, all: 30, long: 300 }) },
    );
  });
});
