// Measures the archive of commits on three replicas, which all keep one: its CPU time, its size, and the rate of its replay. A
// second cluster without the archive has the same load at the same time, so that other work on the machine slows both alike.
import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { copyBundle } from "../cluster/bundle.ts";
import { medianOf } from "../cluster/median.ts";
import { cpuMicros, type System } from "./compare.ts";
import { type Run, small, start } from "./versions.ts";

/** The duration of a run. It includes several files of the archive. */
const RUN_MS = 20_000;
const REPLICAS = 3;

export async function benchArchive(pairs: number): Promise<object[]> {
  using bundle = await copyBundle();
  const rows: object[] = [];
  for (const connections of [64, 1]) {
    rows.push({ connections, ...(await measureLoad(bundle.entry, small("write", connections, RUN_MS), pairs)) });
    console.error(rows.at(-1));
  }
  return rows;
}

async function measureLoad(entry: string, run: Run, pairs: number): Promise<object> {
  const folder = mkdtempSync(join(tmpdir(), "quorate-archive-"));
  const systems: System[] = [];
  try {
    for (const flags of [["--backup-directory", join(folder, "backups")], []]) systems.push(await start(entry, flags));
    const runs = [];
    for (let count = 0; count <= pairs; count++)
      runs.push(await Promise.all(systems.map((system) => run(system, count))));
    // The first pair warms the processes up.
    const measured = runs.slice(1).map(([own, other]) => ({ own: own!, other: other! }));
    const cost = {
      "CPU µs/write": Math.round(medianOf(measured.map(({ own }) => own.cpu))),
      "without the archive": Math.round(medianOf(measured.map(({ other }) => other.cpu))),
      "ratio of CPU": medianOf(measured.map(({ other, own }) => own.cpu / other.cpu)).toFixed(2),
    };
    const writtenMicros = cpuMicros(systems[0]!.members, REPLICAS);
    await Promise.all(systems.splice(0).map(({ members }) => members.close()));

    const member = join(folder, "backups", readdirSync(join(folder, "backups"))[0]!, "r1");
    const files = readdirSync(member, { recursive: true, encoding: "utf8" }).filter((name) =>
      name.endsWith(".commits"),
    );
    const bytes = files.reduce((sum, name) => sum + statSync(join(member, name)).size, 0);
    const restore = ["restore", member, "--members", "a=127.0.0.1:1", "--dir", join(folder, "restored")];
    const startedAt = performance.now();
    const before = childMicros();
    const output = execFileSync("sh", ["-c", '"$@" 2>&1', "sh", process.execPath, entry, ...restore], {
      encoding: "utf8",
    });
    const seconds = (performance.now() - startedAt) / 1000;
    const micros = childMicros() - before;
    const commands = Number(/with (\d+) commands/.exec(output)![1]);
    const perSecond = medianOf(measured.map(({ own }) => own.perSecond));
    return {
      ...cost,
      "bytes/write": Math.round(bytes / commands),
      "writes/s": Math.round(perSecond),
      "replay: writes/s": Math.round(commands / seconds),
      "replay: CPU µs/write": Math.round(micros / commands),
      "CPU of writing / of replay": (writtenMicros / micros).toFixed(1),
    };
  } finally {
    await Promise.all(systems.map(({ members }) => members.close()));
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Returns the CPU time of the child processes that have ended. Linux counts it in hundredths of a second. */
function childMicros(): number {
  const fields = readFileSync("/proc/self/stat", "utf8").split(") ").at(-1)!.split(" ");
  return 10_000 * (Number(fields[13]) + Number(fields[14]));
}
