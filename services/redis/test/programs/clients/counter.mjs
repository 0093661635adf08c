// ioredis and node-redis in proxy.all.test.ts. The arguments are the name of the client, and a URL.
import { setTimeout as pause } from "node:timers/promises";

const [name, url] = process.argv.slice(2);
async function connect() {
  const client =
    name === "ioredis"
      ? new (await import("ioredis")).Redis(url)
      : await (await import("redis")).createClient({ url }).connect();
  return client.on("error", (error) => console.log(error.message));
}
const redis = await connect();
const subscriber = await connect();
const receive = (message) => console.log(`message ${message}`);
if (name === "ioredis") await subscriber.on("message", (_, message) => receive(message)).subscribe(name);
else await subscriber.subscribe(name, receive);
for (;;) {
  const count = String(await redis.incr(name));
  console.log((await redis.publish(name, count)) > 0 ? count : "no subscriber");
  await pause(2);
}
