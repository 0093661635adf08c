import type { Access } from "@quorate/server";
import { waitUntil } from "@quorate/test-kit";
import { createSoloReplica } from "@quorate/test-kit/solo-replica";
import { describe, expect, it } from "vitest";
import { connect, words } from "../../../../packages/server/test/connect.ts";
import { RedisHandler } from "../../src/connection/handler.ts";
import { OPEN } from "./open-server.ts";

describe("a connection with transactions", () => {
  it("runs a transaction only if the watched keys are unchanged", async () => {
    const replica = createSoloReplica();
    const { send, texts } = connect(replica);
    const other = connect(replica);
    send("MULTI", "SET a 1", "INCR a", "GET a", "EXEC");
    expect(await texts(5)).toEqual(["OK", "QUEUED", "QUEUED", "QUEUED", "OK 2 2"]);
    send("WATCH a", "MULTI", "INCR a", "EXEC");
    expect(await texts(4)).toEqual(["OK", "OK", "QUEUED", "3"]);
    send("WATCH a", "GET a");
    expect(await texts(2)).toEqual(["OK", "3"]);
    other.send("SET a 9");
    await other.texts(1);
    send("MULTI", "INCR a", "EXEC", "GET a");
    expect(await texts(4)).toEqual(["OK", "QUEUED", "nil", "9"]);
    send("WATCH a", "UNWATCH");
    await texts(2);
    other.send("SET a 10");
    await other.texts(1);
    send("MULTI", "INCR a", "EXEC");
    expect(await texts(3)).toEqual(["OK", "QUEUED", "11"]);
  });

  it("runs no transaction if a key was watched in another database before a WATCH in this one", async () => {
    const replica = createSoloReplica();
    const { connection, send, texts } = connect(replica);
    const other = connect(replica);
    send("WATCH a");
    await texts(1);
    other.send("SET a 1");
    await other.texts(1);
    connection.selected = 1;
    send("WATCH b", "MULTI", "INCR b", "EXEC");
    expect(await texts(4)).toEqual(["OK", "OK", "QUEUED", "nil"]);
    send("WATCH b", "MULTI", "INCR b", "EXEC");
    expect(await texts(4)).toEqual(["OK", "OK", "QUEUED", "1"]);
  });

  it("merges the server's own replies into the reply of EXEC", async () => {
    const { connection, answer, send, texts } = connect(createSoloReplica());
    send("MULTI");
    connection.local(() => ({ kind: "simple", text: "first" }), answer);
    send("SET a 1");
    connection.local(() => ({ kind: "simple", text: "second" }), answer);
    send("GET a", "EXEC");
    expect(await texts(6)).toEqual(["OK", "QUEUED", "QUEUED", "QUEUED", "QUEUED", "first OK second 1"]);
  });

  it("discards a transaction if one of its commands was refused", async () => {
    const access: Access = { ...OPEN, refusal: (_, { name }) => (name === "DEL" ? "NOPERM no" : undefined) };
    const replica = createSoloReplica();
    const { connection, answer, send, texts } = connect(replica, { access });
    const aborted = "EXECABORT Transaction discarded because of previous errors.";
    send("MULTI", "SET a 1", "DEL a", "EXEC", "EXISTS a");
    expect(await texts(5)).toEqual(["OK", "QUEUED", "NOPERM no", aborted, "0"]);
    send("MULTI", "NONSENSE", "EXEC");
    expect((await texts(3))[2]).toBe(aborted);
    send("MULTI");
    connection.local(() => ({ kind: "simple", text: "x" }), answer, { inTransaction: "refuse" });
    send("EXEC", "MULTI", "SET a 1", "EXEC");
    expect(await texts(6)).toEqual([
      "OK",
      "ERR Command not allowed inside a transaction",
      aborted,
      "OK",
      "QUEUED",
      "OK",
    ]);
  });

  it("checks the permissions again at EXEC", async () => {
    let isDenied = false;
    const refusal: Access["refusal"] = (_, { name }) =>
      isDenied && name === "TXN.EXEC" ? "NOPERM no more" : undefined;
    const { send, texts } = connect(createSoloReplica(), { access: { ...OPEN, refusal } });
    send("MULTI", "SET a 1");
    await texts(2);
    isDenied = true;
    send("EXEC");
    expect(await texts(1)).toEqual(["EXECABORT Transaction discarded because of: NOPERM no more"]);
    isDenied = false;
    send("EXISTS a");
    expect(await texts(1)).toEqual(["0"]);
  });

  it("answers transactions that only read without the log", async () => {
    const replica = createSoloReplica();
    const { send, texts } = connect(replica);
    send("MULTI", "GET a", "KEYS *", "EXEC");
    expect((await texts(4)).at(-1)).toBe("nil ");
    expect(replica.submissions).toEqual([]);
    send("MULTI", "GET a", "SET a 1", "EXEC");
    await texts(4);
    expect(replica.submissions).toHaveLength(1);
  });

  it("discards a transaction that adds data while the disk is nearly full", async () => {
    const replica = createSoloReplica();
    const { send, texts } = connect(replica);
    replica.press("soft");
    send("MULTI", "SET c 1", "EXEC", "MULTI", "DEL c", "EXEC");
    const codes = (await texts(6)).map((text) => text.split(" ")[0]);
    expect(codes).toEqual(["OK", "OOM", "EXECABORT", "OK", "QUEUED", "0"]);
  });

  it("refuses commands that a feed records with whole values while the disk is nearly full", async () => {
    const replica = createSoloReplica();
    const { send, texts } = connect(replica);
    replica.press("soft");
    send("PERSIST a");
    expect(await texts(1)).toEqual(["0"]);
    replica.press("none");
    send("FEED.CREATE f PREFIX a");
    await texts(1);
    replica.press("soft");
    send("PERSIST a", "RENAME a a2", "TXN THEN 3 EXPIRE a 9", "DEL a");
    expect((await texts(4)).map((text) => text.split(" ")[0])).toEqual(["OOM", "OOM", "OOM", "0"]);
  });

  it("starts no command before a numbered WATCH is answered, even if that follows an unanswered read", async () => {
    const { answer, connection, send, texts } = connect(createSoloReplica());
    send("SESSION.OPEN");
    const [id] = await texts(1);
    send("GET a");
    connection.run(words("WATCH a"), answer, { session: { id: id!, sequence: 1, acknowledgedUpTo: 0 } });
    send("SET a 1", "MULTI", "INCR a", "EXEC");
    expect(await texts(6)).toEqual(["nil", "OK", "OK", "OK", "QUEUED", "nil"]);
  });

  it("runs UNWATCH when the watched keys have reached their limit", async () => {
    const { connection, send, texts } = connect(createSoloReplica({ config: { commandBytesMax: 1000 } }));
    send(`WATCH ${"a".repeat(997)}`, "WATCH b", "UNWATCH");
    expect(await texts(3)).toEqual(["OK", expect.stringMatching(/^ERR the watched keys are larger/), "OK"]);
    expect(connection.heldBytes).toBe(0);
  });
});

describe("a connection with blocking commands", () => {
  it.each(["BZPOPMIN queue 0", "XREAD BLOCK 0 STREAMS queue 0", "BLPOP text queue 0"])(
    "gets an element that the older command %s cannot take",
    async (line) => {
      const replica = createSoloReplica();
      const older = connect(replica);
      const younger = connect(replica);
      const writer = connect(replica);
      older.send(line);
      younger.send("BLPOP queue 0");
      await waitUntil(() => [older, younger].every(({ connection }) => RedisHandler.of(connection).blocking.isWaiting));
      writer.send("SET text 1");
      await writer.texts(1);
      replica.submit({ words: words("RPUSH queue a"), user: "", notAfter: replica.now() + 60_000 }, () => {});
      expect(await younger.texts(1)).toEqual(["queue a"]);
      expect(older.answers).toEqual([]);
    },
  );

  it("gets an element when an earlier key of another type is removed", async () => {
    const replica = createSoloReplica();
    const waiting = connect(replica);
    const writer = connect(replica);
    const { blocking } = RedisHandler.of(waiting.connection);
    waiting.send("BLPOP text queue 0");
    for (const line of ["SET text 1", "RPUSH queue a", "DEL text"]) {
      await waitUntil(() => blocking.isWaiting);
      writer.send(line);
      await writer.texts(1);
    }
    expect(await waiting.texts(1)).toEqual(["queue a"]);
  });

  it("gets an element if the first attempt of an older command takes one from another key", async () => {
    const replica = createSoloReplica();
    const older = connect(replica);
    const younger = connect(replica);
    younger.send("SESSION.OPEN");
    const [id] = await younger.texts(1);
    // While this write is open, the first attempt enters the log at once.
    connect(replica).send("TXN THEN 3 RPUSH x a 3 RPUSH y b");
    older.send("BLPOP x y 0");
    const session = { id: id!, sequence: 1, acknowledgedUpTo: 0 };
    younger.connection.run(words("BLPOP y 0"), younger.answer, { session });
    expect(await older.texts(1)).toEqual(["x a"]);
    expect(await younger.texts(1)).toEqual(["y b"]);
  });

  it("returns the reply of a numbered command again, although its key has no element any more", async () => {
    const replica = createSoloReplica();
    const { answer, connection, send, texts } = connect(replica);
    send("SESSION.OPEN", "RPUSH queue a");
    const [id] = await texts(2);
    const take = (): void =>
      connection.run(words("BLPOP queue 0"), answer, { session: { id: id!, sequence: 1, acknowledgedUpTo: 0 } });
    replica.blur("its block was lost from sight");
    take();
    expect((await texts(1))[0]).toMatch(/^INDETERMINATE /);
    replica.blur(undefined);
    take();
    expect(await texts(1)).toEqual(["queue a"]);
  });

  it("wakes a numbered command that was applied through another replica meanwhile", async () => {
    const replica = createSoloReplica({ grouped: true });
    const { answer, connection, send, texts } = connect(replica);
    send("SESSION.OPEN");
    const [id] = await texts(1);
    const session = { id: id!, sequence: 1, acknowledgedUpTo: 0 };
    replica.hold();
    for (const [line, numbering] of [["RPUSH queue a"], ["BLPOP queue 0", session]] as const)
      replica.submit(
        { words: words(line), user: "", notAfter: replica.now() + 60_000, ...(numbering && { session: numbering }) },
        () => {},
      );
    connection.run(words("BLPOP queue 0"), answer, { session });
    expect(RedisHandler.of(connection).blocking.isWaiting).toBe(true);
    replica.release();
    expect(await texts(1)).toEqual(["queue a"]);
  });
});
