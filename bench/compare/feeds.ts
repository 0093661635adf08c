// Compares writes with a feed and writes without one, and measures the rate at which a connector copies them to a second cluster.
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { printAddress } from "@quorate/server";
import { RespClient } from "@quorate/test-kit";
import { copyBundle } from "../cluster/bundle.ts";
import { type System, warmUp } from "./compare.ts";
import { compare, small, start } from "./versions.ts";

const PAIRS = 3;
const CONNECTIONS = 16;

const urlOf = ({ network }: System): string => `redis://${network.members.map(({ redis }) => printAddress(redis))}`;

export async function benchFeeds(): Promise<object[]> {
  const bundle = await copyBundle();
  process.once("exit", bundle.remove);
  const systems: System[] = [];
  try {
    while (systems.length < 2) systems.push(await start(bundle.entry));
    const [source, target] = systems as [System, System];
    const client = await RespClient.connect(source.network.members[0]!.redis.port);
    const created = await client.run("FEED.CREATE", "all", "PREFIX", "");
    client.close();
    if (created !== "OK") throw new Error(`FEED.CREATE: ${created}`);
    for (const system of systems) await warmUp(system);
    const load = small("write", CONNECTIONS);
    const cost = await compare(systems, load, "without a feed", PAIRS);
    const { perSecond } = await load(source, 0);
    // The time includes the start of the process, the removal of the target's keys, and the last second of waiting.
    const began = performance.now();
    const words = ["forward", `${urlOf(source)}/feed/all`, urlOf(target), "--replace", "--catch-up"];
    const { stdout } = await promisify(execFile)(process.execPath, [bundle.entry, ...words], { timeout: 600_000 });
    const copied = (1000 * Number(/\d+/.exec(stdout)![0])) / (performance.now() - began);
    return [
      { ...cost, [`writes/s of ${CONNECTIONS} connections`]: Math.round(perSecond), "forwarded/s": Math.round(copied) },
    ];
  } finally {
    await Promise.all(systems.map(({ members }) => members.close()));
  }
}
