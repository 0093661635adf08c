// Small synced files in JuiceFS, with the metadata in three replicas or in one redis-server that syncs each write. The runs alternate.
import { mkdtemp } from "node:fs/promises";
import { join } from "node:path";
import { endScope, temporaryDirectory } from "@quorate/test-kit";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import {
  formatArguments,
  juicefs,
  metadataUrl,
  mount,
  prepareJuicefs,
  writeSynced,
} from "../../services/redis/test/programs/juicefs.ts";
import { medianOf } from "../cluster/median.ts";
import { startOneRedis } from "./systems.ts";

const RUN_MS = 4_000;
/** The numbers of concurrent writers to measure. The largest is four, because Node.js has four threads for file operations. */
const WRITERS = [1, 4];
const CONTENT = Buffer.alloc(4096, "x");

export async function benchFiles(runs: number): Promise<object[]> {
  const obstacle = prepareJuicefs();
  if (obstacle !== undefined) throw new Error(`cannot mount JuiceFS: ${obstacle}`);
  try {
    const redis = await startOneRedis();
    const cluster = await startProcessCluster();
    const paths: string[] = [];
    for (const port of [cluster.redisPort(0), redis.network.members[0]!.redis.port]) {
      await juicefs(...formatArguments(port, temporaryDirectory("contents")));
      paths.push((await mount(metadataUrl(port))).path);
    }
    for (const path of paths) await filesPerSecond(path, 4);
    const rows: object[] = [];
    for (const writers of WRITERS) {
      const own: number[] = [];
      const peer: number[] = [];
      for (let run = 0; run < runs; run++) {
        own.push(await filesPerSecond(paths[0]!, writers));
        peer.push(await filesPerSecond(paths[1]!, writers));
      }
      const ratio = medianOf(own.map((rate, run) => rate / peer[run]!)).toFixed(3);
      rows.push({ writers, "files/s": medianOf(own), Redis: medianOf(peer), ratio });
    }
    return rows;
  } finally {
    await endScope();
  }
}

/**
 * Measures the number of small synced files that `writers` concurrent writers create per second. Each writer has its own folder.
 */
async function filesPerSecond(path: string, writers: number): Promise<number> {
  const start = performance.now();
  let files = 0;
  const write = async (): Promise<void> => {
    const folder = await mkdtemp(join(path, "writer-"));
    while (performance.now() - start < RUN_MS) await writeSynced(join(folder, String(files++)), CONTENT);
  };
  await Promise.all(Array.from({ length: writers }, write));
  return (1000 * files) / (performance.now() - start);
}
