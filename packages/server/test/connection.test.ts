import { bytesOf, CommandError, NULL, type Reply } from "@quorate/machine";
import { scaled, waitUntil } from "@quorate/test-kit";
import { createSoloReplica } from "@quorate/test-kit/solo-replica";
import * as fc from "fast-check";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { OPEN } from "../../../services/redis/test/server/open-server.ts";
import type { Access } from "../src/access/access.ts";
import { HELD_BYTES_MAX } from "../src/client-memory.ts";
import type { GatedClient } from "../src/gate/gated-client.ts";
import type { Outcome } from "../src/replica-api.ts";
import { connect, ManualReplica, replied, words } from "./connect.ts";

const isWrite = (name: string): boolean => name.startsWith("SET");

describe("Connection", () => {
  it("submits and answers all commands in order, even if their replies arrive in another order", async () => {
    const step = fc.oneof(
      fc.constantFrom("write" as const, "read" as const, "local" as const),
      // Whether a blocking command of another client is in the log.
      fc.boolean(),
      fc.record({ settle: fc.nat(), how: fc.constantFrom("reply", "reply", "reply", "refuse") }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
        const manual = new ManualReplica(createSoloReplica());
        let heldBytes = 0;
        const hold = (bytes: number): void => void (heldBytes += bytes);
        const client = { hold, hasTime: () => true } as GatedClient;
        const { connection, answers, answer } = connect(manual.replica, { client });
        let isWoken = false;
        Object.defineProperty(connection.handlers[0], "hasOpenWrites", { get: () => isWoken });
        let count = 0;
        let madeCount = 0;
        const sent: string[] = [];
        for (const one of steps) {
          if (typeof one === "boolean") isWoken = one;
          else if (typeof one === "object") {
            const waiting = manual.open;
            const chosen = waiting[one.settle % Math.max(1, waiting.length)];
            if (chosen === undefined) continue;
            const outcome: Outcome =
              one.how === "reply" ? replied(chosen.name) : { kind: "refused", reason: "overloaded" };
            manual.settle(chosen, outcome);
          } else {
            const name = one === "write" ? `SET ${count++} x` : one === "read" ? `GET ${count++}` : `local ${count++}`;
            sent.push(name);
            const before = manual.open.length;
            const make = (): Reply => {
              madeCount++;
              return { kind: "simple", text: name };
            };
            if (one === "local") connection.local(make, answer);
            else connection.run(words(name), answer);
            // A write waits for earlier reads. A read behind an unanswered write goes through the log.
            const unsent = sent.filter((other) => !other.startsWith("local")).length - manual.sent.length;
            if (one === "write" && unsent === 0) expect(manual.open.some(({ way }) => way === "read")).toBe(false);
            if (one === "read" && unsent === 0 && manual.open.length > before) {
              const hasOpenWrites = manual.open.some((other) => other.way === "log" && isWrite(other.name));
              expect(manual.sent.at(-1)!.way).toBe(hasOpenWrites || isWoken ? "log" : "read");
            }
          }
          // Otherwise a read on the faster way could see an older state than an earlier one.
          expect(new Set(manual.open.map(({ way }) => way)).size).toBeLessThan(2);
          const waitingReplies = madeCount + manual.sent.length - manual.open.length - answers.length;
          expect(heldBytes).toBeGreaterThanOrEqual(waitingReplies * "GET 0".length);
        }
        while (manual.open.length > 0) manual.settle(manual.open[0]!, replied(manual.open[0]!.name));
        expect(manual.sent.map(({ name }) => name)).toEqual(sent.filter((name) => !name.startsWith("local")));
        expect(answers.length).toBe(sent.length);
        for (const [at, { text }] of answers.entries())
          expect(text === sent[at] || text.startsWith("OVERLOADED")).toBe(true);
        expect(connection.pendingCount).toBe(0);
        expect([connection.pendingBytes, heldBytes]).toEqual([0, 0]);
      }),
      { numRuns: scaled({ small: 60, all: 500 }) },
    );
  });

  it("pipelines writes, submits reads behind writes to the log, and delays writes behind reads", () => {
    const manual = new ManualReplica(createSoloReplica());
    const { send } = connect(manual.replica);
    send("SET a 1", "SET b 2", "GET a");
    expect(manual.sent.map(({ way }) => way)).toEqual(["log", "log", "log"]);
    for (const one of manual.open) manual.settle(one, replied("OK"));
    send("GET a", "GET b", "SET c 3", "GET c");
    expect(manual.open.map(({ way, name }) => `${way} ${name}`)).toEqual(["read GET a", "read GET b"]);
    for (const one of manual.open) manual.settle(one, replied("1"));
    expect(manual.open.map(({ way, name }) => `${way} ${name}`)).toEqual(["log SET c 3", "log GET c"]);
  });

  it("keeps at most an eighth of the account in replies that wait for a turn", () => {
    const manual = new ManualReplica(createSoloReplica());
    const { connections } = manual.replica;
    connections.gate.limitMemory(8 * 1024 * 1024);
    // Only answers name their size, and the turn never comes.
    const client = {
      hold() {},
      hasTime: (bytes?: number) => bytes === undefined,
      nextTurn: () => new Promise(() => {}),
    };
    const { answers, connection, send } = connect(manual.replica, { client: client as unknown as GatedClient });
    send("SET a 1", "SET b 2", "SET c 3", "SET d 4");
    const counts = manual.open.map((one) => {
      manual.settle(one, replied("x".repeat(400 * 1024)));
      return answers.length;
    });
    expect(counts).toEqual([0, 0, 3, 3]);
    connection.close();
    expect(connections.waitingReplyBytes).toBe(0);
  });

  it("lets no read overtake earlier ones that take a slower way", () => {
    const manual = new ManualReplica(createSoloReplica());
    const { connection, send, answers } = connect(manual.replica);
    const open = (): string[] => manual.open.map(({ way, name }) => `${way} ${name}`);
    send("SET a 1", "GET a");
    manual.settle(manual.open[0]!, replied("OK"));
    send("GET b");
    expect(open()).toEqual(["log GET a"]);
    manual.settle(manual.open[0]!, replied("1"));
    expect(open()).toEqual(["read GET b"]);
    const readStale = vi.spyOn(manual.replica, "readStale");
    connection.stale = true;
    send("GET c");
    expect(readStale).not.toHaveBeenCalled();
    manual.settle(manual.open[0]!, replied("2"));
    expect(answers.map(({ text }) => text)).toEqual(["OK", "1", "2", "nil"]);
  });

  it.each(["GET", "SET a"])("refuses a user while the replica keeps too much of its abandoned %s", async (start) => {
    const manual = new ManualReplica(createSoloReplica());
    const large = new Uint8Array(HELD_BYTES_MAX / 3);
    const [closing, timingOut, later] = [undefined, 1, undefined].map((deadlineMs) =>
      connect(manual.replica, { deadlineMs }),
    );
    closing!.connection.run([...words(start), large], closing!.answer);
    closing!.connection.close();
    later!.send("GET b");
    manual.settle(manual.open[1]!, replied("1"));
    timingOut!.connection.run([bytesOf("GET"), large], timingOut!.answer);
    await timingOut!.texts(1);
    later!.send("GET b", "SET b 2");
    const codes = later!.answers.map(({ text }) => text.split(" ")[0]);
    expect([codes, manual.open.length]).toEqual([["1", "OVERLOADED", "OVERLOADED"], 2]);
    const { abandoned } = manual.replica.connections;
    expect(abandoned.isFullFor("other")).toBe(false);
    abandoned.add("other", 1000);
    manual.settle(manual.open[0]!, replied("late"));
    expect(abandoned.isFullFor("")).toBe(false);
    abandoned.add("other", -1000);
    for (const one of manual.open) manual.settle(one, replied("late"));
    expect(abandoned.isEmpty).toBe(true);
  });

  it("counts the check of a blocking pop until the replica has ended it", () => {
    const manual = new ManualReplica(createSoloReplica());
    const { abandoned } = manual.replica.connections;
    const { connection, send } = connect(manual.replica);
    send("BLPOP jobs 0");
    connection.close();
    expect([manual.open.map(({ way }) => way), abandoned.isEmpty]).toEqual([["read"], false]);
    manual.settle(manual.open[0]!, { kind: "refused", reason: "stopping" });
    expect(abandoned.isEmpty).toBe(true);
    abandoned.add("", HELD_BYTES_MAX);
    const refused = connect(manual.replica);
    refused.send("BLPOP jobs 0");
    expect([manual.open, refused.answers[0]?.text.split(" ")[0]]).toEqual([[], "OVERLOADED"]);
  });

  it("answers thousands of sleeping pops, although the replica refuses each one as soon as it wakes", async () => {
    const replica = createSoloReplica();
    const sleepers = Array.from({ length: 2000 }, () => connect(replica));
    for (const { send } of sleepers) send("BLPOP jobs 0");
    await waitUntil(() => replica.connections.abandoned.isEmpty);
    const submit = replica.submit.bind(replica);
    replica.submit = (submission, answer) => {
      if (Buffer.from(submission.words[0]!).toString() === "BLPOP") answer({ kind: "refused", reason: "no-quorum" });
      else submit(submission, answer);
    };
    const pusher = connect(replica);
    pusher.send("RPUSH jobs x");
    expect(await pusher.texts(1)).toEqual(["1"]);
    await waitUntil(() => sleepers.every(({ answers }) => answers.length === 1));
  });

  it("counts the commands of a transaction until EXEC is answered", () => {
    const manual = new ManualReplica(createSoloReplica());
    const { answer, connection, send } = connect(manual.replica);
    send("MULTI");
    connection.run([...words("SET a"), new Uint8Array(50_000)], answer);
    connection.local(() => ({ kind: "simple", text: "echo" }), answer, {}, [bytesOf("ECHO"), new Uint8Array(50_000)]);
    send("EXEC");
    expect(connection.heldBytes).toBeGreaterThan(100_000);
    manual.settle(manual.open[0]!, replied("done"));
    expect(connection.heldBytes).toBe(0);
  });

  it("in a crowd, pauses only a connection whose own answers will wake it", () => {
    const manual = new ManualReplica(createSoloReplica());
    const [crowd, reader, blocked] = [0, 1, 2].map(() => connect(manual.replica));
    const reads = (count: number): string[] => Array(count).fill("GET a");
    reader!.send(...reads(16));
    blocked!.send("BLPOP jobs 0", ...reads(100));
    const mixed = connect(manual.replica);
    mixed.send("GET a", "SET a 1", ...reads(14));
    expect(reader!.connection.isFull).toBe(false);
    crowd!.send(...reads(32 * 1024));
    expect([reader!.connection.isFull, blocked!.connection.isFull]).toEqual([true, false]);
    expect(mixed.connection.isFull).toBe(true);
    for (const one of manual.open.slice(0, 9)) manual.settle(one, replied("1"));
    expect(reader!.connection.hasRoom).toBe(true);
    for (const each of [crowd, reader, blocked, mixed]) each!.connection.close();
  });

  it("wakes its server when a command with others behind it begins to wait for a key", async () => {
    const manual = new ManualReplica(createSoloReplica());
    const onPauseEnd = vi.fn();
    const { connection, send } = connect(manual.replica, { onPauseEnd });
    connect(manual.replica).send("SET other 1");
    send("BLMOVE jobs done LEFT LEFT 0", "GET a");
    manual.settle(manual.open[1]!, { kind: "reply", reply: NULL, index: 1, block: undefined });
    await waitUntil(() => onPauseEnd.mock.calls.length > 0);
    expect(connection.pendingCount).toBe(2);
    connection.close();
  });

  it("replaces secrets before it submits a command, and delays later commands meanwhile", async () => {
    const seal: Access["seal"] = (sent) =>
      Buffer.from(sent[0]!).toString() === "SET" ? Promise.resolve([...sent.slice(0, 2), bytesOf("sealed")]) : sent;
    const { send, texts } = connect(createSoloReplica(), { access: { ...OPEN, seal } });
    send("SET a secret", "GET a");
    expect(await texts(2)).toEqual(["OK", "sealed"]);
    const refusing = connect(createSoloReplica(), {
      access: { ...OPEN, seal: () => Promise.reject(new CommandError("ERR not a fit secret")) },
    });
    refusing.send("SET a secret");
    expect(await refusing.texts(1)).toEqual(["ERR not a fit secret"]);
  });

  it("refuses clients that have not signed in if that is required", async () => {
    const access: Access = {
      ...OPEN,
      open: false,
      anonymous: undefined,
      signIn: async (_, secret) => (secret === "right" ? "ann" : undefined),
    };
    const replica = createSoloReplica();
    const events: unknown[] = [];
    const { connection, send, texts } = connect(replica, { access, audit: (...event) => void events.push(event) });
    send("GET a", "NONSENSE");
    expect(await texts(2)).toEqual(["NOAUTH Authentication required.", "NOAUTH Authentication required."]);
    expect(await connection.signIn(undefined, "wrong")).toBe(false);
    expect(await connection.signIn(undefined, "right")).toBe(true);
    send("SET a 1");
    expect(await texts(1)).toEqual(["OK"]);
    expect(replica.submissions.at(-1)!.user).toBe("ann");
    send("USER.DROP bob");
    expect(await texts(1)).toEqual(["0"]);
    expect(events).toEqual([
      ["a sign-in failed", { user: undefined }],
      ["an administrative command", { user: "ann", command: "USER.DROP" }],
    ]);
    connection.reset();
    send("GET a");
    expect(await texts(1)).toEqual(["NOAUTH Authentication required."]);
  });

  it("continues after commands that were not applied", async () => {
    const replica = createSoloReplica();
    const { send, texts, broken } = connect(replica);
    replica.refuse("no-quorum");
    send("SET a 1", "SET a 2", "GET a");
    for (const text of await texts(3)) expect(text).toMatch(/^NOQUORUM .*not applied/);
    replica.refuse(undefined);
    send("GET a");
    expect(await texts(1)).toEqual(["nil"]);
    expect(broken).toEqual([]);
  });

  it("closes if a command was refused but a later one was applied", async () => {
    const manual = new ManualReplica(createSoloReplica());
    const { send, answers, broken } = connect(manual.replica);
    send("SET a 1", "SET b 2", "SET c 3");
    manual.settle(manual.open[0]!, { kind: "refused", reason: "no-quorum" });
    manual.settle(manual.open[0]!, replied("OK"));
    await waitUntil(() => broken.length > 0);
    expect(answers.map(({ text }) => text.split(" ")[0])).toEqual(["NOQUORUM", "(closed)", "OK", "INDETERMINATE"]);
  });

  it("closes after an indeterminate command only if later commands were already submitted", async () => {
    const replica = createSoloReplica();
    const { send, texts, broken } = connect(replica);
    replica.blur("its block was lost from sight");
    send("SET a 1");
    const [text] = await texts(1);
    expect(text).toMatch(/^INDETERMINATE its block was lost from sight; .*may have been applied/);
    expect(broken).toEqual([]);
    send("SET a 1", "SET b 2");
    expect((await texts(3)).map((one) => one.split(" ")[0])).toEqual(["INDETERMINATE", "(closed)", "INDETERMINATE"]);
    send("GET a");
    expect(await texts(1)).toEqual(["NOQUORUM the connection has ended; the command was not applied"]);
  });

  it("answers after the deadline: submitted writes as indeterminate, everything else as not applied", async () => {
    const replica = createSoloReplica();
    replica.hold();
    const slow = connect(replica, { deadlineMs: 30 });
    slow.send("SET a 1");
    expect((await slow.texts(1))[0]).toMatch(/^INDETERMINATE no answer within 30 ms/);
    // Both commands need the same deadline. Otherwise the write is submitted when the deadline of the read is over.
    const clock = vi.spyOn(performance, "now").mockReturnValue(performance.now());
    slow.send("GET a", "SET b 1");
    clock.mockRestore();
    const [read, write] = await slow.texts(2);
    expect(read).toMatch(/^NOQUORUM no answer within 30 ms; nothing was changed/);
    expect(write).toMatch(/^NOQUORUM no answer within 30 ms; the command was not applied/);
    expect(slow.broken).toEqual([]);
    replica.release();
    slow.send("EXISTS a b");
    expect(await slow.texts(1)).toEqual(["1"]);
  });

  it("ignores a reply after the deadline, and keeps the order afterwards", async () => {
    const manual = new ManualReplica(createSoloReplica({ members: 3 }));
    const { connection, send, texts, answers } = connect(manual.replica, { deadlineMs: 30 });
    send("SET a 1");
    expect((await texts(1))[0]).toMatch(/^INDETERMINATE/);
    expect(await connection.wait(1, 1)).toBe(0);
    manual.settle(manual.open[0]!, replied("OK"));
    expect(answers).toEqual([]);
    send("SET b 1", "GET b");
    expect(manual.open.map(({ way, name }) => `${way} ${name}`)).toEqual(["log SET b 1", "log GET b"]);
  });

  it.each([
    { what: "behind a slow read", readMs: 900, blocks: 0, backlogMs: 0, errorAt: 1900 },
    { what: "whose parts have waited in a backlog", readMs: 0, blocks: 2, backlogMs: 1500, errorAt: 4500 },
  ])("extends the time-out of a write $what as far as its expiry", ({ backlogMs, blocks, errorAt, readMs }) => {
    const solo = createSoloReplica();
    let now = 0;
    const clock = vi.spyOn(performance, "now").mockImplementation(() => now);
    vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
    onTestFinished(() => {
      vi.useRealTimers();
      clock.mockRestore();
    });
    vi.spyOn(solo, "pausedMs").mockImplementation((ms) => Math.max(0, Math.min(now, backlogMs) - (now - ms)));
    const manual = new ManualReplica(solo);
    const { answers, send } = connect(manual.replica, { deadlineMs: 1000 });
    send("GET a", `SET a x${"x".repeat(blocks * solo.genesis.limits.payloadBytesMax)}`);
    while (answers.length < 2 && now < 10_000) {
      if (now === readMs) manual.settle(manual.open[0]!, replied("OK"));
      now += 100;
      vi.advanceTimersByTime(100);
    }
    expect(now).toBe(errorAt);
  });

  it("lets commands expire a few seconds after the deadline", async () => {
    const replica = createSoloReplica();
    const { send, texts } = connect(replica, { deadlineMs: 1000 });
    replica.hold();
    send("SET a 1");
    await waitUntil(() => replica.submissions.length === 1);
    expect(replica.submissions[0]!.notAfter - replica.now()).toBeLessThanOrEqual(6000);
    replica.advance(6001);
    replica.release();
    expect(await texts(1)).toEqual(["REJECTED the command expired before it was applied"]);
  });

  it("refuses commands that add data while the disk is nearly full", async () => {
    const replica = createSoloReplica();
    const { send, texts } = connect(replica);
    send("SET a 1", "RPUSH l x");
    await texts(2);
    replica.press("soft");
    send("SET b 1", "DEL a", "LPOP l", "GET a");
    expect(await texts(4)).toEqual([expect.stringMatching(/^OOM /), "1", "x", "nil"]);
    replica.press("none");
    send("SET b 1");
    expect(await texts(1)).toEqual(["OK"]);
  });

  it("answers stale reads synchronously, except behind its own writes", async () => {
    const replica = createSoloReplica();
    const { connection, send, texts, answers } = connect(replica);
    send("SET a 1");
    await texts(1);
    connection.stale = true;
    replica.refuse("no-quorum");
    send("GET a");
    expect(answers.splice(0)).toEqual([{ text: "1", ending: "done" }]);
    expect(connection.lastIndex).toBe(1);
    replica.refuse(undefined);
    send("SET a 2", "GET a");
    expect(await texts(2)).toEqual(["OK", "2"]);
  });

  it("applies a numbered command once", async () => {
    const replica = createSoloReplica();
    const { connection, send, texts, answer } = connect(replica);
    send("SESSION.OPEN");
    const [id] = await texts(1);
    const session = { id: id!, sequence: 1, acknowledgedUpTo: 0 };
    connection.run(words("INCR a"), answer, { session, notAfter: replica.now() + 60_000 });
    connection.run(words("INCR a"), answer, { session, notAfter: replica.now() + 60_000 });
    expect(await texts(2)).toEqual(["1", "1"]);
    replica.blur("its block was lost from sight");
    connection.run(words("INCR a"), answer, { session: { ...session, sequence: 2 } });
    expect((await texts(1))[0]).toMatch(/^INDETERMINATE /);
  });

  it("waits until enough members have its last write, or until the timeout", async () => {
    const replica = createSoloReplica({ members: 5 });
    const { connection, send, texts } = connect(replica);
    expect(await connection.wait(4, 1)).toBe(4);
    send("SET a 1");
    await texts(1);
    replica.spread(1);
    expect(await connection.wait(2, 5)).toBe(1);
    const waiting = connection.wait(3, 0);
    replica.spread(3);
    expect(await waiting).toBe(3);
    const forever = connection.wait(9, 0);
    connection.close();
    expect(await forever).toBe(3);
  });

  it("answers all pending commands when it is closed", async () => {
    const replica = createSoloReplica();
    replica.hold();
    const { connection, send, answers } = connect(replica);
    send("GET a", "SET a 1", "NONSENSE");
    connection.close();
    connection.close();
    expect(answers.map(({ text, ending }) => `${ending} ${text.split(" ")[0]}`)).toEqual([
      "refused NOQUORUM",
      "refused NOQUORUM",
      "refused NOQUORUM",
    ]);
    replica.release();
    await new Promise((resolve) => setImmediate(resolve));
    expect(answers.length).toBe(3);
  });

  it("reports when it is full, and when it has room again", async () => {
    const replica = createSoloReplica();
    replica.hold();
    const { connection, send, texts } = connect(replica, { limits: { pendingMax: 4, pendingBytesMax: 100_000 } });
    send("SET a 1", "SET a 2", "SET a 3");
    expect(connection.isFull).toBe(false);
    send("SET a 4");
    expect(connection.isFull).toBe(true);
    replica.release();
    await texts(4);
    expect(connection.hasRoom).toBe(true);
    replica.hold();
    send(`SET a ${"x".repeat(100_000)}`);
    expect(connection.isFull).toBe(true);
    replica.release();
    await texts(1);
    expect(connection.pendingBytes).toBe(0);
  });
});
