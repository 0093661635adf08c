// `meta.json`: the cluster that a data directory belongs to, and how its log started. The file is replaced atomically.
//
// Only `createDataDirectory` can start a new history. `begun` is durable before the replica sends its first message,
// so a directory with `begun` but without a log has lost it.
import { join } from "node:path";
import { crc32 } from "node:zlib";
import { FORMAT_VERSION, toHex } from "@quorate/core";
import { StorageError } from "../../base/storage-error.ts";
import type { StoredKeys } from "../../crypto/data-keys.ts";
import { type Files, readAll } from "./files.ts";

export interface ClusterIdentity {
  readonly genesisHash: Uint8Array;
  readonly clusterId: string;
}

export interface Meta {
  readonly incarnation: number;
  /** The origin of the log: `fresh` for the first log of a new cluster, or `amnesia` for a log that replaces a lost one. */
  readonly born: "fresh" | "amnesia";
  /**
   * The id that distinguishes this block log from the other logs that the member has had; elsewhere it is called the directory
   * id. It is empty for the first log of a new cluster (`born` is `fresh`), and otherwise random.
   */
  readonly id: string;
  /** Whether the block log has been opened before. If so, a missing log means that it was lost. */
  readonly begun: boolean;
  /** The directory's encrypted data keys, if it uses encryption. They are durable before anything is encrypted with them. */
  readonly encryption?: StoredKeys | undefined;
}

/**
 * Returns the format version of encrypted data. It differs from the plain version, so that builds without encryption refuse the
 * data.
 */
export const encryptedVersion = (version: number): string => `${version} with encryption`;

const NAME = "meta.json";
const TEMPORARY_NAME = "meta.tmp";

/**
 * Reads the `meta.json` of a data directory. Returns undefined if there is none. Throws if it belongs to another cluster or
 * version.
 */
export async function readMeta(files: Files, directory: string, cluster: ClusterIdentity): Promise<Meta | undefined> {
  if (!(await files.list(directory)).includes(NAME)) return undefined;
  const path = join(directory, NAME);
  const file = await files.open(path);
  const bytes = await readAll(file);
  file.close();
  const { sum, ...content } = parse(bytes.toString("utf8"), path);
  if (sum !== sumOf(content)) throw corrupt(path);
  const encryption = content["encryption"] as StoredKeys | undefined;
  if (content["formatVersion"] !== formatOf(encryption)) {
    const found = String(content["formatVersion"]);
    throw new StorageError("version", `${path} has format ${found}, but this program reads ${FORMAT_VERSION}`);
  }
  if (content["genesisHash"] !== toHex(cluster.genesisHash) || content["clusterId"] !== cluster.clusterId) {
    throw new StorageError(
      "configuration",
      `${directory} belongs to cluster ${String(content["clusterId"])}, not to ${cluster.clusterId} with this genesis; check the path`,
    );
  }
  return {
    incarnation: Number(content["incarnation"]),
    born: content["born"] === "fresh" ? "fresh" : "amnesia",
    id: String(content["id"]),
    begun: content["begun"] === true,
    ...(encryption && { encryption }),
  };
}

export async function writeMeta(files: Files, directory: string, cluster: ClusterIdentity, meta: Meta): Promise<void> {
  const content = {
    formatVersion: formatOf(meta.encryption),
    clusterId: cluster.clusterId,
    genesisHash: toHex(cluster.genesisHash),
    ...meta,
  };
  const file = await files.create(join(directory, TEMPORARY_NAME));
  try {
    file.write(Buffer.from(`${JSON.stringify({ ...content, sum: sumOf(content) }, undefined, 2)}\n`), 0);
    await file.sync();
  } finally {
    file.close();
  }
  await files.rename(join(directory, TEMPORARY_NAME), join(directory, NAME));
  await files.syncDirectory(directory);
}

function formatOf(encryption: StoredKeys | undefined): number | string {
  return encryption === undefined ? FORMAT_VERSION : encryptedVersion(FORMAT_VERSION);
}

function parse(text: string, path: string): Record<string, unknown> {
  try {
    const value: unknown = JSON.parse(text);
    if (typeof value === "object" && value !== null) return value as Record<string, unknown>;
  } catch (cause) {
    throw corrupt(path, cause);
  }
  throw corrupt(path);
}

function sumOf(content: Record<string, unknown>): number {
  return crc32(JSON.stringify(content));
}

function corrupt(path: string, cause?: unknown): StorageError {
  const todo = "restore it, or empty the directory to recover from the other replicas";
  return new StorageError("corruption", `${path} is corrupt; ${todo}`, cause);
}
