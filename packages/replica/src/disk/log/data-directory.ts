// Opens a data directory and determines how its replica starts:
//
//   new, created for this cluster     → fresh: a member of a new cluster
//   all durable records exist         → restart with the records
//   records may be lost               → amnesia: the machine crashed with durability `os`, the process ended with
//   durability `memory`, or the directory was empty
//   a durable record is lost          → refused as corruption; amnesia with `rebuild`
//
// A log that may have lost records is never used again, and the next one has a new directory id. The engine recovers unless the
// epoch names that id. So a replica that may have sent messages never starts as a new one.
//
// Each recovery begins a new incarnation with its own folders, `log-2` and `state-2`. The earlier states and the oldest log stay
// until the replica has recovered: if all members lost their logs for the same reason, they hold the only copies.
//
// A corrupt state is no reason for a new incarnation. The log has all that the replica has told the others, so the replica keeps its
// directory id and its votes. The state moves to `corrupt-state-1`, which also stays until the replica has recovered.
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { uptime } from "node:os";
import { dirname, join, resolve } from "node:path";
import type { SpacePressure } from "@quorate/server";
import { deviceError, StorageError } from "../../base/storage-error.ts";
import { Cipher } from "../../crypto/cipher.ts";
import { type EncryptionKeys, findKey } from "../../crypto/encryption-key.ts";
import { SegmentLog } from "./block-log.ts";
import { CertificateFile } from "./certificate-file.ts";
import { cipherOf, type KeyedDirectory, readCipher, useFirstKey } from "./directory-keys.ts";
import { encryptLog, hasPlainFiles } from "./encrypt-log.ts";
import type { Files } from "./files.ts";
import { checkLevelFile } from "./level-file.ts";
import { type ClusterIdentity, type Meta, readMeta, writeMeta } from "./meta.ts";
import { nodeFiles } from "./node-files.ts";
import { type LogScan, scanLog } from "./scan.ts";
import { checkNotSuperseded } from "./superseded.ts";

/**
 * Where a write must have arrived before it is acknowledged: on the device (`fsync`), in the operating system (`os`), or only in
 * the process (`memory`).
 */
export type Durability = "fsync" | "os" | "memory";

export interface DataDirectoryOptions extends KeyedDirectory {
  readonly durability: Durability;
  /** Whether to recover from the peers if the log is corrupt, instead of throwing. */
  readonly rebuild?: boolean;
  /**
   * A reason to discard the local data and recover from the peers, for example that the state has diverged. If set, it forces
   * that recovery.
   */
  readonly distrust?: string;
  /** Whether the state is known to be corrupt. If so, it is moved aside, and the log is kept. */
  readonly isStateCorrupt?: boolean;
  readonly onPressure?: (pressure: SpacePressure) => void;
  readonly tuning?: Partial<LogTuning>;
  readonly files?: Files;
  readonly bootId?: string;
  /** Called after the directory is locked against other processes, and before its data is read. */
  readonly onLocked?: () => Promise<void>;
  /** Called if the machine has restarted since the last run. The log then records the new boot, so no later start calls it. */
  readonly onReboot?: (statePath: string) => void;
}

export interface LogTuning {
  /** The size of each segment file of the log. It must be larger than any record. */
  readonly segmentBytes: number;
  /**
   * The number of preallocated segments that are kept in reserve for when the disk is full, in addition to the one that will be
   * used next.
   */
  readonly reservedSegments: number;
  /** The free disk space below which servers refuse commands that grow the state. */
  readonly softFreeBytes: number;
  /** The disk space that must stay free for the state. The block log creates no segment that would leave less. */
  readonly keepFreeBytes: number;
}

export const DEFAULT_LOG_TUNING: LogTuning = {
  segmentBytes: 8 * 1024 * 1024,
  reservedSegments: 2,
  softFreeBytes: 256 * 1024 * 1024,
  keepFreeBytes: 64 * 1024 * 1024,
};

/**
 * How the replica starts, as determined from its data directory: as a new member (`fresh`), with the records of its block log
 * (`restart`), or with a lost log (`amnesia`).
 */
export type FoundStart =
  | { readonly kind: "fresh" }
  /**
   * The replica restarts with its block log, which has all durable records. `isSameBoot` means that the operating system has not
   * restarted since the last run, so even unsynced writes are still in the files.
   */
  | { readonly kind: "restart"; readonly isSameBoot: boolean }
  | { readonly kind: "amnesia"; readonly why: string };

export interface DataDirectory {
  readonly start: FoundStart;
  /** The open block log; undefined with durability `memory`. */
  readonly blockLog: SegmentLog | undefined;
  readonly incarnation: number;
  /** The id of the current block log. A replica that has lost its log starts a new one with a new id. */
  readonly id: string;
  /** An id that differs after each boot of the machine. */
  readonly bootId: string;
  readonly certificates: CertificateFile;
  readonly statePath: string;
  /**
   * Whether the block log is intact, but the stored state was lost or set aside as corrupt. The replica's state may then be older
   * than one from which it has already answered clients.
   */
  readonly hasLostState: boolean;
  /** The cipher for the log and the state; undefined without encryption. */
  readonly cipher: Cipher | undefined;
  /** The id of the operator's key that encrypts the directory's data keys; undefined without encryption. */
  readonly keyId: string | undefined;
  /** Rotates an encrypted directory to the first of these keys. The directory's current key must also be in the list. */
  rotateKey(keys: EncryptionKeys): Promise<void>;
  /**
   * The paths of the log and state folders that the replica used before it began a recovery. It no longer uses them, but keeps
   * them until the recovery has ended, because they may hold the only copy of the data.
   */
  readonly earlier: readonly string[];
  /** Removes the folders in `earlier`. Call it when the replica has recovered. */
  removeEarlier(): Promise<void>;
  /** Makes the files of the state durable. Call it after they are created and before anything relies on them. */
  syncState(): Promise<void>;
  /** Closes the log and unlocks the directory. May be called twice. */
  close(): Promise<void>;
}

const FOLDER_NAME = /^(?:log|state|corrupt-state)-(\d+)$/;
const ID_BYTES = 16;
/**
 * The way a replica starts if its block log was created to replace a lost one, and is intact but still has no record. The replica
 * must still recover, but it can use this log instead of creating yet another one.
 */
const UNUSED_LOG: FoundStart = { kind: "amnesia", why: "the previous log was lost" };

/** Creates the data directory of a member of a new cluster. Throws if the directory contains data. */
export async function createDataDirectory(
  options: ClusterIdentity & { readonly directory: string; readonly files?: Files },
): Promise<void> {
  const { directory, files = nodeFiles } = options;
  await makeDurably(files, directory);
  const unlock = await files.lock(directory);
  try {
    const found = (await files.list(directory)).filter(isData);
    if (found.length > 0) {
      throw new StorageError(
        "configuration",
        `${directory} already contains data (${found.join(", ")}); choose another one`,
      );
    }
    await writeMeta(files, directory, options, { incarnation: 1, born: "fresh", id: "", begun: false });
  } finally {
    await unlock();
  }
}

/** Locks and opens a data directory, and determines how its replica starts. Throws if another process uses the directory. */
export async function openDataDirectory(options: DataDirectoryOptions): Promise<DataDirectory> {
  const { directory, files = nodeFiles } = options;
  let unlock: (() => Promise<void>) | undefined;
  try {
    checkLevelFile(directory);
    await checkNotSuperseded(files, directory);
    // Check the encryption key first, because even taking the lock changes files.
    await readCipher(files, options);
    await makeDurably(files, directory);
    unlock = await files.lock(directory);
    await options.onLocked?.();
    return await open({ ...options, files }, unlock);
  } catch (error) {
    // The next start removes a lock that is left.
    await unlock?.().catch(() => undefined);
    throw deviceError(`open the data directory ${directory}`, error);
  }
}

async function open(
  options: DataDirectoryOptions & { readonly files: Files },
  unlock: () => Promise<void>,
): Promise<DataDirectory> {
  const { directory, durability, files, genesisHash, clusterId, onPressure } = options;
  const logOf = ({ incarnation }: Meta): string => join(directory, `log-${incarnation}`);
  const bootId = options.bootId ?? systemBootId();
  const found = await readMeta(files, directory, options);
  if (found === undefined) await checkNoData(files, directory);
  let meta: Meta = found ?? { incarnation: 0, born: "amnesia", id: "", begun: false };
  const cipher = cipherOf(found, options) ?? (options.encryptionKeys && new Cipher([]));
  let scan: LogScan | undefined;
  let start: FoundStart = { kind: "amnesia", why: "the data directory was empty" };
  if (found !== undefined) {
    scan = await scanLog(files, logOf(meta), { genesisHash, clusterId, incarnation: meta.incarnation, cipher });
    start =
      options.distrust === undefined
        ? determineStart(scan, meta, { bootId, durability, rebuild: options.rebuild === true })
        : { kind: "amnesia", why: options.distrust };
  }
  if (scan === undefined || (start.kind === "amnesia" && start !== UNUSED_LOG)) {
    closeAll(scan);
    const logs = await foldersBefore(files, directory, meta.incarnation + 1, "log");
    const id = randomBytes(ID_BYTES).toString("hex");
    meta = { ...meta, incarnation: meta.incarnation + 1, born: "amnesia", id, begun: false };
    await writeMeta(files, directory, options, meta);
    // Later logs are those of recoveries that did not finish.
    for (const path of logs.slice(1)) await files.remove(path);
    scan = undefined;
  }
  if (cipher !== undefined) meta = await useFirstKey(files, options, meta, cipher);
  const identity = { genesisHash, clusterId, incarnation: meta.incarnation, cipher };
  const logDirectory = logOf(meta);
  const stateName = `state-${meta.incarnation}`;
  const asideName = `corrupt-state-${meta.incarnation}`;
  const statePath = join(directory, stateName);
  if (start.kind === "restart" && !start.isSameBoot) options.onReboot?.(statePath);
  if (options.isStateCorrupt === true) await setAside(files, directory, stateName, asideName);
  await files.makeDirectory(logDirectory);
  await files.syncDirectory(directory);
  const names = await files.list(directory);
  scan ??= await scanLog(files, logDirectory, identity);
  if (cipher !== undefined && hasPlainFiles(scan)) {
    await encryptLog(files, logDirectory, identity, scan).finally(() => closeAll(scan));
    scan = await scanLog(files, logDirectory, identity);
  }
  // With durability `os`, an entry confirms only that the operating system has a record.
  if (durability === "fsync" && scan.instance !== undefined && decodeInstance(scan.instance).durability === "os")
    scan = { ...scan, confirmed: 0 };
  const blockLog = await SegmentLog.begin(scan, {
    ...DEFAULT_LOG_TUNING,
    ...options.tuning,
    files,
    directory: logDirectory,
    identity,
    durability: durability === "os" ? "os" : "fsync",
    instance: encodeInstance({ durability, bootId }),
    onPressure,
  });
  if (!meta.begun) await writeMeta(files, directory, options, (meta = { ...meta, begun: true }));
  const earlier = await foldersBefore(files, directory, meta.incarnation);
  if (names.includes(asideName)) earlier.push(join(directory, asideName));
  // With durability `memory`, the block log only records that the log was lost.
  if (durability === "memory") await blockLog.close();
  const certificates = await CertificateFile.open(files, directory, genesisHash).catch(async (error: unknown) => {
    await blockLog.close();
    throw error;
  });
  let closing: Promise<void> | undefined;
  let rotating: Promise<unknown> = Promise.resolve();
  return {
    start,
    blockLog: durability === "memory" ? undefined : blockLog,
    incarnation: meta.incarnation,
    id: meta.id,
    bootId,
    certificates,
    statePath,
    hasLostState: start.kind === "restart" && (names.includes(asideName) || !names.includes(stateName)),
    cipher,
    get keyId() {
      return meta.encryption?.key;
    },
    rotateKey(encryptionKeys) {
      const rotation = rotating.then(async () => {
        if (closing !== undefined) throw new StorageError("storage-failed", `${directory} is closed`);
        findKey(encryptionKeys, meta.encryption!.key, directory);
        meta = await useFirstKey(files, { ...options, encryptionKeys }, meta, cipher!);
      });
      rotating = rotation.catch(() => undefined);
      return rotation;
    },
    earlier,
    async removeEarlier() {
      for (const path of earlier.splice(0)) await files.remove(path);
    },
    async syncState() {
      try {
        await files.syncDirectory(statePath);
        await files.syncDirectory(directory);
      } catch (cause) {
        throw deviceError(`sync ${statePath}`, cause);
      }
    },
    close() {
      certificates.close();
      closing ??= blockLog.close().finally(() => rotating.then(unlock));
      return closing;
    },
  };
}

/**
 * Renames `name`, the folder of a corrupt state, to `asideName`. If `asideName` already exists, it holds the state from an
 * earlier corruption, from which the replica has not recovered yet. That earlier state is then kept, and the folder `name` is
 * removed.
 */
async function setAside(files: Files, directory: string, name: string, asideName: string): Promise<void> {
  const names = await files.list(directory);
  if (names.includes(asideName)) await files.remove(join(directory, name));
  else if (names.includes(name)) await files.rename(join(directory, name), join(directory, asideName));
}

/** Creates a folder and makes its name and those of new parents durable. */
export async function makeDurably(files: Files, directory: string): Promise<void> {
  const uppermost = await files.makeDirectory(directory);
  if (uppermost === undefined) return;
  const last = dirname(resolve(uppermost));
  for (let at = resolve(directory); at !== last; at = dirname(at)) await files.syncDirectory(dirname(at));
}

interface StartConditions {
  readonly bootId: string;
  readonly durability: Durability;
  readonly rebuild: boolean;
}

function determineStart(scan: LogScan, meta: Meta, { bootId, durability, rebuild }: StartConditions): FoundStart {
  const instance = scan.instance === undefined ? undefined : decodeInstance(scan.instance);
  // A log without an `instance` entry was never used. If `meta.json` says that it was, the log is lost.
  if (instance === undefined && meta.begun && scan.damage === undefined) {
    return { kind: "amnesia", why: "the log is missing" };
  }
  if (instance?.durability === "memory") return { kind: "amnesia", why: "the log was in memory only" };
  if (instance?.durability === "os" && instance.bootId !== bootId && !(scan.stopped && scan.damage === undefined)) {
    return { kind: "amnesia", why: "the machine crashed with durability os" };
  }
  if (scan.damage !== undefined) {
    if (!rebuild) throw scan.damage;
    return { kind: "amnesia", why: scan.damage.message };
  }
  if (scan.sequence === 0) return meta.born === "fresh" ? { kind: "fresh" } : UNUSED_LOG;
  if (durability === "memory") return { kind: "amnesia", why: "durability is memory now" };
  return { kind: "restart", isSameBoot: instance?.bootId === bootId };
}

function encodeInstance({
  durability,
  bootId,
}: {
  readonly durability: Durability;
  readonly bootId: string;
}): Uint8Array {
  return Buffer.from(JSON.stringify({ durability, bootId }));
}

function decodeInstance(bytes: Uint8Array): { readonly durability: Durability; readonly bootId: string } {
  return JSON.parse(Buffer.from(bytes).toString());
}

async function checkNoData(files: Files, directory: string): Promise<void> {
  const found = (await files.list(directory)).filter(isData);
  if (found.length === 0) return;
  throw new StorageError(
    "corruption",
    `${directory} contains ${found.join(", ")} but no meta.json; restore it, or empty the directory to recover from the peers`,
  );
}

/** Whether an entry of a data directory holds data of a replica. Locks, temporary files and lost+found do not. */
export function isData(name: string): boolean {
  return name === "meta.json" || FOLDER_NAME.test(name);
}

/**
 * Returns the paths of the numbered folders, such as `log-1` and `state-1`, whose number is below `before`, oldest first. The
 * number rises each time that the replica starts a new block log after losing one.
 */
async function foldersBefore(
  files: Files,
  directory: string,
  before: number,
  kind: "log" | "state" | "" = "",
): Promise<string[]> {
  const incarnationOf = (name: string): number => Number(FOLDER_NAME.exec(name)?.[1] ?? Number.POSITIVE_INFINITY);
  return (await files.list(directory))
    .filter((name) => name.includes(kind) && incarnationOf(name) < before)
    .sort((left, right) => incarnationOf(left) - incarnationOf(right))
    .map((name) => join(directory, name));
}

/** Returns the folders of the states in a data directory, oldest first, including those that were set aside as corrupt. */
export function statePaths(
  files: Files,
  directory: string,
  before: number = Number.POSITIVE_INFINITY,
): Promise<readonly string[]> {
  return foldersBefore(files, directory, before, "state");
}

function closeAll(scan: LogScan | undefined): void {
  for (const segment of [...(scan?.segments ?? []), ...(scan?.spares ?? [])]) segment.retire();
}

/**
 * Returns an id that differs after each boot of the machine. If the system provides no boot id, the result may also differ at
 * other times, which is safe.
 */
function systemBootId(): string {
  try {
    return readFileSync("/proc/sys/kernel/random/boot_id", "latin1").trim();
  } catch {
    return `booted ${Math.round(Date.now() / 10_000 - uptime() / 10)}`;
  }
}
