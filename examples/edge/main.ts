// A site and its centre have three replicas each. While the link between them is cut, devices publish readings at the site, and the
// centre changes its settings. Meanwhile each broker and each replica of the site is killed.

import assert from "node:assert/strict";
import { once } from "node:events";
import { join } from "node:path";
import { atEnd, endProcess, freePorts, startProcess, waitUntil } from "@quorate/test-kit";
import { quorateCommand, startProcessCluster } from "@quorate/test-kit/process-cluster";
import { Redis } from "ioredis";
import mqtt from "mqtt";
import { collectWarnings, runExample } from "../shared/processes.ts";
import { sizeArgument } from "../shared/size.ts";
import { Uplink } from "./uplink.ts";

const DEVICES = 100;
/**
 * The number of writes that the example forwards in each direction between its two clusters: sensor readings from the remote site
 * to the centre, and settings from the centre to the site.
 */
const WRITES = sizeArgument("readings", { usual: 50_000, unit: 500, most: 100_000 });
const WAIT_MS = 600_000;

const range = (length: number): number[] => Array.from({ length }, (_, at) => at);
const urlOf = (ports: readonly number[]): string => `redis://${ports.map((port) => `127.0.0.1:${port}`)}`;

function openRedis(port: number): Redis {
  const redis = new Redis({ host: "127.0.0.1", port, maxRetriesPerRequest: null }).on("error", () => {});
  atEnd(() => redis.disconnect());
  return redis;
}

async function startBroker(port: number, redisPort: number) {
  const program = join(import.meta.dirname, "broker.mjs");
  const command = [process.execPath, program, String(port), String(redisPort)];
  const broker = startProcess(command, { stdio: ["ignore", "inherit", "pipe", "ipc"] });
  collectWarnings(broker);
  await once(broker, "message");
  return broker;
}

async function connectDevice(ports: readonly number[]) {
  const servers = ports.map((port) => ({ host: "127.0.0.1", port }));
  const device = await mqtt.connectAsync({ servers, reconnectPeriod: 200 });
  device.on("error", () => {});
  atEnd(() => device.endAsync(true));
  return device;
}

await runExample(async () => {
  const site = await startProcessCluster();
  const centre = await startProcessCluster();
  const atSite = openRedis(site.redisPort(2));
  const atCentre = openRedis(centre.redisPort(0));
  const uplink = new Uplink();
  const siteUrl = urlOf(site.serving.map((index) => site.redisPort(index)));
  const centreUrl = urlOf(await Promise.all(centre.serving.map((index) => uplink.open(centre.redisPort(index)))));
  await atCentre.call("FEED.CREATE", "settings", "PREFIX", "setting:");
  const forward = [...(await quorateCommand()), "forward"];
  startProcess([...forward, `${siteUrl}/stream/readings`, `${centreUrl}/stream/readings`, "--name", "site-1"]);
  startProcess([...forward, `${centreUrl}/feed/settings`, siteUrl]);
  await atCentre.set("setting:0", "old");
  await waitUntil(async () => (await atSite.get("setting:0")) === "old", "the first setting", WAIT_MS);

  const ports = await freePorts(2);
  const brokers = await Promise.all(ports.map((port, at) => startBroker(port, site.redisPort(at))));
  const [first, second] = await Promise.all(ports.map((port) => connectDevice([port])));
  const received = new Promise<Buffer>((resolve) => second!.once("message", (_, payload) => resolve(payload)));
  await second!.subscribeAsync("notice");
  await first!.publishAsync("notice", "hello", { qos: 1, retain: true });
  console.log(`A message to the first broker arrives through the second one: ${await received}`);

  uplink.cut();
  console.log("The site is offline.");
  let acknowledged = 0;
  const devices = await Promise.all(
    range(DEVICES).map((at) => connectDevice(at % 2 === 0 ? ports : ports.toReversed())),
  );
  const publish = (first: number, count: number) =>
    devices.map(async (device, at) => {
      for (const number of range(count)) {
        await device.publishAsync(`readings/${at}`, String(first + number), { qos: 1 });
        acknowledged += 1;
      }
    });
  const faults = [
    ...ports.map((port, at) => async () => {
      await endProcess(brokers[at]!, "SIGKILL");
      await startBroker(port, site.redisPort(at));
      return `broker ${at + 1}`;
    }),
    ...range(site.size).map((index) => async () => {
      await site.kill(index);
      await site.start(index);
      return `replica ${index + 1}`;
    }),
  ];
  // Each fault has its own share of the readings, so the devices cannot finish before the last one.
  const share = WRITES / DEVICES / faults.length;
  for (const [turn, fault] of faults.entries()) {
    const disturb = async (): Promise<void> => {
      await waitUntil(() => acknowledged > (turn + 0.1) * share * DEVICES, "more readings", WAIT_MS);
      const before = acknowledged;
      console.log(`  ${await fault()} was killed after ${before} readings, and runs again`);
    };
    await Promise.all([...publish(turn * share, share), disturb()]);
  }
  for (const batch of range(WRITES / 500))
    await Promise.all(range(500).map((at) => atCentre.set(`setting:${batch * 500 + at}`, `new ${batch * 500 + at}`)));
  assert.deepEqual([await atCentre.xlen("readings"), await atSite.get("setting:0")], [0, "old"]);
  console.log(`The brokers have acknowledged ${acknowledged} readings, and the centre has written ${WRITES} settings.`);

  uplink.heal();
  console.log("The site is online again.");
  const hasAll = async (): Promise<boolean> =>
    (await atCentre.xlen("readings")) >= WRITES && (await atSite.exists(`setting:${WRITES - 1}`)) === 1;
  await waitUntil(hasAll, "both connectors", WAIT_MS);
  const numbers = range(DEVICES).map((): number[] => []);
  for (const [, [, topic, , value]] of await atCentre.xrange("readings", "-", "+"))
    numbers[Number(topic!.split("/")[1])]!.push(Number(value));
  for (const ofDevice of numbers) assert.deepEqual(ofDevice, range(WRITES / DEVICES));
  const settings = await atSite.mget(range(WRITES).map((at) => `setting:${at}`));
  assert.ok(settings.every((value, at) => value === `new ${at}`));
  console.log("The centre has each reading once and in order. The site has all settings.");
});
