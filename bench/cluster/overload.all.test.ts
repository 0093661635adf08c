// Clients that send large writes as fast as the sockets take them.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import type { Address } from "@quorate/server";
import { scaled } from "@quorate/test-kit";
import { expect, it } from "vitest";
import { copyBundle } from "./bundle.ts";
import { now, pause } from "./load/clock.ts";
import { startReplicas } from "./members.ts";
import { onLoopback } from "./network.ts";

const CONNECTIONS = 48;
const FLOOD_MS = 15_000;
const VALUE = "v".repeat(32 * 1024);
/**
 * The most memory that a replica may use while clients send large writes as fast as they can. It includes 128 MiB for the cache
 * of keys.
 */
const MEMORY_MIB_MAX = 512 + 128;

/** Sends large writes as fast as possible for a while, then waits for all replies. Returns how often each reply text occurred. */
async function flood({ host, port }: Address, name: string): Promise<ReadonlyMap<string, number>> {
  const replies = new Map<string, number>();
  const socket = connect({ host, port });
  await once(socket, "connect");
  socket.on("error", () => undefined);
  const ended = new Promise((resolve) => socket.once("close", resolve));
  let missing = 0;
  let rest = "";
  socket.setEncoding("latin1").on("data", (text: string) => {
    const lines = (rest + text).split("\r\n");
    rest = lines.pop()!;
    for (const line of lines) replies.set(line, (replies.get(line) ?? 0) + 1);
    missing -= lines.length;
  });
  for (const until = now() + FLOOD_MS; now() < until && !socket.destroyed;) {
    const key = `${name}:${missing % 64}`;
    missing += 1;
    const isTaken = socket.write(`*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${VALUE.length}\r\n${VALUE}\r\n`);
    if (!isTaken) await Promise.race([new Promise((resolve) => socket.once("drain", resolve)), ended]);
  }
  while (missing > 0 && !socket.destroyed) await pause(20);
  if (missing > 0) replies.set("no reply", missing);
  socket.destroy();
  return replies;
}

it.each(scaled({ small: [3], all: [3], long: [3, 5] }))(
  "%i replicas answer every write of a flood, refuse what they cannot take, and bound their memory",
  async (size) => {
    const bundle = await copyBundle();
    const network = await onLoopback(size);
    const replicas = await startReplicas(network, bundle);
    let highest = 0;
    const sampling = setInterval(() => {
      for (const member of network.members.keys()) {
        const status = readFileSync(`/proc/${replicas.pidOf(member)}/status`, "latin1");
        highest = Math.max(highest, Number(/RssAnon:\s+(\d+)/.exec(status)![1]) / 1024);
      }
    }, 100);
    try {
      const clients = Array.from({ length: CONNECTIONS }, (_, nth) =>
        flood(network.members[nth % size]!.redis, `client${nth}`),
      );
      const texts = new Map<string, number>();
      for (const replies of await Promise.all(clients))
        for (const [text, count] of replies) texts.set(text, (texts.get(text) ?? 0) + count);
      expect(texts.get("+OK")).toBeGreaterThan(CONNECTIONS);
      expect([...texts.keys()].filter((text) => text !== "+OK" && !text.startsWith("-TRYAGAIN OVERLOADED "))).toEqual(
        [],
      );
      console.log(`${size} replicas: at most ${Math.round(highest)} MiB each`);
      expect(highest).toBeLessThan(MEMORY_MIB_MAX);
    } finally {
      clearInterval(sampling);
      await replicas.close();
      bundle.remove();
    }
  },
  240_000,
);
