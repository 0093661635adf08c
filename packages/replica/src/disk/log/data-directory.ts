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

/** How far a write reaches before it is acknowledged: device, operating system or process. */
export type Durability = "fsync" | "os" | "memory";

export interface DataDirectoryOptions extends KeyedDirectory {
  readonly durability: Durability;
  /** If the log is corrupt, recover from the peers instead of throwing. */
  readonly rebuild?: boolean;
  /** Forces a recovery from the peers, for this reason. Example: the state has diverged. */
  readonly distrust?: string;
  /** Sets the state aside, and keeps the log. */
  readonly isStateCorrupt?: boolean;
  readonly onPressure?: (pressure: SpacePressure) => void;
  readonly tuning?: Partial<LogTuning>;
  readonly files?: Files;
  readonly bootId?: string;
  /** Called when no other process can use the directory any more, and before anything is read. */
  readonly onLocked?: () => Promise<void>;
}

export interface LogTuning {
  /** Must be larger than any record. */
  readonly segmentBytes: number;
  /** Spare segments for a full disk, besides the next one. */
  readonly reservedSegments: number;
  /** Below this much free space, servers refuse commands that grow the state. */
  readonly softFreeBytes: number;
  /** Free space that the log leaves to the state. */
  readonly keepFreeBytes: number;
}

export const DEFAULT_LOG_TUNING: LogTuning = {
  segmentBytes: 8 * 1024 * 1024,
  reservedSegments: 2,
  softFreeBytes: 256 * 1024 * 1024,
  keepFreeBytes: 64 * 1024 * 1024,
};

/** With `restart`, the records are in the block log. */
export type FoundStart =
  | { readonly kind: "fresh" }
  /** `isSameBoot`: the operating system has not restarted since, so files are as they were written. */
  | { readonly kind: "restart"; readonly isSameBoot: boolean }
  | { readonly kind: "amnesia"; readonly why: string };

export interface DataDirectory {
  readonly start: FoundStart;
  /** Undefined with durability `memory`. */
  readonly blockLog: SegmentLog | undefined;
  readonly incarnation: number;
  /** The directory id of this incarnation. */
  readonly id: string;
  readonly certificates: CertificateFile;
  readonly statePath: string;
  /** The log has outlived its state, so the state may be older than one that the replica has served. */
  readonly hasLostState: boolean;
  /** Undefined without encryption. */
  readonly cipher: Cipher | undefined;
  /** The id of the key that opens the directory. */
  readonly keyId: string | undefined;
  /** Moves an encrypted directory to the first key. Its present key must be among the others. */
  rotateKey(keys: EncryptionKeys): Promise<void>;
  /** Folders from before a recovery, which this replica does not use. */
  readonly earlier: readonly string[];
  /** Removes them. Call it when the replica has recovered. */
  removeEarlier(): Promise<void>;
  /** Makes the files of the state durable. Call it after they are created and before anything relies on them. */
  syncState(): Promise<void>;
  /** Closes the log and unlocks the directory. May be called twice. */
  close(): Promise<void>;
}

const FOLDER_NAME = /^(?:log|state|corrupt-state)-(\d+)$/;
const ID_BYTES = 16;
/** The log replaced a lost one, is complete and has no record: it can be used as it is. */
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

/** Throws if another process uses the directory. */
export async function openDataDirectory(options: DataDirectoryOptions): Promise<DataDirectory> {
  const { directory, files = nodeFiles } = options;
  let unlock: (() => Promise<void>) | undefined;
  try {
    checkLevelFile(directory);
    await checkNotSuperseded(files, directory);
    // Even the lock changes files.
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
  const [stateName, asideName] = [`state-${meta.incarnation}`, `corrupt-state-${meta.incarnation}`];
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
  // With durability `memory`, it only records that the log was lost.
  if (durability === "memory") await blockLog.close();
  const certificates = await CertificateFile.open(files, directory, genesisHash).catch(async (error: unknown) => {
    await blockLog.close();
    throw error;
  });
  const statePath = join(directory, stateName);
  let closing: Promise<void> | undefined;
  let rotating: Promise<unknown> = Promise.resolve();
  return {
    start,
    blockLog: durability === "memory" ? undefined : blockLog,
    incarnation: meta.incarnation,
    id: meta.id,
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

/** Of two corrupt states the first one stays, because the replica has not recovered since then. */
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

/** Ignores locks, temporary files and lost+found. */
export function isData(name: string): boolean {
  return name === "meta.json" || FOLDER_NAME.test(name);
}

/** The paths of the folders of earlier incarnations, oldest first. */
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

/** The folders of the states in a data directory, oldest first, including those that were set aside. */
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
 * Differs after each start of the machine. Without an id of the system it may also differ at other times, which is
 * safe.
 */
function systemBootId(): string {
  try {
    return readFileSync("/proc/sys/kernel/random/boot_id", "latin1").trim();
  } catch {
    return `booted ${Math.round(Date.now() / 10_000 - uptime() / 10)}`;
  }
}
