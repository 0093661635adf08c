// Makes backups of a running replica at intervals, and deletes old ones.
import { posix } from "node:path";
import type { Log, RunningReplica } from "@quorate/server";
import { type BackupPlace, folderPlace, s3Place } from "./backup-places.ts";
import type { S3Location, S3Options } from "./s3/location.ts";

export interface BackupScheduleOptions {
  /** Created if it does not exist. */
  readonly directory?: string | undefined;
  readonly s3?: (S3Options & { readonly folder: S3Location }) | undefined;
  readonly everyHours: number;
  /** Number of backups that stay in each place. */
  readonly keep: number;
}

const HOUR_MS = 3_600_000;
/** How often to look whether a backup is due; also the pause after a failure. */
const CHECK_MS = 60_000;
/** The time in the name is that of the backup, in UTC: `quorate-2026-12-24T01-30-00Z.backup`. */
const NAME = /^quorate-(\d{4}-\d\d-\d\dT\d\d-\d\d-\d\dZ)\.backup$/;

/** Such names sort by their time. */
export const isScheduledName = (name: string): boolean => NAME.test(name);

export const scheduledName = (): string =>
  `quorate-${new Date().toISOString().slice(0, 19).replaceAll(":", "-")}Z.backup`;

/** Returns a function that ends the schedule. A backup that is being written is then deleted. */
export function scheduleBackups(
  replica: RunningReplica,
  options: BackupScheduleOptions,
  log: Log,
): () => Promise<void> {
  const ending = new AbortController();
  // A place that hangs does not delay the other one.
  const ends = placesOf(replica, options, ending.signal).map((place) => {
    let running: Promise<void> | undefined;
    let dueAt = 0;
    const check = (): void => {
      // Each request to S3 has a price.
      if (running !== undefined || Date.now() < dueAt) return;
      running = backUpIfDue(replica, place, options, log)
        .then((next) => {
          dueAt = Math.min(next, Date.now() + HOUR_MS);
        })
        .catch((error: unknown) => {
          if (!ending.signal.aborted) log.error({ error: String(error) }, "the scheduled backup failed");
        })
        .finally(() => {
          running = undefined;
        });
    };
    const timer = setInterval(check, CHECK_MS).unref();
    check();
    return async () => {
      clearInterval(timer);
      await running;
    };
  });
  return async () => {
    ending.abort();
    await Promise.all(ends.map((end) => end()));
  };
}

function placesOf(
  replica: RunningReplica,
  { directory, s3 }: BackupScheduleOptions,
  signal: AbortSignal,
): readonly BackupPlace[] {
  const places = directory === undefined ? [] : [folderPlace(directory, signal)];
  if (s3 === undefined) return places;
  // Replicas share the setting. None deletes the backups of another one, and a new cluster keeps those of the lost one.
  const key = `${posix.join(s3.folder.key, replica.genesis.clusterId, replica.name)}/`;
  return [...places, s3Place({ bucket: s3.folder.bucket, key }, s3, signal)];
}

/** Resolves with the time at which the next backup is due. */
async function backUpIfDue(
  replica: RunningReplica,
  place: BackupPlace,
  { everyHours, keep }: BackupScheduleOptions,
  log: Log,
): Promise<number> {
  const older = (await place.list()).filter(isScheduledName).sort();
  const dueAfter = (name: string | undefined): number => (name === undefined ? 0 : timeOf(name) + everyHours * HOUR_MS);
  if (Date.now() < dueAfter(older.at(-1))) return dueAfter(older.at(-1));
  const backup = replica.backup();
  // The replica has no state yet.
  if (backup === undefined) return 0;
  const name = scheduledName();
  try {
    log.info({ path: await place.write(name, backup.bytes), commit: backup.index }, "made a backup");
  } finally {
    backup.close();
  }
  for (const old of [...new Set([...older, name])].slice(0, -keep)) await place.remove(old);
  return dueAfter(name);
}

function timeOf(name: string): number {
  const [date, time] = NAME.exec(name)![1]!.split("T");
  return Date.parse(`${date}T${time!.replaceAll("-", ":")}`);
}
