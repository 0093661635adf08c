// Three uses of votes on measurements, in one cluster. One replica is killed during the first use, and stays down.
import { connect } from "@quorate/client";
import { createLocalCluster, openServers } from "quorate";
import { watchBoiler } from "./boiler.ts";
import { detectFires } from "./fusion.ts";
import { monitorMarket } from "./market.ts";

const listen = { host: "127.0.0.1", port: 0 };
const cluster = await createLocalCluster({ openServers: (replica) => openServers(replica, { http: { listen } }) });
const client = connect(cluster.replicas.map((replica) => `http://${replica!.status().servers[0]!.address}`));

await watchBoiler(client, async () => {
  await cluster.kill(0);
  console.log("A replica is killed.");
});

console.log("\nSensors of three kinds detect fires, while all sensors of one kind fail.");
await detectFires(client);

console.log("\nThe median of five exchanges is the reference price.");
await monitorMarket(client);

await client.close();
await cluster.close();
