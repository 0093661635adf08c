// ioredis in failover.ts. The first argument selects the version.
import { createInterface } from "node:readline";

const [version, mode, ...ports] = process.argv.slice(2);
const { Redis } = await (version === "6" ? import("ioredis") : import("ioredis5"));
const addresses = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const redis = new Redis(mode === "sentinel" ? { sentinels: addresses, name: "quorate" } : addresses[0]);
redis.on("error", console.error);

for await (const word of createInterface(process.stdin)) {
  await redis.multi().del("list").set("word", word).exec();
  await redis.eval("return redis.call('RPUSH', KEYS[2], redis.call('GET', KEYS[1]))", 2, "word", "list");
  console.log((await redis.blpop("list", 1))[1]);
}
