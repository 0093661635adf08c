// node-redis in failover.ts.
import { createInterface } from "node:readline";
import { createClient, createSentinel, SocketClosedUnexpectedlyError } from "redis";

const [mode, ...ports] = process.argv.slice(2);
const addresses = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const client =
  mode === "sentinel"
    ? createSentinel({ sentinelRootNodes: addresses, name: "quorate" })
    : createClient({ socket: addresses[0] });
await client.on("error", console.error).connect();

async function echo(word) {
  try {
    await client.multi().del("list").set("word", word).exec();
    await client.eval("return redis.call('RPUSH', KEYS[2], redis.call('GET', KEYS[1]))", { keys: ["word", "list"] });
    return (await client.blPop("list", 1)).element;
  } catch (error) {
    if (error instanceof SocketClosedUnexpectedlyError || ["ECONNRESET", "EPIPE"].includes(error.code))
      return echo(word);
    throw error;
  }
}

for await (const word of createInterface(process.stdin)) console.log(await echo(word));
