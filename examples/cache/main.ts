// Web servers share a cache of prices in front of a slow database. A lock lets only one of them fill a missing entry.
import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { type Client, connect } from "@quorate/client";
import { createLocalCluster, openServers } from "quorate";

const TTL_MS = 600_000;
const REQUESTS_PER_SERVER = 10;

const listen = { host: "127.0.0.1", port: 0 };
const cluster = await createLocalCluster({ openServers: (replica) => openServers(replica, { http: { listen } }) });
const urls = cluster.replicas.map((replica) => `http://${replica!.status().servers[0]!.address}`);
const servers = urls.map((_, at) => connect([...urls.slice(at), ...urls.slice(0, at)]));

const database = { prices: new Map([["tea", "4"]]), queries: 0 };

async function queryDatabase(item: string): Promise<string> {
  database.queries += 1;
  const price = database.prices.get(item)!;
  await pause(100);
  return price;
}

async function getPrice(server: Client, item: string): Promise<string> {
  const cached = await server.get(`price:${item}`);
  if (cached !== null) return cached;
  return await server.withLock(`fill:${item}`, async (lock) => {
    // An earlier holder of the lock may have filled the entry.
    const filled = await server.get(`price:${item}`);
    if (filled !== null) return filled;
    const price = await queryDatabase(item);
    await lock.fenced.set(`price:${item}`, price, { ttlMs: TTL_MS });
    return price;
  });
}

async function setPrice(server: Client, item: string, price: string): Promise<void> {
  database.prices.set(item, price);
  // Without the lock, a server that has read the old price could store it after this deletion.
  await server.withLock(`fill:${item}`, () => server.del(`price:${item}`));
}

async function expectPrice(price: string, queries: number): Promise<void> {
  const requests = servers.flatMap((server) =>
    Array.from({ length: REQUESTS_PER_SERVER }, () => getPrice(server, "tea")),
  );
  assert.deepEqual(new Set(await Promise.all(requests)), new Set([price]));
  assert.equal(database.queries, queries);
  console.log(`  ${requests.length} requests at once get the price ${price}; queries of the database: ${queries}`);
}

console.log("The cache is empty.");
await expectPrice("4", 1);

await cluster.kill(0);
console.log("A replica is killed. The cache stays warm.");
await expectPrice("4", 1);

await setPrice(servers[1]!, "tea", "5");
console.log("The price changes. No server returns the old one.");
await expectPrice("5", 2);

await Promise.all(servers.map((server) => server.close()));
await cluster.close();
