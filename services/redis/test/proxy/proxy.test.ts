import dns from "node:dns";
import { createConnection } from "node:net";
import { array, bulk, byteString, integer, kernelErrors, type Reply } from "@quorate/machine";
import { atEnd, encode, type RespClient, waitUntil } from "@quorate/test-kit";
import { createTestAccess } from "@quorate/test-kit/access";
import { encoded } from "@quorate/test-kit/driver";
import { describe, expect, it, vi } from "vitest";
import { LINK_VERSIONS, SESSION_MS } from "../../src/server/links/proxy-protocol.ts";
import { openTestServer } from "../server/open-server.ts";
import {
  ask,
  blocked,
  nameApart,
  openTestProxy,
  send,
  sessionsOf,
  type TestProxy,
  until,
  withOpenWrite,
} from "./open-proxy.ts";

describe("after a switch", () => {
  it("a waiting pop takes one element, although it still waits at the old replica", async () => {
    const { connect, direct, links } = await openTestProxy();
    const client = await connect();
    send(client, "BLPOP jobs 0");
    await blocked(direct, 1);
    links[0]!.break();
    await blocked(direct, 2);
    await ask(direct, "RPUSH jobs a b");
    expect([await client.reply(), await ask(direct, "LRANGE jobs 0 -1")]).toEqual(['["jobs" "a"]', '["b"]']);
  });

  it("a pop gets the last element of a list, if its reply was lost", async () => {
    const { connect, direct, links } = await openTestProxy();
    const client = await connect();
    send(client, "BLPOP jobs 0");
    await blocked(direct, 1);
    links[0]!.holds = "replies";
    await ask(direct, "RPUSH jobs a");
    await until(direct, "LLEN jobs", ":0");
    links[0]!.break();
    expect(await client.reply()).toBe('["jobs" "a"]');
  });

  it("a client discards its cache, and gets further invalidations", async () => {
    const { connect, direct, links } = await openTestProxy();
    const client = await connect();
    await ask(client, "HELLO 3; CLIENT TRACKING ON OPTIN; CLIENT CACHING YES");
    links[0]!.break();
    expect([await client.reply(), await ask(client, "GET a")]).toEqual(['>["invalidate" nil]', "nil"]);
    await ask(direct, "SET a 1");
    expect(await client.reply()).toBe('>["invalidate" ["a"]]');
  });

  it("a write gets its stored reply, even if the new replica would refuse it", async () => {
    const test = await openTestProxy();
    const client = await withOpenWrite(test, "replies");
    test.replica.press("soft");
    test.links[0]!.break();
    expect(await client.reply()).toBe(":2");
    expect(await ask(client, "INCR n; DEL n")).toMatch(/^-OOM .*; :1$/);
  });

  it("a write is not repeated in another session", async () => {
    const test = await openTestProxy();
    const client = await withOpenWrite(test, "replies");
    await ask(test.direct, `SESSION.END ${(await sessionsOf(test.direct))[0]}`);
    test.links[0]!.break();
    expect(await client.reply()).toMatch(/^-INDETERMINATE/);
    expect(await ask(client, "INCR n")).toBe(":3");
  });

  it("a write is not repeated in another cluster", async () => {
    const test = await openTestProxy();
    const other = await openTestServer();
    Object.assign(other.replica.genesis, { clusterId: "11".repeat(16) });
    const client = await withOpenWrite(test, "replies");
    test.relays[0]!.target = other.port;
    test.links[0]!.break();
    await waitUntil(() => test.links.length > 2);
    test.limit({ waitMs: 1 });
    expect(await client.reply()).toMatch(/^-INDETERMINATE/);
    expect(other.replica.submissions).toEqual([]);
  });

  it("a client whose password has changed is closed, and its write is not repeated for the user default", async () => {
    const { connect, direct, links } = await openTestProxy();
    await ask(direct, "ACL SETUSER ann on >old ~* +@all");
    const client = await connect();
    await ask(client, "AUTH ann old");
    await ask(direct, "ACL SETUSER ann resetpass >new");
    links[0]!.break();
    send(client, "INCR n");
    expect([await client.end(), await ask(direct, "GET n")]).toEqual(["", "nil"]);
  });

  it.each([
    ["a switch to a removed member", "solo-2", "INCR n", /^:1$/],
    ["a sign-in at a removed member", "solo-2", "AUTH ann secret; INCR n", /^OK; :1$/],
    ["a sign-in at a current member", "solo-1", "AUTH ann secret", /not bound/],
  ])("a missing binding is final only at a current member: %s", async (_, member, line, expected) => {
    const solo = { members: 4, fault: { crash: 0, byzantine: 1 } };
    const { connect, direct, links, replica } = await openTestProxy({ server: { solo } });
    await ask(direct, "ACL SETUSER ann on >secret ~* +@all");
    const client = await connect();
    await ask(client, "AUTH ann secret");
    const isSwitch = !line.startsWith("AUTH");
    const field = (name: string, value: Reply): Reply => ({ kind: "map", entries: [[bulk(name), value]] });
    const unbound: Readonly<Record<string, Reply>> = {
      "USER.SIGNED": integer(1),
      "MEMBER.LIST": field("members", array([field("name", bulk(member))])),
    };
    const readStale = replica.readStale.bind(replica);
    vi.spyOn(replica, "readStale").mockImplementation((words, user) => {
      const reply = links.length === (isSwitch ? 2 : 1) ? unbound[byteString(words[0]!)] : undefined;
      return reply === undefined ? readStale(words, user) : { kind: "reply", reply, index: 0, block: undefined };
    });
    if (isSwitch) links[0]!.break();
    expect(await ask(client, line)).toMatch(expected);
  });

  it("the client that has given the user default a password stays signed in", async () => {
    const { connect, links } = await openTestProxy();
    const client = await connect();
    expect(await ask(client, "CONFIG SET requirepass secret; INCR n")).toBe("OK; :1");
    links[0]!.break();
    expect(await ask(client, "INCR n")).toBe(":2");
  });

  it.each([
    ["CONFIG SET hz 20 maxmemory 1gb", "CONFIG SET maxmemory 0", "CONFIG GET maxmemory", '["maxmemory" "0"]'],
    ["ACL DELUSER a b", "ACL SETUSER a", "ACL USERS", '["a" "default"]'],
  ])("a late attempt of %s does not undo a later command", async (first, later, read, expected) => {
    const { connect, links, replica } = await openTestProxy();
    const client = await connect();
    await ask(client, "ACL SETUSER b");
    links[0]!.holds = "requests";
    send(client, first);
    await waitUntil(() => links[0]!.sent.includes(encode(first.split(" "))));
    links[0]!.break();
    expect([await client.reply(), await ask(client, later)]).toEqual([expect.stringMatching(/^(OK|:1)$/), "OK"]);
    const count = replica.submissions.length;
    links[0]!.deliverLate();
    await waitUntil(() => replica.submissions.length > count);
    expect(await ask(client, `INCR n; ${read}`)).toBe(`:1; ${expected}`);
  });

  it.each(["MONITOR", "PSYNC ? -1", "SUBSCRIBE __redis__:invalidate"])(
    "a client that has sent %s is closed",
    async (line) => {
      const { connect, links } = await openTestProxy();
      const client = await connect();
      expect(await ask(client, line)).not.toMatch(/^-/);
      links[0]!.break();
      await client.end();
      expect(links).toHaveLength(1);
    },
  );
});

describe("the proxy", () => {
  it("leaves a silent replica", async () => {
    const test = await openTestProxy({ relays: 2 });
    const client = await withOpenWrite(test, "replies");
    for (const wire of test.relays[0]!.wires) wire.holds = "replies";
    test.limit({ silenceMs: 200 });
    expect(await client.reply()).toBe(":2");
  });

  it("stays at a silent replica for a while if the others were silent too", async () => {
    const { proxy, relays, limit } = await openTestProxy({ relays: 2 });
    const replicas = [...proxy.cluster.replicas.values()];
    for (const { wires } of relays) wires[0]!.holds = "replies";
    limit({ silenceMs: 200 });
    await waitUntil(() => replicas.every(({ state }) => state === "silent"));
    expect(replicas.map(({ isFailing }) => isFailing)).toEqual([false, false]);
  });

  it("leaves a silent link to a replica that answers", async () => {
    const test = await openTestProxy();
    const client = await withOpenWrite(test, "replies");
    test.limit({ patienceMs: 400 });
    expect(await client.reply()).toBe(":2");
  });

  it("soon leaves a ready replica that does not answer a new link", async () => {
    const test: TestProxy = await openTestProxy({
      relays: 2,
      onLink: (wire) => (wire.holds = test.links.length === 1 ? "requests" : undefined),
    });
    nameApart(test.proxy);
    test.limit({ silenceMs: 200 });
    expect(await ask(await test.connect(), "INCR n")).toBe(":1");
  });

  it("gives up without a quorum, and resolves the open write before the next command", async () => {
    const test = await openTestProxy();
    const client = await withOpenWrite(test, "requests");
    test.replica.refuse("no-quorum");
    test.limit({ waitMs: 1 });
    expect(await client.reply()).toMatch(/^-INDETERMINATE/);
    expect(await ask(client, "INCR n")).toMatch(/^-TRYAGAIN NOQUORUM/);
    const other = await test.connect();
    send(other, "SELECT 1");
    expect(await other.end()).toMatch(/^-TRYAGAIN NOQUORUM/);
    test.limit({ waitMs: Infinity });
    test.replica.refuse(undefined);
    expect(await ask(client, "GET n")).toBe('"1"');
    test.links[0]!.deliverLate();
    await waitUntil(() => test.replica.submissions.some(({ words }) => String(words[0]) === "INCRBY"));
    expect(await ask(client, "INCR n")).toBe(":2");
  });

  it("resolves a write that it has given up, even if the client then stays idle", async () => {
    const test = await openTestProxy();
    const { direct, limit, links, replica } = test;
    const client = await withOpenWrite(test, "requests");
    replica.refuse("no-quorum");
    limit({ waitMs: 1 });
    expect(await client.reply()).toMatch(/^-INDETERMINATE/);
    limit({ waitMs: Infinity });
    const count = replica.submissions.length;
    replica.refuse(undefined);
    await waitUntil(() => replica.submissions.length > count);
    links[0]!.deliverLate();
    await waitUntil(() => replica.submissions.some(({ words }) => String(words[0]) === "INCRBY"));
    expect([await ask(direct, "INCR n"), await ask(client, "INCR n")]).toEqual([":2", ":3"]);
  });

  it("leaves a link that does not resolve a given-up write, even if the client stays idle", async () => {
    const test = await openTestProxy();
    const { limit, replica } = test;
    const client = await withOpenWrite(test, "requests");
    replica.refuse("no-quorum");
    limit({ waitMs: 1 });
    expect(await client.reply()).toMatch(/^-INDETERMINATE/);
    limit({ waitMs: Infinity });
    const submit = vi.spyOn(replica, "submit").mockImplementationOnce(() => {
      test.links.at(-1)!.holds = "replies";
      limit({ patienceMs: 200 });
    });
    replica.refuse(undefined);
    await waitUntil(() => submit.mock.calls.length > 1);
    expect(Buffer.from(submit.mock.calls[1]![0].words[0]!).toString()).toBe("SESSION.ATTACH");
  });

  it("runs the commands of a client that has closed its side, but keeps none of them through an outage", async () => {
    const { connect, direct, proxy, replica } = await openTestProxy();
    const sendAndClose = async (): Promise<string> => {
      const client = await connect();
      client.socket.end("INCR n\r\n");
      return await client.end();
    };
    expect(await sendAndClose()).toBe(":1\r\n");
    replica.refuse("no-quorum");
    await waitUntil(() => !proxy.isReady);
    expect(await sendAndClose()).toBe("");
    replica.refuse(undefined);
    expect(await ask(direct, "GET n")).toBe('"1"');
  });

  it.each<[string, (client: RespClient, test: TestProxy) => Promise<void>]>([
    [
      "closes before its link fails",
      async (client, { links }) => {
        client.close();
        await waitUntil(() => links[0]!.sent.includes("END"));
        links[0]!.break();
      },
    ],
    [
      "closes after an INDETERMINATE",
      async (client, { limit, replica }) => {
        replica.refuse("no-quorum");
        limit({ waitMs: 1 });
        expect(await client.reply()).toMatch(/^-INDETERMINATE/);
        client.socket.end();
        await client.end();
        replica.refuse(undefined);
      },
    ],
  ])("prevents the late write of a client that %s", async (_, leave) => {
    const test = await openTestProxy();
    await ask(test.direct, "ACL SETUSER ann on >secret ~* +@all");
    await leave(await withOpenWrite(test, "requests", "AUTH ann secret; INCR n"), test);
    await until(test.direct, "SESSION.LIST", "[]");
    test.links[0]!.deliverLate();
    await waitUntil(() => test.replica.submissions.some(({ words }) => String(words[0]) === "INCRBY"));
    expect(await ask(test.direct, "INCR n")).toBe(":2");
    await waitUntil(() => test.proxy.memory.bytes === 0);
  });

  it("keeps the session of a pop that waits for longer than the time-out of a session", async () => {
    const { connect, direct, replica } = await openTestProxy();
    const client = await connect();
    send(client, "BLPOP jobs 0");
    await blocked(direct, 1);
    const now = performance.now.bind(performance);
    const count = replica.submissions.length;
    const ms = SESSION_MS / 3;
    replica.advance(ms);
    const clock = vi.spyOn(performance, "now").mockImplementation(() => now() + ms);
    atEnd(() => clock.mockRestore());
    await waitUntil(() => replica.submissions.length > count);
    await ask(direct, "DBSIZE");
    replica.advance(2 * ms + 1);
    await ask(direct, "RPUSH jobs a");
    expect(await client.reply()).toBe('["jobs" "a"]');
  });

  it.each([
    ["an overloaded replica", { kind: "refused", reason: "overloaded" }],
    ["a stage before the session", { kind: "reply", reply: kernelErrors.skipped.reply(), index: 1, block: undefined }],
  ] as const)("continues a pipeline after a write that %s has refused", async (_, outcome) => {
    const { connect, replica } = await openTestProxy();
    const submit = replica.submit.bind(replica);
    replica.submit = (submission, answer) =>
      submission.session?.sequence === 2 ? answer(outcome) : submit(submission, answer);
    expect(await ask(await connect(), "INCR n; INCR n; INCR n; INCR n")).toMatch(/^:1; -.*; :2; :3$/);
  });

  it("runs a pipeline that exceeds the window and the reply limit of a session", async () => {
    const { connect } = await openTestProxy({
      server: { solo: { grouped: true, config: { sessionReplyBytesMax: 4000 } } },
    });
    const replies = await ask(await connect(), Array(1100).fill("INCR n").join("; "));
    expect(replies).toBe(Array.from({ length: 1100 }, (_, at) => `:${at + 1}`).join("; "));
  });

  it("serves a client that writes a long pipeline before it reads", async () => {
    const { socket } = await (await openTestProxy()).connect();
    const text = "x".repeat(100_000);
    let missingBytes = 0;
    socket.pause().removeAllListeners("data");
    for (; missingBytes < 50_000_000; missingBytes += `$${text.length}\r\n${text}\r\n`.length)
      await new Promise((resolve) => socket.write(encode(["ECHO", text]), resolve));
    socket.on("data", ({ length }) => (missingBytes -= length)).resume();
    await waitUntil(() => missingBytes === 0);
  });

  it("disconnects a client that writes a pipeline beyond the memory limit before it reads", async () => {
    const { connect, proxy } = await openTestProxy({ limits: { heldBytesMax: 8_000_000 } });
    const socket = (await connect()).socket.pause();
    const echo = encode(["ECHO", "x".repeat(100_000)]);
    while (!socket.destroyed) await new Promise((resolve) => socket.write(echo, resolve));
    expect(proxy.memory.bytes).toBe(0);
  });

  it("serves a new client while DNS lookups hang", async () => {
    const { connect } = await openTestProxy({ host: "localhost" });
    const lookup = vi.spyOn(dns, "lookup").mockImplementation(() => {});
    atEnd(() => lookup.mockRestore());
    expect(await ask(await connect(), "INCR n")).toBe(":1");
  });

  it("continues at the reply limit of a session for a client that has closed its side", async () => {
    const { connect, links } = await openTestProxy({ server: { solo: { config: { sessionReplyBytesMax: 4000 } } } });
    const client = await connect();
    client.socket.end(`SETRANGE large 3000 x\r\n${"GET large\r\nINCR n\r\n".repeat(4)}`);
    expect((await client.end()).match(/:\d+/g)).toEqual([":3001", ":1", ":2", ":3", ":4"]);
    expect(links.length).toBeGreaterThan(1);
  });

  it.each(["CLIENT REPLY OFF", "HELLO 3; SUBSCRIBE __redis__:invalidate"])(
    "applies all writes beyond the reply limit of a session after %s",
    async (line) => {
      const { connect, direct } = await openTestProxy({ server: { solo: { config: { sessionReplyBytesMax: 4000 } } } });
      send(await connect(), `${line}; SETRANGE large 3000 x${"; GET large; INCR n".repeat(4)}; SET done yes`);
      await until(direct, "GET done", "yes");
      expect(await ask(direct, "GET n")).toBe('"4"');
    },
  );

  it("passes on an error of sessions that is the command's own result", async () => {
    const { connect, direct } = await openTestProxy();
    await ask(direct, "SESSION.OPEN");
    const [id] = await sessionsOf(direct);
    expect(await ask(await connect(), `SESSION.RESOLVE ${id} 999999; INCR n`)).toMatch(/^-WINDOW .*; :1$/);
  });

  it.each<[string, (client: RespClient, test: TestProxy) => unknown]>([
    ["its client closes", (client) => client.close()],
    ["its client quits", (client) => ask(client, "QUIT")],
    ["its client signs out", (client) => ask(client, "RESET")],
    ["its client is idle", (_, { limit }) => limit({ sessionIdleMs: 1 })],
    ["the proxy stops", (_, { proxy }) => proxy.close()],
  ])("ends a session when %s", async (_, end) => {
    const test = await openTestProxy();
    await ask(test.direct, "ACL SETUSER ann on >secret ~* +incr");
    const client = await test.connect();
    await ask(client, "AUTH ann secret; INCR n");
    expect(await sessionsOf(test.direct)).toHaveLength(1);
    await end(client, test);
    await until(test.direct, "SESSION.LIST", "[]");
  });

  it("tells a user at its limit of sessions why it cannot write, and serves its reads and other users", async () => {
    const { connect, direct } = await openTestProxy({ server: { solo: { config: { sessionsPerUserMax: 1 } } } });
    await ask(direct, "ACL SETUSER ann on nopass ~* +@all");
    const first = await connect();
    const second = await connect();
    const other = await connect();
    await ask(first, "INCR n");
    expect(await ask(second, "INCR n; GET n")).toMatch(/^-ERR this user has reached its limit of 1 sessions.*; "1"$/);
    expect(await ask(other, "AUTH ann any; INCR n")).toBe("OK; :2");
    first.close();
    await until(second, "INCR n", ":3");
  });

  it("serves a producer beside the sessions of 8,200 workers", async () => {
    const { connect, direct, replica } = await openTestProxy({ server: { solo: { grouped: true } } });
    await ask(direct, "ACL SETUSER default on");
    await ask(direct, Array(8200).fill("SESSION.OPEN").join("; "));
    expect([await ask(await connect(), "LPUSH jobs a"), replica.machine.stats.sessions]).toEqual([":1", 8201]);
  });

  it("lets a suspended administrator end its suspension", async () => {
    const { connect, direct, replica } = await openTestProxy();
    await ask(direct, "ACL SETUSER default on");
    const client = await connect();
    for (const key of "ab") {
      const { index, time } = replica.machine;
      const commit = { index: index + 1, time, chainDigest: "", skips: [{ place: 1, isRest: false }] };
      replica.machine.apply(commit, [
        { author: 0, timestamp: time, payload: [encoded(["INCR", key], { user: "default" })] },
      ]);
    }
    expect(await ask(client, "INCR n; WORK.RETRY 3; INCR n")).toMatch(/^-ERR this user is suspended.*; :1; :1$/);
  });

  it("runs what narrow rules permit directly, unless they say -session.attach", async () => {
    const { connect, direct } = await openTestProxy();
    for (const [rules, line, expected] of [
      ["+get +set", "SET k 1", /OK$/],
      ["+@list", "LPUSH l 1", /:1$/],
      ["+@pubsub", "PUBLISH c 1", /:0$/],
      ["+@all -@write", "PUBLISH c 1", /:0$/],
      ["+@read +@scripting", "EVAL return(redis.call('get','k')) 0", /"1"$/],
      ["+get", "SET k 1", /NOPERM .*'set'/],
      ["-session.attach +set", "SET k 1", /NOPERM .*session.attach/],
      ["-session.attach -@all +set", "SET k 1", /NOPERM .*session.attach/],
      ["+set -session.attach (+get ~a)", "SET k 1", /NOPERM .*session.attach/],
    ] as const) {
      await ask(direct, `ACL SETUSER ann reset on nopass ~* &* ${rules}`);
      expect(await ask(await connect(), `AUTH ann any; ${line}`), rules).toMatch(expected);
    }
  });

  it("serves reads if the user may not open a session, and says why writes then fail", async () => {
    const { connect, direct } = await openTestProxy();
    await ask(direct, "ACL SETUSER ann on >secret ~* +@read +@transaction +set -session.attach");
    const client = await connect();
    expect(await ask(client, "AUTH ann secret; MULTI; GET a; EXEC")).toBe("OK; OK; QUEUED; [nil]");
    expect(await ask(client, "SET a 1")).toMatch(/^-NOPERM .*needs the rule \+session\.attach/);
    await ask(direct, "ACL SETUSER ann +session.attach");
    expect(await ask(client, "SET a 1")).toBe("OK");
  });

  it("passes on no instruction of a client, and answers a protocol error after the earlier commands", async () => {
    const client = await (await openTestProxy()).connect();
    client.write("proxy NUMBER 7 7\r\nCLIENT REPLY SKIP\r\nINCR n\r\nINCR n\r\n*x\r\n");
    expect(await client.end()).toMatch(/^-ERR only quorate proxy.*\r\n:2\r\n-ERR Protocol error.*\r\n$/);
  });

  it("runs no line of an HTTP request", async () => {
    const { connect, direct } = await openTestProxy();
    const client = await connect();
    client.write("POST / HTTP/1.1\r\nHost: a\r\n\r\nINCR n\r\n");
    expect([await client.end(), await ask(direct, "GET n")]).toEqual(["", "nil"]);
  });

  it("ends waits and answers the received commands when it stops", async () => {
    const { connect, direct, proxy } = await openTestProxy({ limits: { drainMs: 60_000 } });
    const client = await connect();
    send(client, "BLPOP jobs 0; INCR n");
    await blocked(direct, 1);
    await proxy.close();
    expect(await client.end()).toBe("*-1\r\n:1\r\n");
  });

  it("disconnects the client with the largest buffers at its memory limit", async () => {
    const { connect } = await openTestProxy({ limits: { heldBytesMax: 100_000 } });
    const hostile = await connect();
    const other = await connect();
    hostile.write(`*2\r\n$4\r\nECHO\r\n$300000\r\n${"x".repeat(200_000)}`);
    expect([await hostile.end(), await ask(other, "PING")]).toEqual(["", "PONG"]);
  });
});

describe("a tenant behind the proxy", () => {
  async function signIn({ connect, direct }: TestProxy, quotas: string): Promise<RespClient> {
    const token = "t".repeat(32);
    await ask(
      direct,
      `USER.RULES default on nopass ~* +@all; TENANT.SET t ${quotas}; USER.SET u TOKEN ${token} +@all TENANT t`,
    );
    const client = await connect();
    expect(await ask(client, `AUTH ${token}`)).toBe("OK");
    return client;
  }

  it("does not lose its quota to the replies of a pipeline", async () => {
    const client = await signIn(await openTestProxy(), "BYTES 50000");
    const replies = await ask(client, `SETRANGE large 5000 x${"; GET large; APPEND log x".repeat(25)}`);
    expect(replies).not.toMatch(/OOM|ERR/);
  });

  it("soon gets back the room that a large delivered reply takes", async () => {
    const test = await openTestProxy({ limits: { sessionIdleMs: 300_000 } });
    const large = await signIn(test, "BYTES 15000000");
    const small = await test.connect();
    await ask(small, "INCR n");
    await ask(large, "SETRANGE page 4000000 x; GETEX page");
    await waitUntil(async () => (await sessionsOf(test.direct)).length === 1);
    expect(await ask(test.direct, "SESSION.LIST")).toContain("default");
  });

  it("loses the connection of a client with a cache if no replica takes it", async () => {
    const test = await openTestProxy({ limits: { backoffMs: 100 } });
    const client = await signIn(test, "CONNECTIONS 1");
    await ask(client, "HELLO 3; CLIENT TRACKING ON");
    test.limit({ waitMs: 200 });
    test.links[0]!.break();
    expect(await client.end()).toContain("invalidate");
  });

  it("waits for a free connection in a switch", async () => {
    const test = await openTestProxy();
    const client = await signIn(test, "CONNECTIONS 1");
    test.links[0]!.break();
    await waitUntil(() => test.links.length > 2);
    test.links[0]!.destroy();
    expect(await ask(client, "INCR n")).toBe(":1");
  });
});

describe("a replica", () => {
  it("reports that it is slow while a sync hangs", async () => {
    const { direct, replica } = await openTestProxy();
    Object.assign(replica, { syncingMs: 2000 });
    expect(await ask(direct, "PROXY STATUS")).toContain("slow");
  });

  it("makes the proxy close a client that exceeds the replica's memory for clients, and repeat nothing", async () => {
    const { connect, direct, refusals } = await openTestProxy({ server: { clientMemoryBytes: 100_000 } });
    const client = await connect();
    send(client, `SET large ${"x".repeat(300_000)}`);
    expect([await client.end(), refusals, await ask(direct, "GET large")]).toEqual(["", ["memory"], "nil"]);
  });

  it.each([
    ["only once", "on", "PROXY NUMBER 1 0; UNKNOWN", 1],
    ["to no client that has signed out", "on", "RESET", 0],
    ["to no other user", "on", "AUTH bob secret", 0],
    ["to no user that has lost the permission", "-session.attach", "PING", 0],
  ])("gives a stored reply in the place of a refusal %s", async (_, rule, line, count) => {
    const { connect, port, replica } = await openTestServer({ makeAccess: createTestAccess });
    const direct = await connect();
    for (const user of ["ann", "bob"]) await ask(direct, `ACL SETUSER ${user} on >secret ~* +@all`);
    await ask(direct, "SET a private");
    const link = createConnection(port, "127.0.0.1").on("error", () => {});
    atEnd(() => void link.destroy());
    let frames = "";
    link.setEncoding("latin1").on("data", (text) => (frames += text));
    const run = async (commands: string): Promise<string> => {
      frames = "";
      link.write(`${commands}; PROXY NUMBER 0 0; THE-END; `.replaceAll("; ", "\r\n"));
      await waitUntil(() => frames.includes("THE-END"));
      return frames;
    };
    await run(
      `PROXY LINK name ${replica.genesis.clusterId} ${LINK_VERSIONS.highest}; AUTH ann secret; PROXY RESTORED; PROXY ATTACH none 1`,
    );
    await run(`PROXY NUMBER 1 0; GET a; PROXY ATTACH ${(await sessionsOf(direct))[0]} 2`);
    await ask(direct, `ACL SETUSER ann ${rule}`);
    const replies = await run(`${line}; PROXY NUMBER 1 0; UNKNOWN`);
    expect(replies.match(/private|INDETERMINATE/g)).toEqual([...Array(count).fill("private"), "INDETERMINATE"]);
  });

  it.each(["CONFIG SET maxmemory-policy allkeys-lru", "ACL DELUSER a b"])("refuses %s after a freeze", async (line) => {
    const { connect, replica } = await openTestServer({ makeAccess: createTestAccess });
    const client = await connect();
    await ask(client, "PING");
    replica.connections.freezes.isThawing = () => true;
    expect(await ask(client, line)).toMatch(/NOQUORUM this replica was frozen/);
    expect(replica.submissions).toEqual([]);
  });
});

describe("the proxy spreads no harm:", () => {
  it("CLIENT KILL closes the client, even if it also ends the proxy's own connection", async () => {
    const { connect, direct, links } = await openTestProxy();
    const client = await connect();
    send(client, "BLPOP jobs 0");
    await blocked(direct, 1);
    expect(await ask(direct, "CLIENT KILL TYPE normal")).toBe(":2");
    expect([await client.end(), links.length]).toEqual(["", 1]);
  });

  it("a client that a replica disconnects for its memory is closed", async () => {
    const { connect, direct, links, refusals } = await openTestProxy({
      server: { limits: { unsentBytesMax: 50_000 } },
    });
    await ask(direct, "SETRANGE large 60000 x");
    const client = await connect();
    send(client, "GET large");
    expect([await client.end(), links.length, refusals]).toEqual(["", 1, ["unread-answers"]]);
  });

  it("a client that a full replica refuses is closed", async () => {
    const { connect } = await openTestProxy({ server: { maxclients: 2 } });
    const client = await connect();
    send(client, "PING");
    expect(await client.end()).toBe("-ERR max number of clients reached\r\n");
  });

  it("a client that a full replica refuses gets another one", async () => {
    const { connect, proxy, relays } = await openTestProxy({ relays: 2 });
    const full = await openTestServer({ maxclients: 1 });
    await ask(await full.connect(), "PING");
    relays[0]!.target = full.port;
    nameApart(proxy);
    for (const count of [1, 2, 3]) expect(await ask(await connect(), "INCR n")).toBe(`:${count}`);
    expect(relays[0]!.wires.length).toBeGreaterThan(2);
  });

  it("a client that waits for its turn to connect gets no error", async () => {
    const { connect, limit, proxy } = await openTestProxy({ limits: { waitMs: 200 } });
    const [replica] = proxy.cluster.replicas.values();
    replica!.opening += 32;
    const isPacing = vi.spyOn(proxy.cluster, "isPacing");
    const reply = ask(await connect(), "PING");
    await waitUntil(() => isPacing.mock.results.filter(({ value }) => value).length > 10);
    limit({ waitMs: Infinity });
    replica!.opening -= 32;
    expect(await reply).toBe("PONG");
  });

  it("a client with a request switches before the idle subscribers and the new clients that have waited longer", async () => {
    const { connect, links, proxy } = await openTestProxy();
    const [replica] = proxy.cluster.replicas.values();
    for (let count = 0; count < 10; count++) await ask(await connect(), "SUBSCRIBE news");
    const client = await connect();
    await ask(client, "CLIENT SETNAME busy");
    replica!.opening += 32;
    const request = vi.spyOn(proxy.cluster, "request");
    const old = links.length;
    for (let count = 0; count < 10; count++) send(await connect(), "PING");
    for (const link of links.slice(0, -1)) link.break();
    await waitUntil(() => request.mock.calls.length === 20);
    links.at(-1)!.break();
    await waitUntil(() => request.mock.calls.length === 21);
    const reply = ask(client, "INCR n");
    await waitUntil(() => request.mock.calls.length === 22);
    replica!.opening--;
    expect(await reply).toBe(":1");
    expect(links.slice(old, old + 3).some(({ sent }) => sent.includes("busy"))).toBe(true);
  });

  it("only a few clients connect to a replica at a time", async () => {
    let holds: "replies" | undefined = "replies";
    const { connect, links, proxy } = await openTestProxy({ onLink: (wire) => (wire.holds = holds) });
    const clients = await Promise.all(Array.from({ length: 40 }, connect));
    const replies = Promise.all(clients.map((client) => ask(client, "PING")));
    await waitUntil(() => links.length >= 32);
    expect([...proxy.cluster.replicas.values()].map((replica) => replica.links)).toEqual([32]);
    expect(links.filter(({ sent }) => sent.includes("PING"))).toEqual([]);
    holds = undefined;
    for (const link of links) link.break();
    expect(await replies).toEqual(Array(40).fill("PONG"));
  });
});
