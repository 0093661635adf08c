// Compares writes on three replicas with encryption at rest and on three replicas without it. The runs of both clusters
// alternate.
import { makeEncryptionKey } from "@quorate/replica";
import { copyBundle } from "../cluster/bundle.ts";
import { type System, warmUp } from "./compare.ts";
import { writeAll } from "./medium-values.ts";
import { fillScattered, writeScattered } from "./scattered.ts";
import { compare, type Run, small, start } from "./versions.ts";

/** The number of keys in the worst case for encryption, in which most writes change another node of the encrypted tree. */
const KEYS = 500_000;

export async function benchEncryption(pairs: number): Promise<object[]> {
  const bundle = await copyBundle();
  const systems: System[] = [];
  const rows: object[] = [];
  const measure = async (load: string, run: Run): Promise<void> => {
    rows.push({ load, ...(await compare(systems, run, "without encryption", pairs)) });
    console.error(rows.at(-1));
  };
  try {
    for (const flags of [["--encryption-command", `echo ${makeEncryptionKey()}`], []]) {
      systems.push(await start(bundle.entry, flags));
      await warmUp(systems.at(-1)!);
    }
    await measure("writes, 1 connection", small("write", 1));
    await measure("writes, 64 connections", small("write", 64));
    for (const system of systems) await fillScattered(system, KEYS);
    await measure("writes to 500,000 keys, 64 connections", (system) => writeScattered(system, KEYS));
    await measure("writes of 100 KiB", writeAll);
    return rows;
  } finally {
    await Promise.all(systems.map(({ members }) => members.close()));
    bundle.remove();
  }
}
