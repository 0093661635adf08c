import { RespClient } from "@quorate/test-kit";
import { type ClusterOptions, startCluster } from "@quorate/test-kit/cluster";
import { describe, expect, it } from "vitest";

async function start(options: ClusterOptions = {}) {
  const cluster = await startCluster({ durability: "memory", redis: {}, ...options });
  return { cluster, connect: (index: number) => RespClient.connect(cluster.redisPort(index)) };
}

describe("Redis servers of a cluster", () => {
  it("return an acknowledged write through every other replica", async () => {
    const { connect } = await start();
    const clients = [await connect(0), await connect(1), await connect(2)];
    for (let at = 0; at < 60; at++) {
      const writer = clients[at % 3]!;
      const reader = clients[(at + 1) % 3]!;
      expect(await writer.run("SET", "a", String(at))).toBe("OK");
      expect(await reader.run("GET", "a")).toBe(`"${at}"`);
    }
  });

  it("answer commands whose names are too long for the store", async () => {
    const { connect } = await start();
    const client = await connect(0);
    const long = "x".repeat(20_000);
    expect(await client.run("PART", long.slice(0, 2000), "0", "2", "x")).toMatch(/^-ERR a part needs/);
    expect(await client.run("TIMER.GET", long)).toBe("nil");
    expect(await client.run("TIMER.LIST", "AFTER", long)).toBe("[]");
    expect(await client.run("EVALSHA", long, "0")).toMatch(/^-NOSCRIPT/);
  });

  it("take a command of 8 MiB, and serve other clients meanwhile", async () => {
    const { connect } = await start();
    const large = await connect(0);
    const small = await connect(0);
    const reader = await connect(1);
    const value = "x".repeat(8 * 1024 * 1024);
    large.send(["SET", "a", value], ["STRLEN", "a"], ["MULTI"], ["SET", "b", value], ["APPEND", "b", ""], ["EXEC"]);
    expect(await small.run("SET", "c", "1")).toBe("OK");
    expect(await large.replies(6)).toEqual([
      "OK",
      `:${value.length}`,
      "OK",
      "QUEUED",
      "QUEUED",
      `[OK :${value.length}]`,
    ]);
    expect(await reader.run("STRLEN", "b")).toBe(`:${value.length}`);
  });

  it("apply the commands of each connection in order during concurrent writes", async () => {
    const { connect } = await start();
    const clients = [await connect(0), await connect(1), await connect(2)];
    const rounds = 200;
    for (const [index, client] of clients.entries())
      client.send(...Array.from({ length: rounds }, (_, at) => ["RPUSH", "log", `${index}:${at}`]));
    await Promise.all(clients.map((client) => client.replies(rounds)));
    clients[0]!.send(["LRANGE", "log", "0", "-1"]);
    const log = await clients[0]!.wire();
    const items = Array.isArray(log.value) ? log.value.map(({ value }: { value: string }) => value) : [];
    expect(items.length).toBe(3 * rounds);
    for (const index of clients.keys())
      expect(items.filter((item) => item.startsWith(`${index}:`))).toEqual(
        Array.from({ length: rounds }, (_, at) => `${index}:${at}`),
      );
  });

  it("abort EXEC if a watched key is changed through another replica", async () => {
    const { connect } = await start();
    const one = await connect(0);
    const two = await connect(1);
    await one.run("SET", "a", "1");
    one.send(["WATCH", "a"], ["GET", "a"], ["MULTI"], ["INCR", "a"]);
    expect(await one.replies(4)).toEqual(["OK", '"1"', "OK", "QUEUED"]);
    expect(await two.run("SET", "a", "5")).toBe("OK");
    expect(await one.run("EXEC")).toBe("nil");
    one.send(["WATCH", "a"], ["GET", "a"], ["MULTI"], ["INCR", "a"], ["EXEC"]);
    expect((await one.replies(5))[4]).toBe("[:6]");
  });

  it("answer WAIT with the number of members that have the write", async () => {
    const { cluster, connect } = await start({ replicas: 5 });
    const client = await connect(0);
    client.send(["SET", "a", "1"], ["WAIT", "2", "5000"]);
    const [, reached] = await client.replies(2);
    expect(Number(reached!.slice(1))).toBeGreaterThanOrEqual(2);
    cluster.links.isolate(4);
    client.send(["SET", "a", "2"], ["WAIT", "4", "300"]);
    const [, withoutOne] = await client.replies(2);
    expect(Number(withoutOne!.slice(1))).toBeLessThan(4);
    cluster.links.rejoin(4);
    client.send(["SET", "a", "3"], ["WAIT", "4", "0"]);
    expect((await client.replies(2))[1]).toBe(":4");
  });

  it("refuse commands on an isolated replica, and serve again when it is connected", async () => {
    const { cluster, connect } = await start({ redis: { deadlineMs: 1000 } });
    const client = await connect(0);
    expect(await client.run("SET", "a", "1")).toBe("OK");
    cluster.links.isolate(0);
    expect(await client.run("SET", "a", "2")).toMatch(/^-(TRYAGAIN NOQUORUM|INDETERMINATE) /);
    const later = await connect(0);
    await expect.poll(() => later.run("SET", "a", "3"), { timeout: 20_000 }).toMatch(/^-TRYAGAIN NOQUORUM /);
    await expect.poll(() => later.run("GET", "a"), { timeout: 20_000 }).toMatch(/^-TRYAGAIN NOQUORUM /);
    expect(await later.run("READ.MODE", "STALE")).toBe("OK");
    expect(await later.run("GET", "a")).toBe('"1"');
    const other = await connect(1);
    expect(await other.run("SET", "b", "1")).toBe("OK");
    cluster.links.rejoin(0);
    const reconnected = await connect(0);
    await expect.poll(() => reconnected.run("SET", "c", "1"), { timeout: 20_000 }).toBe("OK");
    expect(await reconnected.run("GET", "b")).toBe('"1"');
  });

  it("work in a Byzantine-tolerant cluster", async () => {
    const { connect } = await start({ replicas: 4, byzantine: 1 });
    const one = await connect(0);
    const two = await connect(3);
    expect(await one.run("SET", "a", "1")).toBe("OK");
    expect(await two.run("INCR", "a")).toBe(":2");
  });

  it("delete an expired key on every replica", async () => {
    const { connect } = await start();
    const one = await connect(0);
    const two = await connect(2);
    expect(await one.run("SET", "a", "1", "PX", "150")).toBe("OK");
    await expect.poll(() => two.run("EXISTS", "a"), { timeout: 10_000 }).toBe(":0");
    expect(await one.run("GET", "a")).toBe("nil");
  });
});
