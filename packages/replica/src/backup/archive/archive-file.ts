// The format of an archive file: a line of JSON, the encoded commits, and a SHA-256 hash of both. It is encrypted like a backup.
//
// The first line has the name of the file and the hash of the previous file. So a reader detects a file that was renamed, moved or
// replaced. The hashes cover the plain content, so a file can move to another key.
import { createHash } from "node:crypto";
import { type CommitIndex, type Digest, type Millis, Reader, readSkips, Writer, writeSkips } from "@quorate/core";
import { type Commit, type CommittedBlock, isPayload } from "@quorate/engine";
import type { Reply } from "@quorate/machine";
import { listOf } from "@quorate/server";
import { z } from "zod";
import { encryptBackup, plainBytes } from "../../backup-format/encrypted-backup.ts";
import { HASH_BYTES, parseHead } from "../../backup-format/framing.ts";
import { StorageError } from "../../base/storage-error.ts";
import type { EncryptionKeys } from "../../crypto/encryption-key.ts";
import type { BackupPlace, PlaceEntry } from "../backup-places.ts";
import type { Decisions } from "./decisions.ts";

const FORMAT = "quorate-archive-1";
/** The size of the commits that may wait in memory for one place. It is also the limit for one commit. */
export const WAITING_BYTES_MAX: number = 128 * 1024 * 1024;
const FILE_BYTES_MAX = WAITING_BYTES_MAX + 1024 * 1024;
const DIGEST_BYTES_MAX = 64;
/** The number of other bytes that the buffer of an encoded commit may have. */
const SHARED_BYTES_MAX = 1024;

export interface ArchivedCommit extends Omit<Commit, "blocks" | keyof Decisions>, Decisions {
  /** The Unix time by which a restore selects the commit. See `CommitRecorder`. */
  readonly unixTime: Millis;
  readonly blocks: readonly Pick<CommittedBlock, "aheadMs" | "author" | "commands" | "payload" | "time">[];
  /** The positions of the commands whose reply was an error, counted through all blocks. */
  readonly failed: readonly number[];
  /** The digest of the state after the commit, if the replica has computed one. */
  readonly stateDigest: Digest | undefined;
}

export interface FileHead {
  /** The archive folder and the name of the file, joined by a slash. */
  readonly name: string;
  readonly cluster: string;
  /** The hash of the previous file, as hex. It is empty in file 0 after a gap. */
  readonly previous: string;
  /** The version of Quorate that has applied the commits, and its `COUNTS`. */
  readonly version: string;
  readonly counts: string;
  /** The facts of the folder's backup whose change starts a new backup. See `CommitRecorder.basis`. */
  readonly basis: string;
  /** The digest of the state after the last commit of the file, if that commit has none itself. File 0 always has it. */
  readonly digest?: Digest | undefined;
  /** The text of the genesis file, and the names of the state machine's modules. Only file 0 has them. */
  readonly start?: { readonly genesis: string; readonly modules: readonly string[] } | undefined;
}

const WORD = z.string().regex(/^[\w.+ -]{0,200}$/);
const HEAD = z.object({
  name: z.string().regex(/^[\w./-]{0,200}$/),
  cluster: WORD,
  previous: WORD,
  version: WORD,
  counts: WORD,
  basis: WORD,
  digest: WORD.optional(),
  start: z.object({ genesis: z.string(), modules: listOf(z.string()) }).optional(),
});

export function failedPositions(replies: readonly (readonly Reply[])[]): readonly number[] {
  const failed: number[] = [];
  let position = 0;
  for (const group of replies)
    for (const { kind } of group) {
      if (kind === "error") failed.push(position);
      position++;
    }
  return failed;
}

export function encodeCommit(commit: ArchivedCommit): Uint8Array {
  const { blocks, failed, skips } = commit;
  const writer = new Writer(blocks.reduce((sum, { payload }) => sum + 24 + payload.length, 96 + 3 * failed.length));
  for (const value of [commit.index, commit.time, commit.unixTime]) writer.varint(value);
  writer.sizedHex(commit.digest);
  writer.sizedHex(commit.stateDigest ?? "");
  writer.flag(commit.endsEpoch);
  writer.flag(commit.hasCounterDecided);
  writeSkips(writer, skips);
  writer.varint(failed.length);
  for (const position of failed) writer.varint(position);
  writer.varint(blocks.length);
  for (const { aheadMs, author, commands, payload, time } of blocks) {
    for (const value of [author, time, aheadMs, commands]) writer.varint(value);
    writer.sized(payload);
  }
  const bytes = writer.written();
  // A small commit shares its buffer with other data, which it would keep in memory while it waits.
  return bytes.buffer.byteLength > bytes.length + SHARED_BYTES_MAX ? bytes.slice() : bytes;
}

/** Decodes the commits of a file, which must follow the commit `after`. Returns undefined if the bytes are malformed. */
export function decodeCommits(bytes: Uint8Array, after: CommitIndex): readonly ArchivedCommit[] | undefined {
  const reader = new Reader(bytes);
  const readList = <Item>(itemBytesMin: number, read: () => Item): Item[] =>
    Array.from({ length: reader.count(bytes.length, itemBytesMin) }, read);
  const commits: ArchivedCommit[] = [];
  while (reader.remaining > 0) {
    const commit: ArchivedCommit = {
      index: reader.varint(),
      time: reader.varint(),
      unixTime: reader.varintUpTo(2 ** 48, "bad-number"),
      digest: reader.sizedHex(DIGEST_BYTES_MAX),
      stateDigest: reader.sizedHex(DIGEST_BYTES_MAX) || undefined,
      endsEpoch: reader.flag(),
      hasCounterDecided: reader.flag(),
      skips: readSkips(reader),
      failed: readList(1, () => reader.varint()),
      blocks: readList(5, () => ({
        author: reader.varint(),
        time: reader.varint(),
        aheadMs: reader.varint(),
        commands: reader.varint(),
        payload: reader.sized(bytes.length),
      })),
    };
    if (commit.index !== after + commits.push(commit)) return undefined;
    if (!commit.blocks.every(({ commands, payload }) => isPayload(payload, commands))) return undefined;
  }
  return reader.failure === undefined ? commits : undefined;
}

/** Returns the bytes of a file, which the first of `keys` encrypts, and the hash of its plain content. */
export function encodeFile(
  head: FileHead,
  commits: readonly Uint8Array[],
  keys: EncryptionKeys | undefined,
): { readonly bytes: Uint8Array; readonly hash: string } {
  const line = Buffer.from(`${JSON.stringify({ format: FORMAT, ...head })}\n`);
  const plain = Buffer.concat([line, ...commits, Buffer.alloc(HASH_BYTES)]);
  const hash = createHash("sha256").update(plain.subarray(0, -HASH_BYTES)).digest();
  plain.set(hash, plain.length - HASH_BYTES);
  const bytes = keys === undefined ? plain : Buffer.concat([...encryptBackup([plain], keys[0])]);
  return { bytes, hash: hash.toString("hex") };
}

export interface ArchiveFile {
  readonly head: FileHead;
  /** The encoded commits. */
  readonly body: Uint8Array;
  readonly hash: string;
}

export const unusable = (path: string, why: string): StorageError =>
  new StorageError("corruption", `the archive file ${path} cannot be used: ${why}`);

/** Reads the file `entry` of the archive folder `folder` in `place`, and checks its hash and its name. */
export async function readFile(
  place: BackupPlace,
  folder: string,
  entry: PlaceEntry,
  keys: EncryptionKeys | undefined,
): Promise<ArchiveFile> {
  const path = place.below(folder).locate(entry.name);
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of place.below(folder).read(entry)) {
    chunks.push(chunk);
    if ((bytes += chunk.length) > FILE_BYTES_MAX) throw unusable(path, "it is larger than any archive file");
  }
  const file = decodeFile(Buffer.concat(chunks), path, keys);
  if (file.head.name !== `${folder}/${entry.name}`) throw unusable(path, `it was written as ${file.head.name}`);
  return file;
}

/** Decrypts and checks the bytes of a file. `path` names the file in errors. */
export function decodeFile(bytes: Buffer, path: string, keys: EncryptionKeys | undefined): ArchiveFile {
  const plain = plainBytes(bytes, path, keys, (why) => unusable(path, why));
  const content = plain.subarray(0, -HASH_BYTES);
  const hash = createHash("sha256").update(content).digest();
  if (!hash.equals(plain.subarray(content.length))) throw unusable(path, "it is incomplete or was changed");
  const lineEnd = content.indexOf("\n") + 1;
  const fields = parseHead(content.subarray(0, lineEnd));
  const version = WORD.safeParse(fields["version"]).data;
  if (fields["format"] !== FORMAT && version !== undefined)
    throw new StorageError("version", `the archive file ${path} has another format; use Quorate ${version}`);
  const head = HEAD.safeParse(fields).data;
  if (head === undefined) throw unusable(path, "it does not begin as an archive file does");
  return { head, body: content.subarray(lineEnd), hash: hash.toString("hex") };
}
