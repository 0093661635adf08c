// ioredis and node-redis in defaults.all.test.ts. The arguments are the name of the client, and a URL.
import { setTimeout as pause } from "node:timers/promises";

const SCRIPT = "return {redis.call('INCR', KEYS[1]), ARGV[1]}";
const print = (reply) => console.log(JSON.stringify(reply));
const [name, url] = process.argv.slice(2);

if (name === "ioredis") {
  const { Redis } = await import("ioredis");
  const redis = new Redis(url);
  const subscriber = new Redis(url);
  print(await redis.set("word", "old"));
  print(await redis.multi().hset("hash", "field", "1").hgetall("hash").zadd("scores", 1.5, "a").exec());
  print(await redis.eval(SCRIPT, 1, "count", "argument"));
  print(await redis.call("SET", "word", "new", "IFEQ", "old"));
  await subscriber.subscribe("news");
  const message = new Promise((resolve) => subscriber.once("message", (...fields) => resolve(fields)));
  await redis.publish("news", "hello");
  print(await message);
} else {
  const { createClient } = await import("redis");
  const redis = await createClient({ url }).connect();
  const cache = await createClient({ url, RESP: 3, clientSideCache: {} }).connect();
  print(await redis.set("word", "old"));
  print(
    await redis.multi().hSet("hash", "field", "1").hGetAll("hash").zAdd("scores", { score: 1.5, value: "a" }).exec(),
  );
  print(await redis.eval(SCRIPT, { keys: ["count"], arguments: ["argument"] }));
  print(await cache.get("word"));
  print(await redis.sendCommand(["SET", "word", "new", "IFEQ", "old"]));
  while ((await cache.get("word")) !== "new") await pause(10);
  const message = new Promise((resolve) => {
    void cache.subscribe("news", (...fields) => resolve(fields)).then(() => redis.publish("news", "hello"));
  });
  print(await message);
}
process.exit();
