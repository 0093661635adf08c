// Plants a lost write: a proxy before the Redis servers acknowledges one RPUSH, and drops it. The soak must then fail.
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { atEnd } from "@quorate/test-kit";
import type { Soak, Workload } from "../soak.ts";
import { REDIS } from "./redis.ts";
import { useKeys } from "./shared-keys.ts";

const DROPPED = 5;

export function canary(soak: Soak): Workload {
  let appends = 0;
  /**
   * Starts a proxy to a Redis port, and returns the proxy's port. The proxy accepts one connection. It loses one `RPUSH` on
   * purpose, by acknowledging the command without passing it on. It does not parse the protocol: it treats each chunk of bytes
   * that it receives as one command, because its client sends one small command at a time.
   */
  async function startProxy(port: number): Promise<number> {
    const proxy = createServer((client) => {
      proxy.close();
      const server = connect(port, "127.0.0.1");
      client.on("error", () => {}).on("close", () => server.destroy());
      server.on("error", () => {}).on("close", () => client.destroy());
      server.pipe(client);
      client.on("data", (chunk) => {
        if (!chunk.includes("RPUSH") || ++appends !== DROPPED) return void server.write(chunk);
        soak.journal.note(`the canary drops ${JSON.stringify(String(chunk))}`);
        client.write(":1\r\n");
      });
    });
    atEnd(() => void proxy.close());
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    return (proxy.address() as AddressInfo).port;
  }
  return useKeys(soak, {
    name: "canary",
    kinds: ["list"],
    open: async (endpoint) => await REDIS.open({ ...endpoint, redisPort: await startProxy(endpoint.redisPort) }),
  });
}
