// Files with a backup: a line of JSON that describes it, the pieces of the state, each behind its length, and a SHA-256 hash of
// all that.
import { createHash, type Hash } from "node:crypto";
import { closeSync, openSync, readSync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { type CommitIndex, type Genesis, type Level, type MachineSnapshot, SERVICES_BYTES_MAX } from "@quorate/core";
import type { OpenBackup } from "@quorate/server";
import { StorageError } from "../disk/log/storage-error.ts";

const FORMAT = "quorate-backup-4";
const LENGTH_BYTES = 4;
const HASH_BYTES = 32;
const HEAD_BYTES_MAX = 4096 + SERVICES_BYTES_MAX;

export interface BackupFacts {
  readonly cluster: string;
  /** The last commit that the state reflects. */
  readonly index: CommitIndex;
  /** ISO 8601. */
  readonly time: string;
  /** From the genesis. The state is valid only with these data. */
  readonly services?: Genesis["services"];
  /** A cluster that is restored from the backup begins with this feature level. */
  readonly level: Level;
}

/** Closing the backup closes the snapshot. */
export function openBackup(
  snapshot: MachineSnapshot,
  { clusterId: cluster, services }: Pick<Genesis, "clusterId" | "services">,
): OpenBackup {
  const { index } = snapshot;
  const bytes = backupBytes(snapshot, { cluster, index, time: new Date().toISOString(), services });
  return { index, bytes, close: () => snapshot.close() };
}

/** The bytes of a backup. Reads the snapshot piece by piece. */
export function* backupBytes(snapshot: MachineSnapshot, facts: Omit<BackupFacts, "level">): Generator<Uint8Array> {
  const hash = createHash("sha256");
  const hashed = (bytes: Buffer): Buffer => {
    hash.update(bytes);
    return bytes;
  };
  yield hashed(Buffer.from(`${JSON.stringify({ format: FORMAT, ...facts, level: snapshot.level })}\n`));
  for (const piece of snapshot.pieces) yield hashed(Buffer.concat([lengthOf(piece.length), piece]));
  yield hashed(lengthOf(0));
  yield hash.digest();
}

function lengthOf(bytes: number): Buffer {
  const length = Buffer.alloc(LENGTH_BYTES);
  length.writeUInt32BE(bytes);
  return length;
}

export interface Backup {
  readonly facts: BackupFacts;
  /** SHA-256 of the file, as hex. */
  readonly hash: string;
  readonly bytes: number;
}

/** Reads a whole backup and checks it. Throws a `StorageError` if it is incomplete, corrupt or empty. */
export async function checkBackup(path: string): Promise<Backup> {
  const file = await open(path, "r");
  try {
    const { size } = await file.stat();
    const hash = createHash("sha256");
    const head = await readHead(file, path);
    const end = size - HASH_BYTES;
    await hashRange(file, hash, end);
    const expected = Buffer.alloc(HASH_BYTES);
    await file.read(expected, 0, HASH_BYTES, Math.max(0, end));
    if (end <= 0 || !hash.digest().equals(expected)) throw corrupt(path, "it is incomplete or was changed");
    if (end === head.end + LENGTH_BYTES) throw corrupt(path, "it contains no data");
    return { facts: head.facts, hash: expected.toString("hex"), bytes: size };
  } finally {
    await file.close();
  }
}

async function hashRange(file: FileHandle, hash: Hash, end: number): Promise<void> {
  const buffer = Buffer.alloc(1024 * 1024);
  for (let at = 0; at < end; ) {
    const { bytesRead } = await file.read(buffer, 0, Math.min(buffer.length, end - at), at);
    if (bytesRead === 0) return;
    hash.update(buffer.subarray(0, bytesRead));
    at += bytesRead;
  }
}

async function readHead(
  file: FileHandle,
  path: string,
): Promise<{ readonly facts: BackupFacts; readonly end: number }> {
  const buffer = Buffer.alloc(HEAD_BYTES_MAX);
  const { bytesRead } = await file.read(buffer, 0, HEAD_BYTES_MAX, 0);
  const end = buffer.subarray(0, bytesRead).indexOf("\n");
  try {
    const { format, ...facts } = JSON.parse(buffer.toString("utf8", 0, end));
    if (format === FORMAT) return { facts, end: end + 1 };
  } catch {}
  throw corrupt(path, "it does not begin as a backup of this version does");
}

/** The pieces of a backup that was checked. */
export function* backupPieces(path: string): Generator<Uint8Array> {
  const file = openSync(path, "r");
  try {
    const read = (length: number, at: number): Buffer => {
      const bytes = Buffer.alloc(length);
      if (readSync(file, bytes, 0, length, at) < length) throw corrupt(path, "it is incomplete");
      return bytes;
    };
    const head = Buffer.alloc(HEAD_BYTES_MAX);
    readSync(file, head, 0, HEAD_BYTES_MAX, 0);
    for (let at = head.indexOf("\n") + 1; ; ) {
      const length = read(LENGTH_BYTES, at).readUInt32BE();
      if (length === 0) return;
      yield read(length, at + LENGTH_BYTES);
      at += LENGTH_BYTES + length;
    }
  } finally {
    closeSync(file);
  }
}

function corrupt(path: string, why: string): StorageError {
  return new StorageError("corruption", `${path} cannot be used as a backup: ${why}`);
}
