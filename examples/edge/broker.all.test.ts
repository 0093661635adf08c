import { once } from "node:events";
import { type AddressInfo, createConnection, createServer } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { atEnd, freePorts, startProcess, waitUntil } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { Redis } from "ioredis";
import mqtt, { type IClientOptions } from "mqtt";
import { expect, it } from "vitest";

const WAIT_MS = 40_000;

/** Starts a cluster with this number of replicas, and an MQTT broker of the example for each of the first two replicas. */
async function startSite(replicas: number, via = async (port: number) => port) {
  const cluster = await startProcessCluster({ replicas });
  const ports = await freePorts(Math.min(2, replicas));
  const program = join(import.meta.dirname, "broker.mjs");
  const site = { cluster, log: "", connect, readings };
  for (const [at, port] of ports.entries()) {
    const command = [process.execPath, program, `${port}`, `${await via(cluster.redisPort(at))}`];
    const broker = startProcess(command, { stdio: ["ignore", "ignore", "pipe", "ipc"] });
    broker.stderr!.on("data", (chunk) => (site.log += chunk));
    await once(broker, "message");
  }
  async function connect(options: IClientOptions = {}) {
    const servers = ports.map((port) => ({ host: "127.0.0.1", port }));
    const device = mqtt.connect({ servers, reconnectPeriod: 100, ...options }).on("error", () => {});
    atEnd(() => device.endAsync(true));
    await waitUntil(() => device.connected, "a broker", WAIT_MS);
    return device;
  }
  async function readings(): Promise<string[]> {
    const redis = new Redis({ host: "127.0.0.1", port: cluster.redisPort(replicas - 1) });
    const entries = await redis.xrange("readings", "-", "+").finally(() => redis.disconnect());
    return entries.map(([, [, , , value]]) => value!);
  }
  return site;
}

it("a broker stores equal readings of two devices, and a repeated reading once", async () => {
  const site = await startSite(1);
  const first = await site.connect();
  const second = await site.connect();
  for (const device of [first, second, first]) await device.publishAsync("readings/door", "1", { qos: 1 });
  expect(await site.readings()).toEqual(["1", "1"]);
});

it("a broker refuses and logs a message that is too large or has a reserved topic", async () => {
  const site = await startSite(1);
  (await site.connect({ clientId: "a" })).publish("$SYS/other/new/clients", "victim");
  (await site.connect({ clientId: "b" })).publish("notice", Buffer.alloc(2 ** 20 + 1));
  await waitUntil(() => /a: .*reserved/.test(site.log) && /b: .*exceeds/.test(site.log));
});

/**
 * Starts a proxy to a Redis port that changes the name of the first `ONCE` command to an unknown one, so that the replica refuses
 * this one write of the broker. Returns the port of the proxy.
 */
async function refuseOne(port: number): Promise<number> {
  let hasRefused = false;
  async function* misspell(chunks: AsyncIterable<Buffer>) {
    for await (const chunk of chunks) {
      const at = hasRefused ? -1 : chunk.indexOf("ONCE");
      if (at >= 0) hasRefused = chunk.write("NONE", at) > 0;
      yield chunk;
    }
  }
  const server = createServer((socket) =>
    pipeline(socket, misspell, createConnection(port, "127.0.0.1"), socket, () => {}),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  atEnd(() => void server.close());
  return (server.address() as AddressInfo).port;
}

it.each([
  { name: "3.1.1", protocolVersion: 4 },
  { name: "5", protocolVersion: 5 },
] as const)(
  "a reading does not overtake an earlier one that the cluster has refused, with MQTT $name",
  async ({ protocolVersion }) => {
    const site = await startSite(1, refuseOne);
    const device = await site.connect({ protocolVersion });
    await Promise.all(["1", "2"].map((value) => device.publishAsync("readings/a", value, { qos: 1 })));
    expect(await site.readings()).toEqual(["1", "2"]);
    expect(site.log).toContain("NONE");
  },
  30_000,
);

it("devices leave a broker whose replica stays dead, and the other broker outlives a lost quorum", async () => {
  const site = await startSite(3);
  const device = await site.connect({ clean: false, clientId: "a" });
  await site.cluster.kill(0);
  await device.publishAsync("readings/a", "1", { qos: 1 });
  await site.cluster.kill(2);
  const publishing = ["2", "3", "4"].map((value) => device.publishAsync("readings/a", value, { qos: 1 }));
  await waitUntil(() => site.log.split("NOQUORUM").length > 3, "refusals", WAIT_MS);
  await site.cluster.start(2);
  await Promise.all(publishing);
  expect(await site.readings()).toEqual(["1", "2", "3", "4"]);
}, 60_000);
