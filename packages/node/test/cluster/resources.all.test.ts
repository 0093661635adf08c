import { existsSync, readdirSync, readFileSync, readlinkSync, rmSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { nodeFiles } from "@quorate/replica";
import { pause } from "@quorate/test-kit";
import { expect, it, onTestFinished } from "vitest";
import { volatileFiles } from "../../../replica/test/disk/log/volatile-files.ts";
import { createLocalCluster } from "../../src/run/local-cluster.ts";
import { replyValue, within, write } from "../power/requests.ts";

/**
 * Returns the resources that this process holds: its open files and memory mappings in a folder, and the number of its active
 * timers and handles.
 */
function held(directory: string): { readonly files: string[]; readonly maps: string[]; readonly awake: number } {
  const files: string[] = [];
  for (const handle of readdirSync("/proc/self/fd")) {
    try {
      const path = readlinkSync(`/proc/self/fd/${handle}`);
      if (path.startsWith(directory)) files.push(path);
    } catch {
      // The handle that read the folder is closed already.
    }
  }
  const maps = readFileSync("/proc/self/maps", "utf8")
    .split("\n")
    .filter((line) => line.includes(directory));
  return { files, maps, awake: process.getActiveResourcesInfo().filter((name) => name !== "FSReqCallback").length };
}

it.skipIf(!existsSync("/proc/self/maps"))(
  "closed, killed and recovered replicas release all timers, files and mappings",
  async () => {
    const directory = await mkdtemp(join(tmpdir(), "quorate-resources-"));
    onTestFinished(() => rm(directory, { recursive: true, force: true }));
    const { awake } = held(directory);
    const disk = volatileFiles(nodeFiles);
    const cluster = await createLocalCluster({ directory, files: disk });
    const work = async (): Promise<void> => {
      const running = cluster.replicas.filter((replica) => replica !== undefined);
      const writes = Array.from({ length: 30 }, (_, nth) =>
        write(running[nth % running.length]!, `SET k${nth} ${nth}`),
      );
      for (const outcome of await Promise.all(writes)) expect(replyValue(outcome)).toBe("OK");
    };
    await work();
    expect(held(directory).files.length).toBeGreaterThan(10);
    expect(held(directory).maps.length).toBeGreaterThan(2);

    await cluster.stop(1);
    await cluster.kill(2);
    const those = [cluster.directoryOf(1), cluster.directoryOf(2)];
    // Handles are released shortly after they are closed.
    const isFree = (): boolean => those.every((each) => held(each).files.length + held(each).maps.length === 0);
    expect(await within(5_000, isFree)).toBe(true);
    rmSync(cluster.directoryOf(2), { recursive: true });
    await Promise.all([cluster.start(1), cluster.start(2)]);
    await cluster.ready();
    await work();

    // All at once, during syncs and flushes.
    void work().catch(() => undefined);
    await pause(3);
    disk.losePower(() => 0);
    await Promise.all(cluster.replicas.map((_, index) => cluster.kill(index)));
    expect(await within(5_000, () => held(directory).files.length === 0)).toBe(true);
    expect(held(directory).maps).toEqual([]);
    await Promise.all(cluster.replicas.map((_, index) => cluster.start(index)));
    await cluster.ready();
    await work();

    await cluster.close();
    expect(await within(5_000, () => held(directory).files.length === 0)).toBe(true);
    expect(held(directory).maps).toEqual([]);
    expect(await within(5_000, () => held(directory).awake <= awake)).toBe(true);
  },
);
