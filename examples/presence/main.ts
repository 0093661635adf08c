// Runs the service on three replicas, kills the one that a device uses, and then runs the module in the simulator.
import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { machineWorkload, randomScenario, runScenario } from "@quorate/sim";
import { call, createLocalCluster } from "quorate";
import { openServers } from "quorate/service";
import { heartbeats } from "./exercise.ts";
import { presence, presenceModule } from "./presence.ts";

const SEEDS = [1, 2, 3];

const listen = { host: "127.0.0.1", port: 0 };
const cluster = await createLocalCluster({
  modules: [presenceModule],
  openServers: (replica) => openServers(replica, { services: [presence], presence: { listen }, http: { listen } }),
});

async function ask(index: number, service: string, path: string, method = "GET"): Promise<string> {
  const { servers } = cluster.replica(index).status();
  const response = await fetch(`http://${servers.find(({ name }) => name === service)!.address}${path}`, { method });
  return await response.text();
}

try {
  assert.equal(await ask(2, "presence", "/pump/60000", "PUT"), "1");
  assert.equal(await ask(2, "presence", "/valve/500", "PUT"), "1");
  console.log("the pump and the valve send a heartbeat to r3");
  await cluster.kill(2);
  console.log("r3 is killed");
  while ((await ask(0, "presence", "/valve")) === "1") await pause(50);
  assert.equal(await ask(1, "presence", "/pump"), "1");
  assert.equal(await call(cluster.replica(1), "HGET", "presence:losses", "valve"), "1");
  console.log("the valve is lost once, and the pump is present");
  const [metric] = /^quorate_presence_requests_total.*$/m.exec(await ask(1, "http", "/metrics")) ?? [];
  assert.ok(metric);
  console.log(metric);
} finally {
  await cluster.close();
}

const uses = machineWorkload({ modules: [presenceModule], exercises: [{ of: heartbeats, weight: 1 }] });
for (const seed of SEEDS) {
  const { reasons, stats, verdict } = runScenario({ ...randomScenario(seed), uses }, { seed });
  console.log(`simulator, seed ${seed}: ${verdict}, with ${stats.members} members and ${stats.crashes} crashes`);
  assert.equal(verdict, "held", reasons.join("\n"));
}
