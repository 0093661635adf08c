// ioredis and node-redis in proxy.all.test.ts. The arguments are the name of the client, and a URL.
import { setTimeout as pause } from "node:timers/promises";

const [name, url] = process.argv.slice(2);
const redis =
  name === "ioredis"
    ? new (await import("ioredis6")).Redis(url)
    : await (await import("redis")).createClient({ url }).connect();
redis.on("error", (error) => console.log(error.message));
for (;;) {
  console.log(String(await redis.incr(name)));
  await pause(2);
}
