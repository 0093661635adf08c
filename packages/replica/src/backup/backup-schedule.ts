// Makes backups of a running replica at intervals, and deletes old ones.
import { createWriteStream } from "node:fs";
import { mkdir, readdir, rename, rm } from "node:fs/promises";
import { join } from "node:path";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import type { Log, RunningReplica } from "@quorate/server";

export interface BackupScheduleOptions {
  /** Created if it does not exist. */
  readonly directory: string;
  readonly everyHours: number;
  /** Number of backups that stay. */
  readonly keep: number;
}

const HOUR_MS = 3_600_000;
/** How often to look whether a backup is due; also the pause after a failure. */
const CHECK_MS = 60_000;
/** The time in the name is that of the backup, in UTC: `quorate-2026-12-24T01-30-00Z.backup`. */
const NAME = /^quorate-(\d{4}-\d\d-\d\dT\d\d-\d\d-\d\dZ)\.backup$/;

/** Returns a function that ends the schedule. A backup that is being written is then deleted. */
export function scheduleBackups(
  replica: RunningReplica,
  options: BackupScheduleOptions,
  log: Log,
): () => Promise<void> {
  const ending = new AbortController();
  let running: Promise<void> = Promise.resolve();
  let isRunning = false;
  const check = (): void => {
    if (isRunning) return;
    isRunning = true;
    running = backUpIfDue(replica, options, ending.signal, log)
      .catch((error: unknown) => {
        if (!ending.signal.aborted) log.error({ error: String(error) }, "the scheduled backup failed");
      })
      .finally(() => {
        isRunning = false;
      });
  };
  const timer = setInterval(check, CHECK_MS).unref();
  check();
  return async () => {
    clearInterval(timer);
    ending.abort();
    await running;
  };
}

async function backUpIfDue(
  replica: RunningReplica,
  { directory, everyHours, keep }: BackupScheduleOptions,
  signal: AbortSignal,
  log: Log,
): Promise<void> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const newest = (await backupsIn(directory)).at(-1);
  if (newest !== undefined && Date.now() < timeOf(newest) + everyHours * HOUR_MS) return;
  const backup = replica.backup();
  // The replica has no state yet.
  if (backup === undefined) return;
  const time = new Date().toISOString();
  const path = join(directory, `quorate-${time.slice(0, 19).replaceAll(":", "-")}Z.backup`);
  const partial = `${path}.partial`;
  try {
    const file = createWriteStream(partial, { mode: 0o600, flush: true });
    await pipeline(Readable.from(backup.bytes), file, { signal });
    await rename(partial, path);
    log.info({ path, commit: backup.index }, "made a backup");
  } finally {
    backup.close();
    await rm(partial, { force: true });
  }
  const backups = await backupsIn(directory);
  for (const name of backups.slice(0, -keep)) await rm(join(directory, name));
}

/** Oldest first. */
async function backupsIn(directory: string): Promise<readonly string[]> {
  return (await readdir(directory)).filter((name) => NAME.test(name)).sort();
}

function timeOf(name: string): number {
  const [date, time] = NAME.exec(name)![1]!.split("T");
  return Date.parse(`${date}T${time!.replaceAll("-", ":")}`);
}
