// JuiceFS on a cluster behind HAProxy. pjdfstest runs as root, if PJDFSTEST names a checkout in which it was built.
import { readFileSync, writeFileSync } from "node:fs";
import { mkdir, readdir, readFile, rename } from "node:fs/promises";
import { join, resolve } from "node:path";
import { scaled, temporaryDirectory, WITH_LARGE_PROGRAMS } from "@quorate/test-kit";
import { hasHaproxy, startHaproxy } from "@quorate/test-kit/haproxy";
import { startProcessCluster } from "@quorate/test-kit/process-cluster";
import { RollingKills } from "@quorate/test-kit/rolling-kills";
import { describe, expect, it } from "vitest";
import {
  formatArguments,
  juicefs,
  metadataUrl,
  mount,
  mountArguments,
  prepareJuicefs,
  writeSynced,
} from "./juicefs.ts";
import { begin } from "./tools.ts";

const PJDFSTEST = process.env["PJDFSTEST"];
const FILES = scaled({ small: 1000, all: 1000, long: 100_000 });
const KILLS = scaled({ small: 2, all: 2, long: 10 });
const WRITERS = 4;

const obstacle = !WITH_LARGE_PROGRAMS
  ? "large programs are off"
  : hasHaproxy
    ? prepareJuicefs()
    : "HAProxy is not installed";
if (obstacle !== undefined) console.warn(`${obstacle}: the tests of JuiceFS are skipped`);

async function startVolume(folder?: string) {
  const cluster = await startProcessCluster();
  const port = await startHaproxy(cluster);
  await juicefs(...formatArguments(port, folder));
  return { cluster, url: metadataUrl(port) };
}

const contentOf = (name: string): Buffer => Buffer.alloc(4096, `${name}\n`);

interface Entry {
  readonly attr: { readonly inode: number };
  entries?: Record<string, Entry>;
}

it("docs/files.md has the commands of these tests", () => {
  const page = readFileSync(new URL("../../../../docs/files.md", import.meta.url), "utf8").replaceAll("'", "");
  const mounting = mountArguments(metadataUrl(6379), "/mnt/shared");
  for (const args of [formatArguments(6379), formatArguments(6379, "/srv/contents"), mounting])
    expect(page).toContain(`juicefs ${args.join(" ")}\n`);
});

describe.runIf(obstacle === undefined)("JuiceFS", { timeout: 3_600_000 }, () => {
  it.runIf(PJDFSTEST !== undefined)("passes pjdfstest", async () => {
    const { url } = await startVolume(temporaryDirectory("contents"));
    // A removed hard link still counts while it is in the trash.
    await juicefs("config", url, "--trash-days", "0", "--yes");
    const { path } = await mount(url);
    const { stdout } = await begin("prove", ["-r", resolve(PJDFSTEST!, "tests")], "", { cwd: path }).ended;
    expect(stdout).toContain("Result: PASS");
    console.log(/^Files=\d+, Tests=\d+/m.exec(stdout)![0]);
  });

  it(`loads a dump with ${FILES} files in one directory`, async () => {
    const { cluster, url } = await startVolume(temporaryDirectory("contents"));
    const original = await mount(url);
    await writeSynced(join(original.path, "first"), contentOf("first"));
    await original.unmount();
    const path = join(temporaryDirectory("dump"), "dump.json");
    await juicefs("dump", url, path);
    // Copies that share their contents, as `juicefs clone` makes them.
    const dump = JSON.parse(readFileSync(path, "utf8")) as { readonly FSTree: Entry };
    const first = dump.FSTree.entries!["first"]!;
    const names = Array.from({ length: FILES }, (_, at) => `file-${at}`);
    const copies = names.map((name, at) => [name, { ...first, attr: { ...first.attr, inode: first.attr.inode + at } }]);
    dump.FSTree.entries = Object.fromEntries(copies);
    writeFileSync(path, JSON.stringify(dump));

    // The load cannot continue after HAProxy has ended its connection.
    const restored = metadataUrl(cluster.redisPort(0), 3);
    await juicefs("load", restored, path);
    await juicefs("fsck", restored);
    await juicefs("dump", restored, path);
    const { entries } = (JSON.parse(readFileSync(path, "utf8")) as typeof dump).FSTree;
    expect(entries).toEqual(dump.FSTree.entries);
    const copy = await mount(restored);
    expect((await readdir(copy.path)).filter((name) => !name.startsWith(".")).sort()).toEqual(names.toSorted());
    expect(await readFile(join(copy.path, names.at(-1)!))).toEqual(contentOf("first"));
  });

  it(`loses no acknowledged file in ${KILLS} kills, with the contents in the cluster`, async () => {
    const { cluster, url } = await startVolume();
    const { path, unmount } = await mount(url);
    const kills = new RollingKills(cluster, [0, 1, 2]);
    const acknowledged: string[] = [];
    const failures: string[] = [];
    let longestMs = 0;
    const write = async (folder: string): Promise<void> => {
      for (let number = 0; kills.count < KILLS; number++) {
        const name = `${folder}/${number}`;
        const start = performance.now();
        try {
          await writeSynced(join(path, `${name}.new`), contentOf(name));
          await rename(join(path, `${name}.new`), join(path, name));
          acknowledged.push(name);
        } catch (error) {
          failures.push(`${(error as NodeJS.ErrnoException).syscall} ${(error as NodeJS.ErrnoException).code}`);
        }
        longestMs = Math.max(longestMs, performance.now() - start);
      }
    };
    const folders = Array.from({ length: WRITERS }, (_, at) => `writer-${at}`);
    for (const folder of folders) await mkdir(join(path, folder));
    kills.start();
    await Promise.all(folders.map(write));
    await kills.stop();
    await unmount();

    const fresh = await mount(url);
    for (const name of acknowledged)
      expect((await readFile(join(fresh.path, name))).equals(contentOf(name)), name).toBe(true);
    await juicefs("fsck", url);
    await juicefs("fsck", url, "--path", "/", "--recursive");
    expect(acknowledged.length).toBeGreaterThan(10 * (failures.length + KILLS));
    console.log(
      `${acknowledged.length} files, ${kills.count} kills, longest write ${Math.round(longestMs)} ms, errors: [${failures}]`,
    );
  });
});
