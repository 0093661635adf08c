import { createConnection } from "node:net";
import { connect as connectTls } from "node:tls";
import { makeKeyPair } from "@quorate/replica";
import { makeCertificate } from "@quorate/replica/internals";
import type { Access, RefusalReason } from "@quorate/server";
import { atEnd, atScale, encode, pause, RespClient, scaled, waitUntil } from "@quorate/test-kit";
import { createTestAccess } from "@quorate/test-kit/access";
import { useTestClock } from "@quorate/test-kit/clock";
import type { SoloReplica } from "@quorate/test-kit/solo-replica";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { OPEN, openTestServer } from "./open-server.ts";

/** Returns the memory that all clients hold, in bytes, as `INFO` reports it to this client. */
async function heldBy(client: RespClient): Promise<number> {
  return Number(/mem_clients_normal:(\d+)/.exec(await client.run("INFO", "memory"))![1]);
}

describe("Redis server", () => {
  it("answers pipelined requests in order, as arrays and as lines", async () => {
    const { connect } = await openTestServer();
    const client = await connect();
    client.write(`${encode(["SET", "a", "1"])}PING\r\n${encode(["GET", "a"])}INCR a\n${encode(["ECHO", "x\r\ny"])}`);
    expect(await client.replies(5)).toEqual(["OK", "PONG", '"1"', ":2", '"x\\r\\ny"']);
  });

  it("stores any bytes in keys and values", async () => {
    const { connect } = await openTestServer();
    const client = await connect();
    const all = Array.from({ length: 256 }, (_, byte) => String.fromCharCode(byte)).join("");
    expect(await client.run("SET", all, all)).toBe("OK");
    client.send(["GET", all]);
    expect(await client.wire()).toEqual({ type: "$", value: all });
  });

  it("uses RESP3 after HELLO 3, and RESP2 after RESET", async () => {
    const { connect } = await openTestServer();
    const client = await connect();
    client.send(
      ["HSET", "h", "f", "v"],
      ["HGETALL", "h"],
      ["HELLO", "3"],
      ["HGETALL", "h"],
      ["GET", "none"],
      ["RESET"],
      ["HGETALL", "h"],
    );
    const replies = await client.replies(7);
    expect([replies[0], replies[1]]).toEqual([":1", '["f" "v"]']);
    expect(replies[2]).toMatch(
      /^\{"server" "redis" "version" "7\.4\.\d+" "proto" :3 "id" :\d+ "mode" "standalone" "role" "master" "modules" \[\]\}$/,
    );
    expect(replies.slice(3)).toEqual(['{"f" "v"}', "nil", "RESET", '["f" "v"]']);
  });

  it("runs its own commands inside transactions", async () => {
    const { connect } = await openTestServer();
    const client = await connect();
    client.send(
      ["MULTI"],
      ["SET", "a", "1"],
      ["PING"],
      ["GET", "a"],
      ["EXEC"],
      ["MULTI"],
      ["WAIT", "0", "1"],
      ["EXEC"],
    );
    const replies = await client.replies(8);
    expect(replies[4]).toBe('[OK PONG "1"]');
    expect(replies.slice(5)).toEqual([
      "OK",
      "-ERR Command not allowed inside a transaction",
      "-EXECABORT Transaction discarded because of previous errors.",
    ]);
  });

  const beforeItServes = (replica: SoloReplica): Access => {
    replica.refuse("no-quorum");
    return OPEN;
  };

  it("queues no more of a transaction than fits into a command", async () => {
    const { connect, replica } = await openTestServer({ solo: { config: { commandBytesMax: 256 * 1024 } } });
    const client = await connect();
    const other = await connect();
    const held = (): Promise<number> => heldBy(other);
    const big = "x".repeat(replica.machineConfig.commandBytesMax / 4);
    for (const queue of [
      ["SET", "a", big],
      ["ECHO", big],
    ]) {
      client.send(["MULTI"], ...Array.from({ length: 8 }, () => queue));
      const replies = await client.replies(9);
      expect(replies.slice(0, 4)).toEqual(["OK", "QUEUED", "QUEUED", "QUEUED"]);
      for (const reply of replies.slice(4)) expect(reply).toMatch(/^-ERR /);
      // Only the queued commands use memory.
      expect(await held()).toBeGreaterThan(3 * big.length);
      expect(await held()).toBeLessThan(4 * big.length);
      expect(await other.run("CLIENT", "LIST")).toMatch(/ multi-mem=[1-9]\d{5} /);
      expect(await client.run("EXEC")).toBe("-EXECABORT Transaction discarded because of previous errors.");
      expect(await held()).toBeLessThan(10_000);
    }
    expect(await client.run("EXISTS", "a")).toBe(":0");
    client.send(["MULTI"], ...Array.from({ length: 4096 }, () => ["INCR", "many"]), ["EXEC"]);
    expect((await client.replies(4098)).at(-1)).toMatch(/ :4096\]$/);
    client.send(["MULTI"], ...Array.from({ length: 2000 }, () => ["PING"]), ["EXEC"]);
    expect((await client.replies(2002)).at(-1)).toMatch(/^-EXECABORT/);
  });

  it("watches no more keys than fit into a command", async () => {
    const { connect } = await openTestServer({ solo: { config: { commandBytesMax: 256 * 1024 } } });
    const client = await connect();
    const other = await connect();
    const held = (): Promise<number> => heldBy(other);
    const keys = (name: number): string[] => Array.from({ length: 50 }, (_, at) => `${name}:${at}:`.padEnd(1000, "k"));
    const watch = (name: number): string[] => ["WATCH", ...keys(name), ...keys(name)];
    client.send(...[1, 2, 3, 1, 2, 3, 4, 5, 6].map(watch), ["SET", keys(6)[0]!, "1"]);
    const replies = await client.replies(10);
    expect(replies.slice(0, 8)).toEqual(Array(8).fill("OK"));
    expect(replies[8]).toMatch(/^-ERR /);
    const afterWatch = await held();
    expect(afterWatch).toBeGreaterThan(250_000);
    expect(afterWatch).toBeLessThan(300_000);
    client.send(["MULTI"], ["SET", "a", "1"], ["EXEC"]);
    expect(await client.replies(3)).toEqual(["OK", "QUEUED", "[OK]"]);
    expect(await held()).toBeLessThan(10_000);
    for (const end of [[["UNWATCH"]], [["MULTI"], ["DISCARD"]], [["RESET"]]]) {
      client.send(watch(1), ...end);
      await client.replies(1 + end.length);
      expect(await held()).toBeLessThan(10_000);
    }
  });

  it("delays commands after its start until the replica is ready", async () => {
    const { connect, server, replica } = await openTestServer({
      makeAccess: beforeItServes,
      limits: { openingMs: 60_000 },
    });
    const client = await connect();
    client.send(["SET", "a", "1"], ["PING"], ["GET", "a"]);
    await waitUntil(() => server.connections === 1);
    for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate);
    expect(replica.submissions).toEqual([]);
    replica.refuse(undefined);
    expect(await client.replies(3)).toEqual(["OK", "PONG", '"1"']);
    // Later, commands without a quorum are refused at once.
    replica.refuse("no-quorum");
    expect(await client.run("SET", "a", "2")).toMatch(/^-TRYAGAIN NOQUORUM /);
    expect(await (await connect()).run("SET", "a", "2")).toMatch(/^-TRYAGAIN NOQUORUM /);
  });

  it("refuses delayed commands after openingMs, and when it closes", async () => {
    const starting = await openTestServer({ makeAccess: beforeItServes, limits: { openingMs: 50 } });
    const client = await starting.connect();
    client.send(["SET", "a", "1"], ["PING"]);
    expect(await client.replies(2)).toEqual([expect.stringMatching(/^-TRYAGAIN NOQUORUM /), "PONG"]);
    const stopping = await openTestServer({ makeAccess: beforeItServes, limits: { openingMs: 60_000 } });
    const other = await stopping.connect();
    other.send(["SET", "a", "1"]);
    await waitUntil(() => stopping.server.connections === 1);
    for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate);
    const closed = stopping.server.close();
    expect(await other.reply()).toMatch(/^-TRYAGAIN NOQUORUM /);
    await closed;
  });

  it("answers a protocol error after earlier replies, and closes the connection", async () => {
    const { connect, refusals } = await openTestServer();
    const client = await connect();
    client.write(`${encode(["SET", "a", "1"])}*1\r\n!2\r\n${encode(["SET", "a", "2"])}`);
    expect(await client.replies(2)).toEqual(["OK", "-ERR Protocol error: expected '$', got '!'"]);
    expect(await client.end()).toBe("");
    expect(await (await connect()).run("GET", "a")).toBe('"1"');
    expect(refusals).toEqual(["protocol"]);
  });

  it("closes the connection of a browser without a reply", async () => {
    const { connect, refusals } = await openTestServer();
    for (const line of ["POST / HTTP/1.1\r\n", "GET / HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\nSET a 1\r\n"]) {
      const client = await connect();
      client.write(line);
      await client.end();
    }
    expect(refusals).toEqual(["http", "http"]);
    expect(await (await connect()).run("EXISTS", "a")).toBe(":0");
  });

  it("refuses more than clientsMax clients", async () => {
    const { connect, port, server } = await openTestServer({ limits: { clientsMax: 2 } });
    const first = await connect();
    await connect();
    await first!.run("PING");
    const third = await RespClient.connect(port);
    atEnd(() => third.close());
    expect(await third.end()).toBe("-ERR max number of clients reached\r\n");
    first!.close();
    await waitUntil(() => server.connections === 1);
    expect(await (await connect()).run("PING")).toBe("PONG");
  });

  it("runs at most pendingMax commands of a client at once", async () => {
    const { replica, connect } = await openTestServer({ limits: { pendingMax: 16 } });
    replica.hold();
    const client = await connect();
    const commands = Array.from({ length: 500 }, (_, at) => ["RPUSH", "list", String(at)]);
    client.send(...commands);
    await waitUntil(() => replica.submissions.length >= 16);
    // A round trip of another client: the server has read what was sent before.
    await (await connect()).run("PING");
    expect(replica.submissions.length).toBe(16);
    replica.release();
    expect(await client.replies(500)).toEqual(commands.map((_, at) => `:${at + 1}`));
  });

  it.runIf(atScale("all"))("runs no more commands of a client that does not read, until it reads", async () => {
    const { replica, connect, server } = await openTestServer({ limits: { unsentBytesSoft: 100_000, pendingMax: 8 } });
    const client = await connect();
    await client.run("SET", "big", "x".repeat(100_000));
    client.socket.pause();
    client.send(...Array.from({ length: 400 }, () => ["GET", "big"]));
    const seen = async (): Promise<number> => {
      const before = replica.reads.length;
      await pause(100);
      return replica.reads.length - before;
    };
    await waitUntil(() => replica.reads.length > 0);
    while ((await seen()) > 0);
    expect(replica.reads.length).toBeLessThan(400);
    expect(server.connections).toBe(1);
    client.socket.resume();
    const replies = await client.replies(400);
    expect(replies.every((reply) => reply.length === 100_002)).toBe(true);
  });

  it("disconnects a client that writes a pipeline beyond the memory limit before it reads", async () => {
    const { connect, refusals } = await openTestServer({ clientMemoryBytes: 8_000_000 });
    const { socket } = await connect();
    const echo = encode(["ECHO", "x".repeat(100_000)]);
    socket.pause();
    while (!socket.destroyed) await new Promise((resolve) => socket.write(echo, resolve));
    expect(refusals).toEqual(["memory"]);
  });

  it("disconnects a client with more than unsentBytesMax of unread replies", async () => {
    const { connect, refusals, server } = await openTestServer({
      limits: { unsentBytesSoft: 1e9, unsentBytesMax: 3_000_000 },
    });
    const client = await connect();
    await client.run("SET", "big", "x".repeat(200_000));
    client.socket.pause();
    client.send(...Array.from({ length: 100 }, () => ["GET", "big"]));
    await waitUntil(() => server.connections === 0);
    expect(refusals).toEqual(["unread-answers"]);
  });

  it("disconnects a client that does not finish a request, or is idle for idleMs", async () => {
    useTestClock();
    const stalled = await openTestServer({ limits: { stallMs: 500 } });
    const slow = await stalled.connect();
    slow.write("*2\r\n$3\r\nGET\r\n");
    await slow.end();
    expect(stalled.refusals).toEqual(["unfinished-request"]);
    const idle = await openTestServer({ limits: { idleMs: 500 } });
    await (await idle.connect()).end();
    expect(idle.refusals).toEqual(["idle"]);
  });

  it("applies the settings timeout and maxclients, and keeps an idle subscriber", async () => {
    useTestClock();
    const { connect, refusals } = await openTestServer({ maxclients: 2, timeout: 30 });
    const subscriber = await connect();
    const idle = await connect();
    subscriber.send(["SUBSCRIBE", "news"]);
    idle.send(["CONFIG", "GET", "timeout", "maxclients"]);
    expect(await (await connect()).end()).toContain("max number of clients");
    expect(await idle.end()).toMatch(/maxclients\s+\$1\s+2\s+\$7\s+timeout\s+\$2\s+30/);
    expect(refusals).toEqual(["too-many-clients", "idle"]);
  });

  it("disconnects the client with the largest buffers at the memory limit", async () => {
    const { connect, refusals, server } = await openTestServer({ clientMemoryBytes: 1_000_000 });
    const small = await connect();
    const large = await connect();
    const observer = await connect();
    small.write(`*2\r\n$400000\r\n${"x".repeat(200_000)}`);
    await waitUntil(async () => (await heldBy(observer)) >= 200_000);
    large.write(`*2\r\n$2000000\r\n${"x".repeat(1_500_000)}`);
    await waitUntil(() => server.connections === 2);
    expect(refusals).toEqual(["memory"]);
    small.write(`${"x".repeat(200_000)}\r\n$1\r\na\r\n`);
    expect(await small.reply()).toMatch(/^-ERR unknown command/);
  });

  it("answers all requests of a client that has closed its side", async () => {
    const { port, replica } = await openTestServer();
    replica.delay(20);
    const socket = createConnection({ port, host: "127.0.0.1", allowHalfOpen: true });
    atEnd(() => socket.destroy());
    socket.end(`${encode(["SET", "a", "1"])}${encode(["GET", "a"])}`);
    let text = "";
    for await (const chunk of socket) text += String(chunk);
    expect(text).toBe("+OK\r\n$1\r\n1\r\n");
  });

  it("closes the connection after QUIT without running later commands", async () => {
    const { connect } = await openTestServer();
    const client = await connect();
    client.send(["SET", "a", "1"], ["QUIT"], ["SET", "a", "2"]);
    expect(await client.replies(2)).toEqual(["OK", "OK"]);
    expect(await client.end()).toBe("");
    expect(await (await connect()).run("GET", "a")).toBe('"1"');
  });

  it("runs a pipeline without replies that is longer than the limit for unanswered commands", async () => {
    const { connect, replica } = await openTestServer();
    const submit = replica.submit.bind(replica);
    replica.submit = (submission, answer) => void setTimeout(() => submit(submission, answer), 20);
    const client = await connect();
    client.send(
      ["CLIENT", "REPLY", "OFF"],
      ...Array(3000).fill(["INCR", "a"]),
      ["CLIENT", "REPLY", "ON"],
      ["GET", "a"],
    );
    expect([await client.reply(), await client.reply()]).toEqual(["OK", '"3000"']);
  });

  it("closes a client that has left while its last hidden reply was due", async () => {
    const { connect, replica } = await openTestServer();
    const submit = replica.submit.bind(replica);
    replica.submit = (submission, answer) => void setTimeout(() => submit(submission, answer), 100);
    const client = await connect();
    client.send(["CLIENT", "REPLY", "OFF"], ["INCR", "a"]);
    client.socket.end();
    await waitUntil(() => client.socket.destroyed);
    expect(await (await connect()).run("GET", "a")).toBe('"1"');
  });

  it("supports CLIENT REPLY", async () => {
    const { connect } = await openTestServer();
    const client = await connect();
    client.send(["CLIENT", "REPLY", "SKIP"], ["SET", "a", "1"], ["GET", "a"]);
    client.send(
      ["CLIENT", "REPLY", "OFF"],
      ["INCR", "a"],
      ["PING"],
      ["NONSENSE"],
      ["CLIENT", "REPLY", "ON"],
      ["GET", "a"],
    );
    expect(await client.replies(3)).toEqual(['"1"', "OK", '"2"']);
    client.send(["CLIENT", "REPLY", "OFF"], ["PING"], ["RESET"], ["PING"]);
    expect(await client.replies(2)).toEqual(["RESET", "PONG"]);
  });

  it("does not write a transaction that only reads to the log", async () => {
    const { connect, replica } = await openTestServer();
    const client = await connect();
    await client.run("SET", "a", "1");
    let submitted = 0;
    const { submit } = replica;
    replica.submit = (...args) => {
      submitted++;
      submit.apply(replica, args);
    };
    client.send(["MULTI"], ["GET", "a"], ["SCAN", "0", "COUNT", "1000000"], ["EXEC"]);
    expect((await client.replies(4)).at(-1)).toBe('["1" ["0" ["a"]]]');
    expect(submitted).toBe(0);
    client.send(["MULTI"], ["INCR", "a"], ["EXEC"]);
    expect(await client.replies(3)).toEqual(["OK", "QUEUED", "[:2]"]);
    expect(submitted).toBe(1);
  });

  it("answers an unexpected exception with an error, and continues", async () => {
    const { connect, replica } = await openTestServer();
    const client = await connect();
    replica.status = () => {
      throw new TypeError("a defect");
    };
    expect(await client.run("INFO", "all")).toMatch(/^-ERR internal error/);
    expect(await client.run("SET", "a", "1")).toBe("OK");
  });

  it("returns command statistics for INFO ALL, EVERYTHING and COMMANDSTATS", async () => {
    const { connect } = await openTestServer();
    const client = await connect();
    await client.run("INCRBY", "a", "x");
    for (const section of ["ALL", "EVERYTHING", "COMMANDSTATS"]) {
      expect(await client.run("INFO", section)).toMatch(/cmdstat_incrby:calls=1,usec=\d+,.*,failed_calls=1/);
    }
  });

  it("names, lists and disconnects clients", async () => {
    const { connect } = await openTestServer();
    const one = await connect();
    const two = await connect();
    expect(await one.run("CLIENT", "SETNAME", "with blank")).toMatch(/^-ERR Client names cannot contain/);
    expect(await one.run("CLIENT", "SETNAME", "ann")).toBe("OK");
    expect(await one.run("CLIENT", "SETINFO", "LIB-NAME", "test")).toBe("OK");
    const id = await one.run("CLIENT", "ID");
    expect(await two.run("CLIENT", "LIST")).toMatch(new RegExp(`id=${id.slice(1)} .*name=ann .*lib-name=test`));
    expect(await two.run("CLIENT", "KILL", "ID", id.slice(1))).toBe(":1");
    expect(await one.end()).toBe("");
    expect(await two.run("CLIENT", "KILL", "ID", "999")).toBe(":0");
    expect(await two.run("CLIENT", "KILL", "SKIPME", "no")).toBe(":1");
    await two.end();
  });

  it("signs users in with AUTH and HELLO, and checks their permissions", async () => {
    const { connect } = await openTestServer({ makeAccess: createTestAccess });
    const admin = await connect();
    expect(await admin.run("AUTH", "x")).toMatch(/^-ERR AUTH <password> called without any password/);
    expect(await admin.run("USER.SET", "root", "PASSWORD", "r00t-secret", "+@all", "+@admin")).toBe("OK");
    expect(await admin.run("GET", "a")).toBe("-NOAUTH Authentication required.");
    const root = await connect();
    root.send(["PING"], ["AUTH", "root", "wrong"], ["AUTH", "root", "r00t-secret"], ["SET", "a", "1"]);
    root.send(["USER.SET", "ann", "PASSWORD", "ann-secret", "+@read"], ["ACL", "WHOAMI"]);
    expect(await root.replies(6)).toEqual([
      "-NOAUTH Authentication required.",
      "-WRONGPASS invalid username-password pair or user is disabled.",
      "OK",
      "OK",
      "OK",
      '"root"',
    ]);
    const ann = await connect();
    ann.send(
      ["HELLO", "3", "AUTH", "ann", "ann-secret", "SETNAME", "n"],
      ["GET", "a"],
      ["SET", "a", "2"],
      ["CLIENT", "LIST"],
      ["CLIENT", "GETNAME"],
    );
    const [hello, got, set, list, name] = await ann.replies(5);
    expect(hello).toMatch(/"proto" :3/);
    expect(got).toBe('"1"');
    expect(set).toMatch(/^-NOPERM /);
    expect(list).toMatch(/^-NOPERM /);
    expect(name).toBe('"n"');
    const stranger = await connect();
    stranger.write("*11\r\n");
    expect(await stranger.reply()).toBe("-ERR Protocol error: unauthenticated multibulk length");
  });

  it("hides the state from users without the permission to read it", async () => {
    const { connect } = await openTestServer({ makeAccess: createTestAccess });
    const admin = await connect();
    await admin.run("SET", "secret", "x".repeat(1000));
    await admin.run("USER.SET", "root", "PASSWORD", "r00t-secret", "+@all", "+@admin");
    const root = await connect();
    await root.run("AUTH", "root", "r00t-secret");
    await root.run("USER.SET", "mute", "PASSWORD", "mute-secret", "+info", "+memory|doctor");
    await root.run("USER.SET", "ann", "PASSWORD", "ann-secret", "+@read", "+info", "+memory|stats");
    const mute = await connect();
    const ann = await connect();
    expect(await mute.run("AUTH", "mute", "mute-secret")).toBe("OK");
    expect(await ann.run("AUTH", "ann", "ann-secret")).toBe("OK");
    const noPermission = "-NOPERM this user has no permissions to run the 'memory|usage' command";
    expect(await mute.run("MEMORY", "USAGE", "secret")).toBe(noPermission);
    mute.send(["MULTI"], ["memory", "usage", "secret"], ["EXEC"]);
    expect((await mute.replies(3)).slice(1)).toEqual([noPermission, expect.stringContaining("EXECABORT")]);
    expect(await mute.run("MEMORY", "STATS")).toBe(noPermission.replace("usage", "stats"));
    expect(await ann.run("MEMORY", "STATS")).toMatch(/"keys.count" :1 "dataset.bytes" :1\d{3}]/);
    expect(await mute.run("MEMORY", "DOCTOR")).toMatch(/metrics/);
    expect(await mute.run("INFO")).toMatch(/redis_version:.*# Keyspace\\r\\n\\r\\n# Quorate/);
    expect(await ann.run("MEMORY", "USAGE", "secret")).toMatch(/^:1[01]\d\d$/);
    expect(await ann.run("INFO", "keyspace")).toContain("db0:keys=1");
  });

  it("answers refused and indeterminate commands with different errors", async () => {
    const { replica, connect } = await openTestServer();
    const client = await connect();
    const cases: [RefusalReason, RegExp][] = [
      ["no-quorum", /^-TRYAGAIN NOQUORUM /],
      ["overloaded", /^-TRYAGAIN OVERLOADED /],
      ["recovering", /^-TRYAGAIN NOQUORUM /],
      ["too-large", /^-ERR .*16777216 bytes/],
    ];
    for (const [reason, pattern] of cases) {
      replica.refuse(reason);
      expect(await client.run("SET", "a", "1")).toMatch(pattern);
    }
    replica.refuse(undefined);
    replica.blur("lost from sight");
    client.send(["SET", "a", "1"], ["SET", "a", "2"]);
    expect(await client.reply()).toMatch(/^-INDETERMINATE lost from sight/);
    expect(await client.end()).toBe("");
  });

  it("does not ask a client to repeat a script that has written and returns an error", async () => {
    const client = await (await openTestServer()).connect();
    const script = "redis.call('INCR', 'n') return redis.error_reply('REJECTED over the limit')";
    expect(await client.run("EVAL", script, "0")).toBe("-REJECTED over the limit");
    expect(await client.run("GET", "n")).toBe('"1"');
  });

  it("refuses a value above 8 MiB", async () => {
    const { connect } = await openTestServer();
    const client = await connect();
    expect(await client.run("SET", "a", "x".repeat(8 * 1024 * 1024 + 1))).toMatch(/^-ERR /);
    expect(await client.run("PING")).toBe("PONG");
  });

  it("delays later commands until WAIT is answered", async () => {
    const { replica, connect } = await openTestServer({ solo: { members: 5 } });
    const client = await connect();
    replica.spread(2);
    client.send(
      ["SET", "a", "1"],
      ["WAIT", "2", "0"],
      ["WAIT", "4", "20"],
      ["PING"],
      ["WAIT", "x", "0"],
      ["WAIT", "1", "-1"],
    );
    expect(await client.replies(6)).toEqual([
      "OK",
      ":2",
      ":2",
      "PONG",
      "-ERR value is not an integer or out of range",
      "-ERR timeout is negative",
    ]);
  });

  it("reads the local state after READ.MODE STALE", async () => {
    const { replica, connect } = await openTestServer();
    const client = await connect();
    expect(await client.run("SET", "a", "1")).toBe("OK");
    expect(await client.run("READ.MODE", "STALE")).toBe("OK");
    replica.refuse("no-quorum");
    replica.advance(5000);
    expect(await client.run("GET", "a")).toBe('"1"');
    expect(await client.run("READ.MODE")).toMatch(
      /^\["mode" "stale" "last-index" :1 "applied-index" :1 "age-ms" :(5\d{3}|6\d{3})\]$/,
    );
    await client.run("READ.MODE", "linearizable");
    expect(await client.run("GET", "a")).toMatch(/^-TRYAGAIN NOQUORUM/);
  });

  it("returns the fault bounds and the fields of a Redis primary in INFO", async () => {
    const byzantine = await openTestServer({ solo: { members: 4, fault: { crash: 0, byzantine: 1 } } });
    expect(await (await byzantine.connect()).run("INFO", "quorate")).toContain("faults_byzantine:1");
    const { connect } = await openTestServer();
    const info = await (await connect()).run("INFO");
    for (const line of [
      "loading:0",
      "role:master",
      "redis_mode:standalone",
      "maxmemory_policy:noeviction",
      "connected_slaves:0",
    ])
      expect(info).toContain(line);
    expect(info).toMatch(/redis_version:7\.4\.\d+/);
  });

  it("answers unsupported commands like unknown commands", async () => {
    const { connect } = await openTestServer();
    const client = await connect();
    for (const name of ["MIGRATE"]) expect(await client.run(name, "x", "0")).toMatch(/^-ERR unknown command '[a-z]+'/);
    expect(await client.run("NONSENSE", "a")).toBe("-ERR unknown command 'NONSENSE', with args beginning with: 'a' ");
  });

  it("matches patterns of names like keys, in bounded time", async () => {
    const { connect } = await openTestServer();
    const client = await connect();
    expect(await client.run("CONFIG", "GET", "[ab]ppend[^f]*", "MAXMEMOR?")).toBe(
      '["appendonly" "no" "maxmemory" "0"]',
    );
    expect(await client.run("COMMAND", "LIST", "FILTERBY", "PATTERN", "[gh]et")).toBe('["get"]');
    // A backtracking matcher would need hours for this pattern.
    const endless = `${"*?".repeat(14)}#`;
    expect(await client.run("CONFIG", "GET", ...Array<string>(32).fill(endless))).toBe("[]");
    expect(await client.run("CONFIG", "GET", ...Array<string>(33).fill(endless))).toMatch(/^-ERR /);
  });

  it("counts hits, misses, expired keys and the rate of commands in INFO", async () => {
    const { connect } = await openTestServer();
    const client = await connect();
    const field = async (name: string) => Number(new RegExp(`${name}:(\\d+)`).exec(await client.run("INFO"))![1]);
    await client.run("SET", "a", "1");
    await client.run("HSET", "hash", "field", "1");
    for (const words of ["GET a", "GET b", "MGET a b c", "HGET hash other", "EXISTS d"])
      await client.run(...words.split(" "));
    expect([await field("keyspace_hits"), await field("keyspace_misses")]).toEqual([3, 4]);
    await client.run("SET", "short", "1", "PX", "1");
    await waitUntil(async () => (await client.run("GET", "short")) !== '"1"');
    await client.run("SET", "a", "2");
    expect(await field("expired_keys")).toBe(1);
    await waitUntil(async () => (await field("instantaneous_ops_per_sec")) > 0);
  });

  it("keeps both of two concurrent changes of maxmemory and its policy", async () => {
    const { connect, replica } = await openTestServer();
    const one = await connect();
    const other = await connect();
    replica.delay(50);
    await Promise.all([
      one.run("CONFIG", "SET", "maxmemory-policy", "volatile-ttl"),
      other.run("CONFIG", "SET", "maxmemory", "10kb"),
    ]);
    expect(await one.run("SETTING.GET", "memory-limit")).toBe('[:10240 "volatile-ttl" :0 :0]');
  });

  it("limits the data of all replicas with CONFIG SET maxmemory", async () => {
    const { connect } = await openTestServer();
    const client = await connect();
    expect(await client.run("CONFIG", "SET", "maxmemory-policy", "allkeys-lfu")).toBe("OK");
    expect(await client.run("CONFIG", "SET", "maxmemory", "10kb", "maxmemory-policy", "allkeys-lru")).toBe("OK");
    expect(await client.run("CONFIG", "SET", "hz", "20", "maxmemory", "20kb")).toBe("OK");
    expect(await client.run("SETTING.GET", "memory-limit")).toBe('[:20480 "allkeys-lru" :0 :0]');
    for (let at = 0; at < 300; at++) client.send(["SET", `key ${at}`, "x".repeat(100)]);
    expect(new Set(await client.replies(300))).toEqual(new Set(["OK"]));
    expect(await client.run("CONFIG", "GET", "maxmemory")).toContain('"maxmemory" "20480"');
    const info = await client.run("INFO");
    expect(Number(/used_memory_dataset:(\d+)/.exec(info)![1])).toBeLessThanOrEqual(20_480);
    expect(Number(/evicted_keys:(\d+)/.exec(info)![1])).toBeGreaterThan(100);
    client.send(["MULTI"], ["CONFIG", "SET", "maxmemory", "0"], ["CONFIG", "GET", "maxmemory"], ["EXEC"]);
    expect((await client.replies(4))[3]).toBe('[OK ["maxmemory" "0"]]');
    expect(await client.run("CONFIG", "SET", "maxmemory", "1", "maxmemory-policy", "noeviction")).toBe("OK");
    expect(await client.run("SET", "a", "1")).toMatch(/^-OOM/);
  });

  it("estimates the memory of a key of each type", async () => {
    const { connect } = await openTestServer();
    const client = await connect();
    client.send(
      ["SET", "s", "x".repeat(1000)],
      ["RPUSH", "l", "a", "b"],
      ["HSET", "h", "f", "v"],
      ["SADD", "t", "m"],
      ["ZADD", "z", "1", "m"],
    );
    await client.replies(5);
    for (const key of ["s", "l", "h", "t", "z"]) {
      const bytes = Number((await client.run("MEMORY", "USAGE", key)).slice(1));
      expect(bytes).toBeGreaterThan(key === "s" ? 1000 : 60);
      expect(bytes).toBeLessThan(2000);
    }
    expect(await client.run("MEMORY", "USAGE", "none")).toBe("nil");
  });

  it("answers running commands when it closes, and refuses new connections", async () => {
    const { replica, server, connect, port } = await openTestServer();
    const client = await connect();
    replica.delay(50);
    client.send(["SET", "a", "1"]);
    await waitUntil(() => replica.submissions.length === 1);
    const closed = server.close();
    expect(await client.reply()).toBe("OK");
    await client.end();
    await closed;
    await server.close();
    await expect(RespClient.connect(port)).rejects.toThrow(/ECONNREFUSED/);
  });

  it("answers the first request of a new connection when it closes, even if that request arrives later", async () => {
    const { server, connect } = await openTestServer({ limits: { drainMs: 60_000 } });
    const client = await connect();
    await waitUntil(() => server.connections === 1);
    const closed = server.close();
    for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate);
    expect(await client.run("SET", "a", "1")).toBe("OK");
    await client.end();
    await closed;
  });

  it("answers the connections that wait in the backlog when it closes", async () => {
    const { server, connect } = await openTestServer({ limits: { drainMs: 60_000 } });
    const clients = await Promise.all(Array.from({ length: 44 }, () => connect()));
    const replies = Promise.all(clients.map((client) => client.run("SET", "a", "1")));
    const closed = server.close();
    expect(await replies).toEqual(Array(44).fill("OK"));
    await closed;
  });

  it("closes connections with running commands after drainMs", async () => {
    const { replica, server, connect } = await openTestServer({ limits: { drainMs: 50 } });
    replica.hold();
    const client = await connect();
    client.send(["SET", "a", "1"]);
    await waitUntil(() => replica.submissions.length === 1);
    await server.close();
    expect(server.connections).toBe(0);
  });

  it("answers a client during a flood of another client", async () => {
    const { connect } = await openTestServer();
    const loud = await connect();
    const quiet = await connect();
    const flood = scaled({ small: 20_000, all: 300_000 });
    let answered = 0;
    loud.socket.on("data", (text: string) => {
      answered += text.length / "+PONG\r\n".length;
    });
    loud.write("PING\n".repeat(flood));
    await waitUntil(() => answered > 0);
    expect(await quiet.run("SET", "a", "1")).toBe("OK");
    expect(answered).toBeLessThan(flood);
    await waitUntil(() => answered === flood);
  });

  it("keeps serving other clients when a client sends random bytes", async () => {
    const { connect, server } = await openTestServer();
    const good = await connect();
    const alphabet = "*$:+-0123456789\r\n\0 \"'\\abcSETGETMULTIEXEC\xff\x80";
    await fc.assert(
      fc.property(fc.array(fc.nat(alphabet.length - 1), { maxLength: 300 }), async (places) => {
        const stranger = await connect();
        stranger.write(places.map((place) => alphabet[place]).join(""));
        stranger.socket.end();
        await stranger.end();
        expect(await good.run("PING")).toBe("PONG");
      }),
      { numRuns: scaled({ small: 15, all: 50, long: 150 }) },
    );
    await waitUntil(() => server.connections === 1);
  });

  it("rejects if its address is in use", async () => {
    const { port } = await openTestServer();
    await expect(openTestServer({ listen: { host: "127.0.0.1", port } })).rejects.toMatchObject({
      code: "listen-failed",
      message: expect.stringContaining(`127.0.0.1:${port} (EADDRINUSE)`),
    });
  });

  function makeTls() {
    const { privateKey } = makeKeyPair();
    return { key: privateKey.export({ format: "pem", type: "pkcs8" }), cert: makeCertificate(privateKey) };
  }

  it("accepts only TLS if a certificate is configured", async () => {
    const { port, connect, refusals, server } = await openTestServer({ tls: makeTls() });
    const socket = connectTls({ port, host: "127.0.0.1", rejectUnauthorized: false, minVersion: "TLSv1.3" });
    atEnd(() => socket.destroy());
    socket.write(encode(["SET", "a", "1"]) + encode(["GET", "a"]));
    let text = "";
    for await (const chunk of socket) {
      text += String(chunk);
      if (text.endsWith("1\r\n")) break;
    }
    expect(text).toBe("+OK\r\n$1\r\n1\r\n");
    const plain = await connect();
    plain.send(["GET", "a"]);
    await plain.end();
    expect(refusals).toEqual(["handshake"]);
    await waitUntil(() => server.connections === 0);
  });

  it("disconnects a client that does not finish its TLS handshake in time", async () => {
    const { connect, refusals } = await openTestServer({ tls: makeTls(), limits: { handshakeMs: 50 } });
    await (await connect()).end();
    expect(refusals).toEqual(["handshake"]);
  });

  it("closes while a client has not finished its TLS handshake", async () => {
    const limits = { handshakeMs: 3_600_000, drainMs: 50 };
    const { port, connect, server } = await openTestServer({ tls: makeTls(), limits });
    const silent = await connect();
    // The server accepts connections in order.
    const later = connectTls({ port, host: "127.0.0.1", rejectUnauthorized: false });
    atEnd(() => later.destroy());
    await waitUntil(() => server.connections === 1);
    later.resume();
    await server.close();
    await silent.end();
  });
});
