import { bytesOf } from "@quorate/machine";
import { type RespClient, waitUntil } from "@quorate/test-kit";
import { describe, expect, it } from "vitest";
import { openClients, openClusterClients } from "./open-clients.ts";
import { openTestServer } from "./open-server.ts";

const untilBlocked = (client: RespClient, count: number): Promise<unknown> =>
  waitUntil(async () => (await client.run("INFO", "clients")).includes(`blocked_clients:${count}`));

describe("a command that waits for a key", () => {
  it("returns an element that is added through another replica", async () => {
    const { clients } = await openClusterClients(3);
    const [waiter, other, third] = clients as [RespClient, RespClient, RespClient];
    const popped = waiter.run("BLPOP", "high", "low", "0");
    expect(await other.run("RPUSH", "low", "a", "b")).toBe(":2");
    expect(await popped).toBe('["low" "a"]');
    expect(await waiter.run("BLMOVE", "low", "done", "LEFT", "RIGHT", "0")).toBe('"b"');
    const lowest = third.run("BZPOPMIN", "board", "0");
    expect(await other.run("ZADD", "board", "1", "ann")).toBe(":1");
    expect(await lowest).toBe('["board" "ann" "1"]');
  });

  it("returns new entries of a stream", async () => {
    const { clients } = await openClients(3);
    const [reader, worker, writer] = clients as [RespClient, RespClient, RespClient];
    expect(await writer.run("XADD", "s", "1-1", "n", "1")).toBe('"1-1"');
    expect(await writer.run("XGROUP", "CREATE", "s", "workers", "$")).toBe("OK");
    const read = reader.run("XREAD", "BLOCK", "0", "STREAMS", "s", "$");
    const work = worker.run("XREADGROUP", "GROUP", "workers", "ann", "BLOCK", "0", "STREAMS", "s", ">");
    let added = 1;
    const adding = setInterval(() => writer.send(["XADD", "s", `2-${added++}`, "n", "2"]), 50);
    const entries = await Promise.all([read, work]);
    clearInterval(adding);
    for (const reply of entries) expect(reply).toMatch(/^\[\["s" \[\["2-\d+" \["n" "2"\]\]/);
  });

  it("reads no entry and runs one query to find the position of $, however many streams it names", async () => {
    const { connect, replica } = await openTestServer();
    const reader = await connect();
    const writer = await connect();
    await writer.run("XADD", "s", "1-1", "n", "old");
    const readStale = replica.readStale.bind(replica);
    const unpaid = [] as unknown[];
    replica.readStale = (...args) => {
      const outcome = readStale(...args);
      unpaid.push(outcome);
      return outcome;
    };
    const others = Array.from({ length: 50 }, (_, at) => `missing${at}`);
    const read = reader.run("XREAD", "BLOCK", "0", "STREAMS", ...others, "s", ...others.map(() => "$"), "$");
    await untilBlocked(writer, 1);
    expect(JSON.stringify(unpaid)).not.toContain("old");
    expect(unpaid.length).toBeLessThan(10);
    await writer.run("XADD", "s", "2-1", "n", "new");
    expect(await read).toBe('[["s" [["2-1" ["n" "new"]]]]]');
  });

  it("fails instead of missing entries if the query for the position of $ exceeds the step limit", async () => {
    const client = await (await openTestServer()).connect();
    expect(await client.run("SETTING.SET", "step-limit", "20000")).toBe("OK");
    await client.run("XADD", "s", "1700000000000-1", "n", "old");
    const keys = Array<string>(4600).fill("s");
    const ids = Array<string>(4600).fill("$");
    const exceeded = await client.run("STREAM.LASTIDS", ...keys);
    expect(exceeded).toContain("20000 steps");
    expect(await client.run("XREAD", "STREAMS", ...keys, ...ids)).not.toBe(exceeded);
    expect(await client.run("XREAD", "BLOCK", "100", "STREAMS", ...keys, ...ids)).toBe(exceeded);
  });

  it("needs no commit of its own to return new entries of a stream, and lets later commands run", async () => {
    const { clients, cluster } = await openClusterClients(4);
    const [reader, writer, , admin] = clients as [RespClient, RespClient, RespClient, RespClient];
    reader.send(["XREAD", "BLOCK", "0", "STREAMS", "s", "$"], ["XLEN", "s"]);
    await untilBlocked(admin, 1);
    const before = cluster.replica(0).appliedIndex;
    await writer.run("XADD", "s", "1-1", "n", "1");
    expect(await reader.replies(2)).toEqual(['[["s" [["1-1" ["n" "1"]]]]]', ":1"]);
    expect(cluster.replica(0).appliedIndex).toBe(before + 1);
  });

  it("waits for the key of its own database", async () => {
    const { clients } = await openClients(2);
    const [waiter, pusher] = clients as [RespClient, RespClient];
    waiter.send(["SELECT", "3"], ["BLPOP", "queue", "0"]);
    expect(await waiter.reply()).toBe("OK");
    pusher.send(["RPUSH", "queue", "other"], ["SELECT", "3"], ["RPUSH", "queue", "own"]);
    expect(await pusher.replies(3)).toEqual([":1", "OK", ":1"]);
    expect(await waiter.reply()).toBe('["queue" "own"]');
  });

  it("is woken while one of its keys has elements", async () => {
    const { clients } = await openClusterClients(8);
    // One on each replica.
    const observers = clients.slice(0, 3);
    const [pusher] = observers as [RespClient];
    const workers = clients.slice(3);
    const popped = workers.map((worker) => worker.run("BLMPOP", "0", "2", "one", "two", "LEFT"));
    await waitUntil(async () => {
      const blocked = await Promise.all(observers.map((client) => client.run("INFO", "clients")));
      return blocked.reduce((sum, text) => sum + Number(/blocked_clients:(\d+)/.exec(text)![1]), 0) === 5;
    });
    pusher.send(["MULTI"], ["RPUSH", "one", "a"], ["RPUSH", "two", "b", "c", "d", "e"], ["EXEC"]);
    const elements = (await Promise.all(popped)).map((reply) => /"([a-e])"\]\]$/.exec(reply)?.[1]);
    expect(elements.sort()).toEqual(["a", "b", "c", "d", "e"]);
  });

  it("ends with its connection, and takes nothing from other clients", async () => {
    const { clients } = await openClients(4);
    const [gone, pusher, , waiter] = clients as [RespClient, RespClient, RespClient, RespClient];
    const blocked = async (): Promise<string> => /blocked_clients:(\d+)/.exec(await waiter.run("INFO", "clients"))![1]!;
    gone.send(["BLPOP", "queue", "0"]);
    await waitUntil(async () => (await blocked()) === "1");
    gone.socket.end();
    await waitUntil(async () => (await blocked()) === "0");
    const popped = waiter.run("BLPOP", "queue", "0");
    await pusher.run("RPUSH", "queue", "a");
    expect(await popped).toBe('["queue" "a"]');
  });

  it("returns null after its timeout, and at once in a transaction", async () => {
    const { clients } = await openClients(1);
    const [client] = clients as [RespClient];
    expect(await client.run("BLPOP", "missing", "0.05")).toBe("nil");
    client.send(["MULTI"], ["BLPOP", "missing", "0"], ["EXEC"], ["BLPOP", "missing", "-1"]);
    expect(await client.replies(4)).toEqual(["OK", "QUEUED", "[nil]", "-ERR timeout is negative"]);
  });

  it("gives each element to one client, first come, first served on a replica", async () => {
    const { clients } = await openClusterClients(6);
    const [pusher, ...workers] = clients as [RespClient, ...RespClient[]];
    const order: number[] = [];
    // Workers 2 and 5 are on the same replica.
    const popped = workers.map(async (worker, nth) => {
      const reply = await worker.run("BRPOP", "jobs", "0");
      order.push(nth);
      return reply;
    });
    await untilBlocked(pusher, 1);
    for (let job = 0; job < workers.length; job++) await pusher.run("LPUSH", "jobs", `job ${job}`);
    const expected = workers.map((_, job) => `["jobs" "job ${job}"]`);
    expect((await Promise.all(popped)).sort()).toEqual(expected);
    expect(order.indexOf(1)).toBeLessThan(order.indexOf(4));
    expect(await pusher.run("EXISTS", "jobs")).toBe(":0");
  });

  it("delays later commands of its connection, and ends with CLIENT UNBLOCK", async () => {
    const { clients } = await openClients(4);
    const [waiter, , , admin] = clients as [RespClient, RespClient, RespClient, RespClient];
    const id = (await waiter.run("CLIENT", "ID")).slice(1);
    waiter.send(["BLPOP", "a", "0"], ["SET", "b", "1"]);
    await waitUntil(async () => (await admin.run("CLIENT", "UNBLOCK", id, "ERROR")) === ":1");
    const [blocked, later] = await waiter.replies(2);
    expect(blocked).toContain("UNBLOCKED");
    expect(later).toBe("OK");
  });
});

describe("a pop that waits for missing keys", () => {
  it("needs no commit to return null", async () => {
    const { connect, replica } = await openTestServer();
    const client = await connect();
    const id = (await client.run("CLIENT", "ID")).slice(1);
    const popped = client.run("BLMOVE", "missing", "done", "LEFT", "RIGHT", "0");
    const admin = await connect();
    await untilBlocked(admin, 1);
    expect(await admin.run("CLIENT", "UNBLOCK", id)).toBe(":1");
    expect(await popped).toBe("nil");
    expect(replica.submissions).toEqual([]);
  });

  it.each([
    ["BLMOVE missing done LEFT UP 0", "-ERR syntax error"],
    ["BLMPOP 0 1 missing LEFT COUNT 0", "-ERR count should be greater than 0"],
    ["BZMPOP 0 1 missing LEFT", "-ERR syntax error"],
    [`BLPOP ${"k".repeat(1025)} 0`, "-ERR key exceeds the maximum of 1024 bytes"],
  ])("refuses invalid arguments at once: %.40s", async (line, error) => {
    const client = await (await openTestServer()).connect();
    expect(await client.run(...line.split(" "))).toBe(error);
  });

  it.each([
    ["RPUSH queue a", "0", '["queue" "a"]'],
    ["RPUSH queue a", "0.001", '["queue" "a"]'],
    ["SET queue a", "0", "-WRONGTYPE Operation against a key holding the wrong kind of value"],
  ])("sees %s although its replica had not applied it, with the timeout %s", async (write, timeout, reply) => {
    const { connect, replica } = await openTestServer();
    replica.hold();
    replica.submit(
      { words: write.split(" ").map(bytesOf), user: "", notAfter: replica.now() + 600_000 },
      () => undefined,
    );
    const popped = (await connect()).run("BLPOP", "queue", timeout);
    await waitUntil(() => (timeout === "0" ? replica.reads.length === 1 : replica.submissions.length === 2));
    replica.release();
    expect(await popped).toBe(reply);
  });

  it("fails on a replica without a quorum", async () => {
    const { connect, replica } = await openTestServer();
    replica.refuse("no-quorum");
    expect(await (await connect()).run("BLPOP", "missing", "0")).toMatch(/^-TRYAGAIN NOQUORUM/);
  });

  it.each([
    ["a command", [["RPUSH", "queue", "a"]]],
    ["a transaction", [["MULTI"], ["RPUSH", "queue", "a"], ["EXEC"]]],
    ["a script", [["EVAL", "return redis.call('RPUSH', ARGV[1], 'a')", "0", "queue"]]],
  ])("takes an element in the commit in which %s of its replica adds it", async (_, commands) => {
    const { clients, cluster } = await openClusterClients(7);
    const first = clients[0]!;
    const second = clients[3]!;
    const pusher = clients[6]!;
    for (const client of [first, second, pusher]) await client.run("SELECT", "2");
    const popped = first.run("BLPOP", "queue", "0");
    await untilBlocked(pusher, 1);
    second.send(["BLPOP", "queue", "0"]);
    await untilBlocked(pusher, 2);
    const before = cluster.replica(0).appliedIndex;
    pusher.send(...commands);
    expect(await popped).toBe('["queue" "a"]');
    expect(cluster.replica(0).appliedIndex).toBe(before + 1);
  });

  it.each([
    ["BLPOP queue 0", '["queue" "a"]'],
    ["BLMOVE queue done LEFT RIGHT 0", '"a"'],
  ])("keeps its place if a write names its key and adds no element: %s", async (line, reply) => {
    const { connect } = await openTestServer();
    const first = await connect();
    const second = await connect();
    const writer = await connect();
    const popped = first.run(...line.split(" "));
    await untilBlocked(writer, 1);
    second.send(["BLPOP", "queue", "0"]);
    await untilBlocked(writer, 2);
    expect([await writer.run("SET", "queue", "text"), await writer.run("DEL", "queue")]).toEqual(["OK", ":1"]);
    await untilBlocked(writer, 2);
    expect(await writer.run("RPUSH", "queue", "a")).toBe(":1");
    expect(await popped).toBe(reply);
  });

  it("fails as soon as it has an element to move to a key of another type", async () => {
    const { connect } = await openTestServer();
    const mover = await connect();
    const writer = await connect();
    await writer.run("SET", "done", "text");
    const moved = mover.run("BLMOVE", "queue", "done", "LEFT", "RIGHT", "0");
    await untilBlocked(writer, 1);
    await writer.run("RPUSH", "queue", "a");
    expect(await moved).toMatch(/^-WRONGTYPE/);
    expect(await writer.run("LLEN", "queue")).toBe(":1");
  });
});
