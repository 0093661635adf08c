// Writes the recorded commits of a replica to one place, as a chain of files.
//
// Commits wait in memory, and one file is written at a time. If the place is so slow that the memory limit is reached, the writer
// drops the waiting commits. After such a gap it records nothing until the schedule has begun a new backup.
//
// Each backup begins a new folder. The chain of hashes continues into that folder, so the commits stay usable with the previous
// backup while the new one is being written, and even if it fails.
import { setTimeout as pause } from "node:timers/promises";
import type { CommitIndex, Digest, Millis } from "@quorate/core";
import { COUNTS } from "@quorate/machine";
import type { Logger, RunningReplica } from "@quorate/server";
import { readVersion } from "../../base/version.ts";
import { DEFAULT_LOG_TUNING } from "../../disk/log/data-directory.ts";
import type { BackupPlace } from "../backup-places.ts";
import { archiveNameOf, type FileName, type Moment, printFileName } from "../names.ts";
import { S3Error } from "../s3/location.ts";
import { encodeFile, type FileHead, readFile, WAITING_BYTES_MAX } from "./archive-file.ts";
import { listFiles } from "./catalog.ts";
import type { CommitRecorder, Recorded, RecordedCommit } from "./recorder.ts";

/** The age from which a file ends with the next commit that has a digest. Under load, such a commit comes every two seconds. */
const FILE_AGE_MS = 3_000;
/** The age at which a file ends in any case. */
const FILE_AGE_MS_MAX = 5_500;
/** The size at which a file ends. Hashing and encrypting a file blocks the replica, so files are small. */
const FILE_BYTES = 4 * 1024 * 1024;
/** The number of files in a folder from which a new backup starts. A listing of S3 has at most twice as many. */
const FILES_MAX = 50_000;
const CHECK_MS = 500;
const RETRY_MS = 2_000;
/** The shortest time between two log messages about failed writes. */
const LOG_EVERY_MS = 60_000;
/**
 * The space that the archive leaves free in a directory, in addition to the space for the next backup. The directory can be on the
 * disk of the replica, which refuses writes below half of this space.
 */
const FREE_BYTES_MIN = 2 * DEFAULT_LOG_TUNING.softFreeBytes;

interface ArchiveWriterOptions {
  readonly place: BackupPlace;
  readonly recorder: CommitRecorder;
  readonly replica: RunningReplica;
  readonly logger: Logger;
  /** The signal that cancels the requests of `place`. */
  readonly signal: AbortSignal;
  /** Called regularly while `needsBackup` is true. */
  readonly requestBackup: () => void;
}

/** The end of the chain, at which the next commit continues. */
interface ChainEnd {
  readonly folder: string;
  readonly basis: string;
  /** The number of the next file. */
  number: number;
  last: Moment;
}

interface WaitingFile extends Pick<FileHead, "basis" | "digest" | "start"> {
  readonly folder: string;
  readonly name: FileName;
  /** Whether the file continues the file before it. */
  readonly isChained: boolean;
  readonly commits: readonly Uint8Array[];
  readonly weight: number;
  readonly since: Millis;
}

export class ArchiveWriter {
  failures = 0;
  /** The size of the newest backup in the place. */
  backupBytes = 0;
  readonly #options: ArchiveWriterOptions;
  readonly #timer: NodeJS.Timeout;
  #isResumed = false;
  /** Undefined after a gap. */
  #end: ChainEnd | undefined;
  /** The basis of the newest complete backup from which the chain leads to `#end`; undefined if there is no such backup. */
  #basis: string | undefined;
  /** The commits of the next file. */
  #commits: RecordedCommit[] = [];
  #commitsWeight = 0;
  /** The files that are not written yet. The first one is being written. */
  #files: WaitingFile[] = [];
  #filesWeight = 0;
  #writing: Promise<void> | undefined;
  /** The hash of the last written file. */
  #hash = "";
  /** When the replica was last ready, and all its commits could be restored or waited in memory. */
  #coveredAt: Millis = performance.now();
  #closing: { readonly index: CommitIndex; readonly digest: Digest | undefined } | undefined;
  #loggedAt: Millis = Number.NEGATIVE_INFINITY;

  constructor(options: ArchiveWriterOptions) {
    this.#options = options;
    this.#timer = setInterval(() => this.#check(), CHECK_MS).unref();
  }

  /** The age of the oldest commit that cannot be restored from this place. A replica that is not ready may lack commits. */
  get lagMs(): Millis {
    const now = performance.now();
    const waitingSince = this.#files[0]?.since ?? this.#commits[0]?.appliedAt ?? now;
    return Math.max(now - waitingSince, now - this.#coveredAt - 2 * CHECK_MS, 0);
  }

  /** Whether the archive needs a new backup now. After a gap, the place must first accept the files that still wait. */
  get needsBackup(): boolean {
    if (this.#basis === undefined) return this.#files.length === 0;
    return this.#basis !== this.#options.recorder.basis || this.#end!.number >= FILES_MAX;
  }

  /** Rejects if the place lacks the space for the next backup. Old archives are deleted only after that backup. */
  async checkRoom(): Promise<void> {
    const { place } = this.#options;
    const bytes = FREE_BYTES_MIN + this.backupBytes;
    if ((await place.freeBytes()) < bytes)
      throw new Error(`${place.locate()} has less than ${Math.ceil(bytes / 2 ** 20)} MiB free; free some space`);
  }

  /**
   * Continues the archive of the backup `newest` if it is intact, and starts to take commits. Only the first successful call has an
   * effect. Rejects if the place is unavailable.
   */
  async resume(newest: string | undefined): Promise<void> {
    if (this.#isResumed) return;
    const { logger, recorder, signal } = this.#options;
    try {
      if (newest !== undefined) await this.#findEnd(archiveNameOf(newest));
    } catch (error) {
      if (signal.aborted || (error instanceof S3Error && error.code === "unavailable")) throw error;
      logger.warn({ error: String(error) }, "cannot continue the archive; it starts again with a new backup");
    }
    this.#isResumed = true;
    recorder.subscribe((event) => this.#take(event));
  }

  async #findEnd(folder: string): Promise<void> {
    const { place, recorder } = this.#options;
    const files = await listFiles(place, folder);
    const last = files.at(-1);
    if (last === undefined || files.some(({ number }, at) => number !== at)) return;
    const { hash, head } = await readFile(place, folder, last.entry, recorder.replica.keys());
    this.#end = { folder, basis: head.basis, number: files.length, last };
    this.#basis = head.basis;
    this.#hash = hash;
  }

  /**
   * Begins the folder of the backup `name`, whose state includes the commit `index`. Call it before the replica applies another
   * commit. Call the returned function when the backup is complete or has failed.
   */
  begin(name: string, index: CommitIndex): (isComplete: boolean) => void {
    const { recorder } = this.#options;
    const { basis, replica } = recorder;
    const moment = recorder.moment(Math.floor(this.#options.replica.unixTime()));
    const digest = replica.digest();
    if (digest === undefined || moment.index !== index) return () => undefined;
    this.#endFile();
    if (this.#end !== undefined && this.#end.last.index !== index)
      this.#interrupt("the archive is ahead of the replica");
    const isChained = this.#end !== undefined;
    const end = { folder: archiveNameOf(name), basis, number: 1, last: moment };
    const start = { genesis: replica.genesis, modules: replica.modules };
    const content = { commits: [], weight: start.genesis.length, since: performance.now() };
    this.#end = end;
    this.#enqueue({ folder: end.folder, basis, name: { ...moment, number: 0 }, isChained, digest, start, ...content });
    return (isComplete) => {
      if (this.#end !== end) return;
      if (isComplete) this.#basis = basis;
      else if (this.#basis === undefined) this.#interrupt("its backup has failed");
    };
  }

  /** Notes the digest of the state for the last file. Call it before the replica closes its state. */
  prepareClose(): void {
    const { index, replica } = this.#options.recorder;
    this.#closing ??= { index, digest: replica.digest() };
  }

  /** Writes the waiting commits. Resolves when they are written, or when the signal has cancelled the writes. */
  async close(): Promise<void> {
    clearInterval(this.#timer);
    this.#endFile(this.#closing?.index === this.#end?.last.index ? this.#closing?.digest : undefined);
    this.#end = this.#basis = undefined;
    await this.#writing;
  }

  #take(event: Recorded): void {
    const last = this.#end?.last.index;
    if (last === undefined) return;
    if (event.kind === "gap") this.#interrupt(event.why);
    else if (event.kind === "opened") {
      if (event.index > last) this.#interrupt("the replica stopped before it had archived its last commits");
    } else if (event.index === last + 1) this.#add(event);
    else if (event.index > last) this.#interrupt("the replica has not applied all commits");
    // A start applies archived commits again, with the same times, and with the same results unless an operator has forced a skip.
    else if (event.time > this.#end!.last.time) this.#interrupt("the cluster has started again from an earlier state");
    else if (event.hasSkips) this.#interrupt("the replica has skipped work of an archived commit");
  }

  #add(commit: RecordedCommit): void {
    if (this.#filesWeight + this.#commitsWeight + commit.weight > WAITING_BYTES_MAX) {
      this.#overflow();
      return;
    }
    // The names of the files must show both times, so that a restore knows which times occur twice.
    const isSetBack = commit.time < this.#end!.last.time;
    if (isSetBack) this.#endFile();
    this.#commits.push(commit);
    this.#commitsWeight += commit.weight;
    this.#end!.last = commit;
    const isOld = commit.hasDigest && commit.appliedAt - this.#commits[0]!.appliedAt >= FILE_AGE_MS;
    if (isOld || isSetBack || this.#commitsWeight >= FILE_BYTES) this.#endFile();
  }

  #overflow(): void {
    const { logger, place } = this.#options;
    this.#commits = [];
    this.#commitsWeight = 0;
    this.#files = this.#files.slice(0, 1);
    this.#filesWeight = this.#files[0]?.weight ?? 0;
    this.#end = this.#basis = undefined;
    this.failures++;
    logger.error(
      { place: place.locate(), bytesMax: WAITING_BYTES_MAX },
      "the archive has dropped commits, because its place is too slow; it starts again with a new backup",
    );
  }

  #interrupt(why: string): void {
    const { logger, place } = this.#options;
    logger.warn(
      { place: place.locate(), commit: this.#end!.last.index, why },
      "the archive has a gap after this commit; it starts again with a new backup",
    );
    this.#endFile();
    this.#end = this.#basis = undefined;
  }

  #check(): void {
    const { recorder, replica, requestBackup } = this.#options;
    const now = performance.now();
    if (now - (this.#commits[0]?.appliedAt ?? now) >= FILE_AGE_MS_MAX) this.#endFile(recorder.replica.digest());
    const isCovered = this.#basis !== undefined && replica.ready().ready;
    if (isCovered || recorder.index === 0 || replica.role === "spare") this.#coveredAt = now;
    if (this.#isResumed && this.needsBackup) requestBackup();
  }

  /** Makes a file of the waiting commits. `digest` is that of the state after the last one. */
  #endFile(digest?: Digest): void {
    const end = this.#end;
    const commits = this.#commits;
    const weight = this.#commitsWeight;
    if (end === undefined || commits.length === 0) return;
    this.#commits = [];
    this.#commitsWeight = 0;
    const { index, time } = end.last;
    this.#enqueue({
      folder: end.folder,
      basis: end.basis,
      name: { number: end.number++, index, time },
      isChained: true,
      digest: index === this.#options.recorder.index ? digest : undefined,
      commits: commits.map(({ bytes }) => bytes),
      weight,
      since: commits[0]!.appliedAt,
    });
  }

  #enqueue(file: WaitingFile): void {
    this.#files.push(file);
    this.#filesWeight += file.weight;
    this.#writing ??= this.#writeFiles();
  }

  async #writeFiles(): Promise<void> {
    const { signal } = this.#options;
    while (this.#files.length > 0 && !signal.aborted) {
      // The clients of the current commit get their replies first.
      await pause(0);
      try {
        this.#hash = await this.#write(this.#files[0]!);
        this.#filesWeight -= this.#files.shift()!.weight;
      } catch (error) {
        if (signal.aborted) break;
        this.#noteFailure(error);
        await pause(RETRY_MS, undefined, { signal }).catch(() => undefined);
      }
    }
    this.#writing = undefined;
  }

  /** Writes a file, and returns its hash. A repetition writes the same plain content under the same name. */
  async #write({ basis, commits, digest, folder, isChained, start, ...file }: WaitingFile): Promise<string> {
    const { place, recorder, replica } = this.#options;
    await this.checkRoom();
    const name = printFileName(file.name);
    const head: FileHead = {
      name: `${folder}/${name}`,
      cluster: replica.genesis.clusterId,
      previous: isChained ? this.#hash : "",
      version: readVersion(),
      counts: COUNTS,
      basis,
      digest,
      start,
    };
    const { bytes, hash } = encodeFile(head, commits, recorder.replica.keys());
    await place.below(folder).write(name, bytes);
    return hash;
  }

  #noteFailure(error: unknown): void {
    const now = performance.now();
    this.failures++;
    if (now - this.#loggedAt < LOG_EVERY_MS) return;
    this.#loggedAt = now;
    this.#options.logger.error({ error: String(error) }, "cannot write the archive");
  }
}
