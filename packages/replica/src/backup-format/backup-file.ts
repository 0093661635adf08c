// The format of a backup file: a line of JSON that describes the backup, the pieces of the state, each with a length prefix, and
// a SHA-256 hash of all that.
import { createHash } from "node:crypto";
import { stat } from "node:fs/promises";
import type { CommitIndex, Genesis, Level, MachineSnapshot } from "@quorate/core";
import type { OpenBackup } from "@quorate/server";
import type { EncryptionKeys } from "../crypto/encryption-key.ts";
import { ByteReader } from "./byte-reader.ts";
import { type BackupTrust, encryptBackup, plainChunks } from "./encrypted-backup.ts";
import { checkHash, corrupt, frameOf, HEAD_BYTES_MAX, LENGTH_BYTES, parseHead, takeFrame } from "./framing.ts";

const FORMAT = "quorate-backup-4";

export interface BackupFacts {
  readonly cluster: string;
  /** The last commit that the state reflects. */
  readonly index: CommitIndex;
  /** The time at which the backup was made, in ISO 8601 format. */
  readonly time: string;
  /**
   * The initial data of the services, from the genesis. The backed-up state is valid only in a cluster whose genesis has the same
   * data.
   */
  readonly services?: Genesis["services"];
  /** The feature level of the state. A cluster that is restored from the backup begins with this level. */
  readonly level: Level;
  /**
   * The limit for the size of a value, from the genesis. A cluster that is restored from the backup has the same limit by
   * default.
   */
  readonly valueBytesMax: number;
  /** Whether the backed-up state has users, but no administrator with a signing key, which a cluster in Byzantine mode needs. */
  readonly lacksKeyAdministrator?: boolean;
  /** Whether the backed-up state remembers that it had scheduled backups. */
  readonly expectsBackups?: boolean;
}

/**
 * Opens a backup of a snapshot, as a stream of bytes. If `keys` are given, the first key encrypts the bytes. Closing the backup
 * closes the snapshot.
 */
export function openBackup(
  snapshot: MachineSnapshot,
  { expectsBackups, lacksKeyAdministrator }: Required<Pick<BackupFacts, "expectsBackups" | "lacksKeyAdministrator">>,
  { clusterId: cluster, limits, services }: Pick<Genesis, "clusterId" | "limits" | "services">,
  keys?: EncryptionKeys,
): OpenBackup {
  const { index } = snapshot;
  const bytes = backupBytes(snapshot, {
    cluster,
    index,
    time: new Date().toISOString(),
    services,
    valueBytesMax: limits.valueBytesMax,
    lacksKeyAdministrator,
    expectsBackups,
  });
  return { index, bytes: keys === undefined ? bytes : encryptBackup(bytes, keys[0]), close: () => snapshot.close() };
}

/** Generates the bytes of an unencrypted backup, reading the snapshot piece by piece. */
export function* backupBytes(snapshot: MachineSnapshot, facts: Omit<BackupFacts, "level">): Generator<Uint8Array> {
  const hash = createHash("sha256");
  const hashed = (bytes: Buffer): Buffer => {
    hash.update(bytes);
    return bytes;
  };
  yield hashed(Buffer.from(`${JSON.stringify({ format: FORMAT, ...facts, level: snapshot.level })}\n`));
  for (const piece of snapshot.pieces) yield hashed(frameOf(piece));
  yield hashed(frameOf(new Uint8Array(0)));
  yield hash.digest();
}

export interface Backup {
  readonly facts: BackupFacts;
  /** The SHA-256 hash of the backup's unencrypted content, as hex. */
  readonly hash: string;
  readonly bytes: number;
}

/** Reads a whole backup and checks it. Throws a `StorageError` if it is incomplete, corrupt or empty, or does not fit the keys. */
export async function checkBackup(path: string, keys?: EncryptionKeys, trust?: BackupTrust): Promise<Backup> {
  using reader = new ByteReader(plainChunks(path, keys, trust));
  const line = reader.takeLine(HEAD_BYTES_MAX);
  const { format, ...facts } = parseHead(line);
  if (format !== FORMAT) throw corrupt(path, "it does not begin as a backup of this version does");
  const { bytes, hash } = await checkHash(line, reader, path);
  if (bytes === LENGTH_BYTES) throw corrupt(path, "it contains no data");
  return { facts: facts as unknown as BackupFacts, hash, bytes: (await stat(path)).size };
}

/** Yields the pieces of the state from a backup file that has passed `checkBackup`. */
export function* backupPieces(path: string, keys?: EncryptionKeys, trust?: BackupTrust): Generator<Uint8Array> {
  using reader = new ByteReader(plainChunks(path, keys, trust));
  reader.takeLine(HEAD_BYTES_MAX);
  for (let piece = takeFrame(reader, path); piece.length > 0; piece = takeFrame(reader, path)) yield piece;
  // The hash is checked at the end of the file.
  for (const _ of reader.takeUntil(0));
}
