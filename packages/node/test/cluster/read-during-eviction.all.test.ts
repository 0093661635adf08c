// A cache with `maxmemory`, keys that expire together, and stale reads of a large value. Such reads run in the middle of commits.
import { atEnd, RespClient, waitUntil } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { expect, it } from "vitest";

const SESSIONS = 6000;

it("replicas that serve stale reads while they make room evict nothing, and keep equal states", async () => {
  const cluster = await startProcessCluster();
  async function connect(replica: number): Promise<RespClient> {
    const client = await RespClient.connect(cluster.redisPort(replica));
    atEnd(() => client.close());
    return client;
  }
  const clients = await Promise.all([0, 1, 2].map(connect));
  const writer = clients[0]!;
  await writer.run("SETBIT", "bitmap", String(8 * 2 ** 20 - 1), "1");
  const fill = "for i = 1, ARGV[2] do redis.call('SET', ARGV[1] .. i, ('v'):rep(100), 'PX', ARGV[3]) end";
  await writer.run("EVAL", fill, "0", "live:", "1000", "3600000");

  let isReading = true;
  async function read(replica: number): Promise<void> {
    const reader = await connect(replica);
    await reader.run("READ.MODE", "STALE");
    while (isReading) {
      for (let count = 0; count < 20; count++) reader.send(["GETBIT", "bitmap", "7"]);
      await reader.replies(20);
    }
  }
  const readers = [read(1), read(2)];
  // The limit has room for the sessions or for the pages, but not for both.
  await writer.run("SETTING.SET", "memory-limit", "2400000", "volatile-lru");
  for (let round = 0; round < 3; round++) {
    await writer.run("EVAL", fill, "0", "session:", String(SESSIONS), "200");
    await waitUntil(async () => (await writer.run("EXISTS", `session:${SESSIONS}`)) === ":0");
    expect(await writer.run("SET", "page", "p".repeat(900_000))).toBe("OK");
    await writer.run("DEL", "page");
  }
  isReading = false;
  await Promise.all(readers);

  for (const client of clients) {
    expect(await client.run("EVAL", "return #redis.call('KEYS', 'live:*')", "0")).toBe(":1000");
    expect(await client.run("INFO", "stats")).toMatch(/evicted_keys:0\b/);
  }
  expect(cluster.serving.map((replica) => cluster.process(replica).exitCode)).toEqual([null, null, null]);
});
