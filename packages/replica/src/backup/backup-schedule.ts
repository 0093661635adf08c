// Makes backups of a running replica at intervals, keeps the archive of its commits beside them, and deletes old ones.
//
// A backup contains all writes that were acknowledged before it became due. So a replica that is behind or cut off never has the newest name.

import { once } from "node:events";
import { join, posix } from "node:path";
import { setTimeout } from "node:timers/promises";
import { currentBackup, type Instruments, type Logger, type OpenBackup, type RunningReplica } from "@quorate/server";
import { CommitRecorder } from "./archive/recorder.ts";
import { ArchiveWriter } from "./archive/writer.ts";
import { type BackupPlace, folderPlace, s3Place } from "./backup-places.ts";
import { DueReports } from "./due-reports.ts";
import { archiveNameOf, backupNameOf, isArchiveName, isScheduledName, scheduledName, timeOfName } from "./names.ts";
import { expiredNames } from "./retention.ts";
import type { S3Location, S3Options } from "./s3/location.ts";
import { S3Objects } from "./s3/objects.ts";

export interface BackupScheduleOptions {
  /** The local directory for the backups. It is created if it does not exist. */
  readonly directory?: string | undefined;
  readonly s3?: (S3Options & { readonly folder: S3Location }) | undefined;
  readonly everyHours: number;
  /** The number of backups to keep in each destination. */
  readonly keep: number;
  /** Whether the replica archives its commits beside the backups. */
  readonly archive?: boolean | undefined;
}

interface ScheduleTools {
  readonly instruments: Instruments;
  readonly logger: Logger;
  /** The result of `recorderFor`, with which the replica was opened. */
  readonly recorder?: CommitRecorder | undefined;
}

interface ScheduledBackups {
  /** Stops the backups. A backup that is being written is deleted. Call it before the replica closes. */
  stop(): Promise<void>;
  /** Stops the backups, and archives the last commits, for at most `waitMs`. Call it after the replica has stopped. */
  close(waitMs: number): Promise<void>;
}

const HOUR_MS = 3_600_000;
/** The shortest interval between two checks for a due backup. It is also the pause after a failure. */
const CHECK_MS = 60_000;
/** The pause between two attempts to confirm that the replica's state is up to date. */
const CONFIRM_MS = 1_000;
/** The attempts to record in the state that it has scheduled backups, before the first backup is made without that fact. */
const REPORT_ATTEMPTS = 3;
/** The pause while the name for a new backup, which has whole seconds, is taken. */
const NAME_MS = 100;
/** The time for which deleting old archive files may delay a backup that the archive needs, and the files between two checks. */
const REMOVAL_MS = 10_000;
const REMOVED_FILES = 256;

/** Returns the recorder with which a replica must be opened for these options, or undefined if it keeps no archive. */
export function recorderFor({ archive, directory, s3 }: BackupScheduleOptions): CommitRecorder | undefined {
  return archive === true ? new CommitRecorder([directory, s3].filter(Boolean).length) : undefined;
}

export function scheduleBackups(
  replica: RunningReplica,
  options: BackupScheduleOptions,
  tools: ScheduleTools,
): ScheduledBackups {
  const { instruments } = tools;
  const ending = new AbortController();
  const closing = new AbortController();
  const reports = new DueReports(replica, ending.signal);
  // The archive has its own signal, because it continues until the replica has stopped.
  const archivePlaces = placesOf(replica, options, closing.signal);
  // Each destination has its own schedule, so that a destination that hangs does not delay the other one.
  const schedules = placesOf(replica, options, ending.signal).map(
    (place, at) =>
      new Schedule(
        place,
        { ...options, ...tools, replica, reports, signal: ending.signal },
        { place: archivePlaces[at]!, signal: closing.signal },
      ),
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
  watchArchives(schedules, instruments);
  const stop = async (): Promise<void> => {
    ending.abort();
    for (const { archive } of schedules) archive?.prepareClose();
    await Promise.all(schedules.map(({ ended }) => ended));
  };
  return {
    stop,
    async close(waitMs) {
      const timer = globalThis.setTimeout(() => closing.abort(), waitMs);
      // A write to a disk that hangs cannot be cancelled.
      const written = Promise.all([stop(), ...schedules.map(({ archive }) => archive?.close())]);
      await Promise.race([written, once(closing.signal, "abort")]);
      clearTimeout(timer);
      closing.abort();
    },
  };
}

function watchArchives(schedules: readonly Schedule[], instruments: Instruments): void {
  const archives = schedules.flatMap(({ archive, place }) => (archive ? { archive, place: place.kind } : []));
  instruments.counterOf(
    "archive_failures_total",
    "Failed writes of the archive, and times that it dropped commits, by place.",
    (set) => {
      for (const { archive, place } of archives) set(archive.failures, { place });
    },
    ["place"],
  );
  instruments.gauge(
    "archive_lag_seconds",
    "Age of the oldest commit that cannot be restored from the archive yet, by place.",
    (set) => {
      for (const { archive, place } of archives) set(archive.lagMs / 1000, { place });
    },
    ["place"],
  );
  if (archives.length > 0) instruments.noteArchive(() => Math.max(...archives.map(({ archive }) => archive.lagMs)));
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
  return [...places, s3Place({ bucket: s3.folder.bucket, key }, new S3Objects(s3, signal))];
}

interface ScheduleOptions extends Pick<BackupScheduleOptions, "everyHours" | "keep">, ScheduleTools {
  readonly replica: RunningReplica;
  readonly reports: DueReports;
  readonly signal: AbortSignal;
}

class Schedule {
  readonly place: BackupPlace;
  readonly archive: ArchiveWriter | undefined;
  readonly ended: Promise<void>;
  failures = 0;
  /** The time of the newest backup in this destination. */
  newestAt: number | undefined;
  readonly #options: ScheduleOptions;
  /** The time at which the next backup is due. If the destination has no backup, the first one is due at the start. */
  #dueAt = Date.now();
  /** Ends the pause between two checks, unless the last check has failed. */
  #wake: (() => void) | undefined;

  constructor(place: BackupPlace, options: ScheduleOptions, ofArchive: { place: BackupPlace; signal: AbortSignal }) {
    const { logger, recorder, replica } = options;
    const requestBackup = (): void => this.#wake?.();
    this.place = place;
    this.archive = recorder && new ArchiveWriter({ ...ofArchive, recorder, replica, logger, requestBackup });
    this.#options = options;
    this.ended = this.#run();
  }

  get overdueMs(): number {
    return Math.max(0, Date.now() - this.#dueAt);
  }

  async #run(): Promise<void> {
    const { logger, signal } = this.#options;
    while (!signal.aborted) {
      try {
        await this.#backUpIfDue();
      } catch (error) {
        if (signal.aborted) return;
        this.failures++;
        logger.error({ error: String(error) }, "the scheduled backup failed");
        await this.#pause(CHECK_MS);
        continue;
      }
      // Sleep until the backup is due, up to an hour, because each request to S3 costs money.
      await this.#sleep(Math.min(HOUR_MS, Math.max(CHECK_MS, this.#dueAt - Date.now())));
    }
  }

  async #backUpIfDue(): Promise<void> {
    const { everyHours, keep, logger, signal } = this.#options;
    await this.place.prepare();
    // Ignore names in the future, because a name from a wrong clock would stop the backups until its time.
    const names = (await this.place.list())
      .map(({ name }) => name)
      .filter((name) => (isScheduledName(name) || isArchiveName(name)) && backupNameOf(name) <= scheduledName())
      .sort();
    const newest = names.findLast(isScheduledName);
    const lastTaken = backupNameOf(names.at(-1) ?? "");
    if (newest === undefined) this.#dueAt = Math.min(this.#dueAt, Date.now());
    else await this.#setNewest(newest, { isNew: false });
    await this.archive?.resume(newest === lastTaken ? newest : undefined);
    if (Date.now() < this.#dueAt) {
      if (this.archive?.needsBackup !== true) return;
      await this.archive.checkRoom();
    }
    while (scheduledName() === lastTaken && !signal.aborted) await this.#pause(NAME_MS);
    const backup = await this.#stateForBackup();
    if (backup === undefined) return;
    const name = scheduledName();
    const finish = this.archive?.begin(name, backup.index);
    try {
      await this.place.write(name, backup.bytes);
    } catch (error) {
      // At a stop, the waiting commits are still written.
      if (!signal.aborted) finish?.(false);
      throw error;
    } finally {
      backup.close();
    }
    finish?.(true);
    logger.info({ path: this.place.locate(name), commit: backup.index }, "made a backup");
    await this.#setNewest(name, { isNew: true });
    const rules = { keep, everyMs: everyHours * HOUR_MS, now: Date.now(), hasArchive: this.archive !== undefined };
    await this.#remove(expiredNames([...names, name, archiveNameOf(name)], rules));
  }

  /** Deletes backups and archive folders. If the archive needs a backup meanwhile, the rest is deleted after that backup. */
  async #remove(names: readonly string[]): Promise<void> {
    const { signal } = this.#options;
    const until = performance.now() + REMOVAL_MS;
    await this.place.remove(names.filter(isScheduledName));
    for (const name of names.filter(isArchiveName).reverse()) {
      const folder = this.place.below(name);
      // The newest files go first, so that the remaining ones have no gap.
      const files = (await folder.list()).map((file) => file.name).sort();
      while (files.length > 0) {
        if (signal.aborted || (this.archive?.needsBackup === true && performance.now() > until)) return;
        await folder.remove(files.splice(-REMOVED_FILES).reverse());
      }
      await folder.removeFolder();
    }
  }

  async #setNewest(name: string, age: { readonly isNew: boolean }): Promise<void> {
    this.newestAt = timeOfName(name);
    this.#dueAt = this.newestAt + this.#options.everyHours * HOUR_MS;
    this.#options.instruments.noteBackup(this.newestAt);
    this.#options.reports.note(this.place.kind, this.#dueAt, age);
    if (this.archive !== undefined) this.archive.backupBytes = await this.place.usedBytes(name);
  }

  /**
   * Like `#currentState`, but first lets the state remember that it has scheduled backups, so that a restore of the first one warns
   * too. If the cluster refuses that write, for example with full disks, the backup matters more.
   */
  async #stateForBackup(): Promise<OpenBackup | undefined> {
    const { reports } = this.#options;
    for (let attempt = 0; ; attempt++) {
      const backup = await this.#currentState();
      if (backup === undefined || reports.isRemembered || attempt === REPORT_ATTEMPTS) return backup;
      backup.close();
      if (attempt > 0) await this.#pause(CONFIRM_MS);
      await this.#unlessStopped(reports.reportFirst());
    }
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
      const outcome = await this.#unlessStopped(opening);
      if (outcome?.kind === "open") return outcome.backup;
    }
    return undefined;
  }

  /** Resolves with undefined as soon as the schedule is stopped. */
  async #unlessStopped<Result>(work: Promise<Result>): Promise<Result | undefined> {
    const { signal } = this.#options;
    if (signal.aborted) return undefined;
    // A promise that outlives the race would keep the result of each race in memory.
    const done = new AbortController();
    const aborted = once(signal, "abort", { signal: done.signal }).then(() => undefined);
    return await Promise.race([work, aborted]).finally(() => done.abort());
  }

  /** Pauses until the time has passed, the schedule is stopped, or the archive needs a backup. */
  async #sleep(ms: number): Promise<void> {
    const { signal } = this.#options;
    if (signal.aborted) return;
    const woken = new AbortController();
    const wake = (): void => woken.abort();
    this.#wake = wake;
    signal.addEventListener("abort", wake);
    await setTimeout(ms, undefined, { signal: woken.signal, ref: false }).catch(() => undefined);
    signal.removeEventListener("abort", wake);
    this.#wake = undefined;
  }

  #pause(ms: number): Promise<void> {
    return setTimeout(ms, undefined, { signal: this.#options.signal, ref: false }).catch(() => undefined);
  }
}
