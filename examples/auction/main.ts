// Runs the auction: three bidders use different servers, and one replica fails.
import assert from "node:assert/strict";
import type { AddressInfo } from "node:net";
import { setTimeout as pause } from "node:timers/promises";
import { importCounted } from "@quorate/instrument";
import { call, createLocalCluster } from "quorate";
import type { Lot } from "./auction.ts";
import { serve } from "./server.ts";

// A module that is loaded in this way cannot stall a replica, fill its heap, or keep state in memory.
const { auction } = await importCounted<typeof import("./auction.ts")>(new URL("auction.ts", import.meta.url));
const cluster = await createLocalCluster({ replicas: 3, modules: [auction] });
const servers = await Promise.all(cluster.replicas.map((replica) => serve(replica!)));
const urls = servers.map((server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}/lamp`);

await call(cluster.replica(0), "auction.open", "lamp");

/** Fetches the state of the auctioned item from a server. Returns undefined if the server answers with an error. */
async function readLot(url: string): Promise<Lot | undefined> {
  const response = await fetch(url);
  return response.ok ? ((await response.json()) as Lot) : undefined;
}

async function bid(bidder: string, limit: number, servers: readonly string[]): Promise<void> {
  for (let at = 0; ; await pause(20 + Math.random() * 80)) {
    const url = servers[at % servers.length]!;
    const lot = await readLot(url);
    if (lot === undefined) {
      // All servers have the same state.
      console.log(`${bidder} goes to another server`);
      at++;
    } else if (!lot.open || lot.best + 5 > limit) {
      return;
    } else if (lot.bidder !== bidder) {
      const response = await fetch(`${url}?bidder=${bidder}&amount=${lot.best + 5}`, { method: "POST" });
      // Another bid was faster, or the outcome is unknown. In both cases, read the lot again.
      if (response.ok) console.log(`${bidder} bids ${lot.best + 5}`);
    }
  }
}

async function waitForLot(isReached: (lot: Lot) => boolean): Promise<Lot> {
  for (; ; await pause(50)) {
    const lot = await readLot(urls[0]!);
    if (lot !== undefined && isReached(lot)) return lot;
  }
}

async function runAuctioneer(): Promise<Lot> {
  await waitForLot(({ best }) => best >= 15);
  // Simulates a crash. Bids that this replica accepted are not lost.
  await cluster.kill(2);
  await waitForLot(({ best, bidder }) => best >= 75 && bidder === "eve");
  await call(cluster.replica(0), "auction.end", "lamp", 500);
  // The timer of the cluster closes the auction.
  return await waitForLot(({ open }) => !open);
}

const [lot] = await Promise.all([
  runAuctioneer(),
  bid("ada", 60, urls),
  bid("bob", 75, urls.slice(1)),
  bid("eve", 90, urls.slice(2).concat(urls)),
]);
console.log(`the lamp goes to ${lot.bidder} for ${lot.best}`);
assert.ok(lot.bidder === "eve" && lot.best >= 75);

const late = await fetch(`${urls[1]!}?bidder=bob&amount=1000`, { method: "POST" });
console.log(`a late bid: ${late.status} ${((await late.json()) as { message: string }).message}`);

for (const server of servers) server.close();
await cluster.close();
