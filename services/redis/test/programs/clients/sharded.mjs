// ioredis and node-redis in cluster mode, in proxy.all.test.ts. The arguments are the name of the client, and a URL.
import { setTimeout as pause } from "node:timers/promises";

const SCRIPT = "return redis.call('INCR', KEYS[1])";
const TIMEOUT_MS = 60_000;
const [name, url] = process.argv.slice(2);
const { hostname: host, password, port, username } = new URL(url);
const report = (error) => console.log(error.message);
const receive = (message) => console.log(`message ${message}`);
const keys = [`${name}:a`, `${name}:b`];
let count;
let publish;
if (name === "ioredis") {
  const { Cluster } = await import("ioredis");
  const options = {
    shardedSubscribers: true,
    shardedSubscriberHealthCheckInterval: TIMEOUT_MS,
    slotsRefreshTimeout: TIMEOUT_MS,
    redisOptions: { username, password, tls: {}, connectTimeout: TIMEOUT_MS },
  };
  const redis = new Cluster([{ host, port: Number(port) }], options).on("error", report).on("node error", report);
  await redis.ping();
  await redis.on("smessage", (_, message) => receive(message)).ssubscribe(name);
  count = async () => [
    ...(await redis.pipeline(keys.map((key) => ["incr", key])).exec()).map(([error, reply]) => error ?? reply),
    await redis.eval(SCRIPT, 1, `${name}:c`),
  ];
  publish = (message) => redis.spublish(name, message);
} else {
  const { createCluster } = await import("redis");
  const redis = createCluster({
    rootNodes: [{ url }],
    commandOptions: { timeout: TIMEOUT_MS },
    defaults: { username, password, socket: { tls: true, connectTimeout: TIMEOUT_MS } },
  });
  await redis.on("error", report).on("node-error", report).connect();
  await redis.sSubscribe(name, receive);
  // This client pipelines the commands of one tick.
  count = () => Promise.all([...keys.map((key) => redis.incr(key)), redis.eval(SCRIPT, { keys: [`${name}:c`] })]);
  publish = (message) => redis.sPublish(name, message);
}
for (;;) {
  const counts = [...new Set(await count())].join();
  console.log((await publish(counts)) > 0 ? counts : "no subscriber");
  await pause(2);
}
