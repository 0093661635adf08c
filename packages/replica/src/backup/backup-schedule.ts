// Makes backups of a running replica at intervals, and deletes old ones.
//
// A backup contains all writes that were acknowledged before it became due. So a replica that is behind or cut off never has the newest name.
import { once } from "node:events";
import { join, posix } from "node:path";
import { setTimeout } from "node:timers/promises";
import { currentBackup, type Instruments, type Logger, type OpenBackup, type RunningReplica } from "@quorate/server";
import { type BackupPlace, folderPlace, s3Place } from "./backup-places.ts";
import type { S3Location, S3Options } from "./s3/location.ts";

export interface BackupScheduleOptions {
  /** The local directory for the backups. It is created if it does not exist. */
  readonly directory?: string | undefined;
  readonly s3?: (S3Options & { readonly folder: S3Location }) | undefined;
  readonly everyHours: number;
  /** The number of backups to keep in each destination. */
  readonly keep: number;
}

const HOUR_MS = 3_600_000;
/** The shortest interval between two checks for a due backup. It is also the pause after a failure. */
const CHECK_MS = 60_000;
/** The pause between two attempts to confirm that the replica's state is up to date. */
const CONFIRM_MS = 1_000;
/**
 * The pattern of a scheduled backup's name, such as `quorate-2026-12-24T01-30-00Z.backup`. The name contains the time of the
 * backup in UTC.
 */
const NAME = /^quorate-(\d{4}-\d\d-\d\dT\d\d-\d\d-\d\dZ)\.backup$/;

/** Whether this is the name of a scheduled backup. Such names sort by their time. */
export const isScheduledName = (name: string): boolean => NAME.test(name);

export const scheduledName = (): string =>
  `quorate-${new Date().toISOString().slice(0, 19).replaceAll(":", "-")}Z.backup`;

/** Starts the scheduled backups, and returns a function that stops them. A backup that is being written at that time is deleted. */
export function scheduleBackups(
  replica: RunningReplica,
  options: BackupScheduleOptions,
  { instruments, logger }: { readonly instruments: Instruments; readonly logger: Logger },
): () => Promise<void> {
  const ending = new AbortController();
  const { signal } = ending;
  // Each destination has its own schedule, so that a destination that hangs does not delay the other one.
  const schedules = placesOf(replica, options, signal).map(
    (place) => new Schedule(place, { ...options, replica, instruments, logger, signal }),
  );
  instruments.counterOf(
    "backup_failures_total",
    "Scheduled backups that failed, by place.",
    (set) => {
      for (const { failures, place } of schedules) set(failures, { place: place.kind });
    },
    ["place"],
  );
  instruments.gauge(
    "backup_overdue_seconds",
    "Time for which a scheduled backup has been due, by place.",
    (set) => {
      for (const { overdueMs, place } of schedules) set(overdueMs / 1000, { place: place.kind });
    },
    ["place"],
  );
  instruments.gauge(
    "backup_time_seconds",
    "Time of the newest scheduled backup, by place, in seconds since 1970.",
    (set) => {
      for (const { newestAt, place } of schedules)
        if (newestAt !== undefined) set(newestAt / 1000, { place: place.kind });
    },
    ["place"],
  );
  return async () => {
    ending.abort();
    await Promise.all(schedules.map(({ ended }) => ended));
  };
}

/**
 * Returns the backup destinations of this replica, in a subfolder for its cluster and its name. Replicas share the settings, so
 * the subfolders ensure that no replica deletes the backups of another, and that a new cluster keeps those of a lost cluster.
 */
function placesOf(
  { genesis: { clusterId }, name }: RunningReplica,
  { directory, s3 }: BackupScheduleOptions,
  signal: AbortSignal,
): readonly BackupPlace[] {
  // The names `.` and `..` would leave the folder. No other name has a percent sign.
  const member = /^\.\.?$/.test(name) ? name.replaceAll(".", "%2E") : name;
  const places = directory === undefined ? [] : [folderPlace(join(directory, clusterId, member), signal)];
  if (s3 === undefined) return places;
  const key = `${posix.join(s3.folder.key, clusterId, member)}/`;
  return [...places, s3Place({ bucket: s3.folder.bucket, key }, s3, signal)];
}

interface ScheduleOptions extends Pick<BackupScheduleOptions, "everyHours" | "keep"> {
  readonly replica: RunningReplica;
  readonly instruments: Instruments;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

class Schedule {
  readonly place: BackupPlace;
  readonly ended: Promise<void>;
  failures = 0;
  /** The time of the newest backup in this destination. */
  newestAt: number | undefined;
  readonly #options: ScheduleOptions;
  /** The time at which the next backup is due. If the destination has no backup, the first one is due at the start. */
  #dueAt = Date.now();

  constructor(place: BackupPlace, options: ScheduleOptions) {
    this.place = place;
    this.#options = options;
    this.ended = this.#run();
  }

  get overdueMs(): number {
    return Math.max(0, Date.now() - this.#dueAt);
  }

  async #run(): Promise<void> {
    const { logger, signal } = this.#options;
    while (!signal.aborted) {
      await this.#backUpIfDue().catch((error: unknown) => {
        if (signal.aborted) return;
        this.failures++;
        logger.error({ error: String(error) }, "the scheduled backup failed");
      });
      // Sleep until the backup is due, up to an hour, because each request to S3 costs money.
      await this.#pause(Math.min(HOUR_MS, Math.max(CHECK_MS, this.#dueAt - Date.now())));
    }
  }

  async #backUpIfDue(): Promise<void> {
    const { keep, logger } = this.#options;
    // Ignore names in the future, because a name from a wrong clock would stop the backups until its time.
    const older = (await this.place.list()).filter((name) => isScheduledName(name) && name <= scheduledName()).sort();
    if (older.length === 0) this.#dueAt = Math.min(this.#dueAt, Date.now());
    else this.#setNewest(older.at(-1)!);
    if (Date.now() < this.#dueAt) return;
    const backup = await this.#currentState();
    if (backup === undefined) return;
    const name = scheduledName();
    try {
      logger.info({ path: await this.place.write(name, backup.bytes), commit: backup.index }, "made a backup");
    } finally {
      backup.close();
    }
    this.#setNewest(name);
    for (const old of [...new Set([...older, name])].slice(0, -keep)) await this.place.remove(old);
  }

  #setNewest(name: string): void {
    this.newestAt = timeOf(name);
    this.#dueAt = this.newestAt + this.#options.everyHours * HOUR_MS;
    this.#options.instruments.noteBackup(this.newestAt);
  }

  /**
   * Opens a backup once a linearizable read has confirmed that the state is up to date. Resolves with undefined if the schedule
   * is stopped first.
   */
  async #currentState(): Promise<OpenBackup | undefined> {
    const { logger, replica, signal } = this.#options;
    for (let hasWarned = false; !signal.aborted; await this.#pause(CONFIRM_MS)) {
      // A spare cannot read. It has the settings of a member for later, so its backup is not late.
      if (replica.status().role === "spare") {
        if (!hasWarned) logger.warn({ todo: "let a member or an observer make them" }, "a spare makes no backups");
        hasWarned = true;
        this.#dueAt = Date.now();
        continue;
      }
      const opening = currentBackup(replica, { check: () => signal.throwIfAborted() });
      // A promise that outlives the race would keep the result of each race in memory.
      const done = new AbortController();
      const aborted = once(signal, "abort", { signal: done.signal }).then(() => undefined);
      const outcome = await Promise.race([opening, aborted]).finally(() => done.abort());
      if (outcome?.kind === "open") return outcome.backup;
    }
    return undefined;
  }

  #pause(ms: number): Promise<void> {
    return setTimeout(ms, undefined, { signal: this.#options.signal, ref: false }).catch(() => undefined);
  }
}

function timeOf(name: string): number {
  const [date, time] = NAME.exec(name)![1]!.split("T");
  return Date.parse(`${date}T${time!.replaceAll("-", ":")}`);
}
