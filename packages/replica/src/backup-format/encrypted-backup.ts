// Encrypts the bytes of a backup with the secret stream of libsodium, which detects changed, moved and missing frames.
//
// The first line names the key. The first frame is the header of the stream. The hash at the end lets a program without the key
// check that a copy is complete.
import { createHash } from "node:crypto";
import { viaDraft } from "../base/draft.ts";
import { StorageError } from "../base/storage-error.ts";
import { writeStream } from "../base/write-stream.ts";
import { deriveKey, type EncryptionKey, type EncryptionKeys, findKey } from "../crypto/encryption-key.ts";
import { sodium } from "../crypto/sodium.ts";
import { ByteReader, fileChunks } from "./byte-reader.ts";
import {
  changed,
  checkHash,
  corrupt,
  frameOf,
  HASH_BYTES,
  PADDING_BYTES_MAX,
  parseHead,
  takeFrame,
} from "./framing.ts";

const FORMAT = "quorate-encrypted-backup-1";
const HEAD_BYTES_MAX = 256;
const FRAME_BYTES = 1024 * 1024;

class Encryptor {
  /**
   * The first bytes of the encrypted file: a line of JSON with the file format and the id of the encryption key, followed by the
   * header of libsodium's encrypted stream.
   */
  readonly start: Buffer;
  readonly #hash = createHash("sha256");
  readonly #state = Buffer.alloc(sodium().crypto_secretstream_xchacha20poly1305_STATEBYTES);

  constructor(key: EncryptionKey) {
    const header = Buffer.alloc(sodium().crypto_secretstream_xchacha20poly1305_HEADERBYTES);
    sodium().crypto_secretstream_xchacha20poly1305_init_push(this.#state, header, deriveKey(key, "backup"));
    this.start = Buffer.concat([Buffer.from(`${JSON.stringify({ format: FORMAT, key: key.id })}\n`), frameOf(header)]);
    this.#hash.update(this.start);
  }

  *push(bytes: Uint8Array): Generator<Buffer> {
    const tag = sodium().crypto_secretstream_xchacha20poly1305_TAG_MESSAGE;
    for (let at = 0; at < bytes.length; at += FRAME_BYTES) yield this.#frame(bytes.subarray(at, at + FRAME_BYTES), tag);
  }

  end(): Buffer {
    const last = this.#frame(Buffer.alloc(0), sodium().crypto_secretstream_xchacha20poly1305_TAG_FINAL);
    return Buffer.concat([last, this.#hash.digest()]);
  }

  #frame(plain: Uint8Array, tag: number): Buffer {
    const message = Buffer.allocUnsafe(plain.length + sodium().crypto_secretstream_xchacha20poly1305_ABYTES);
    sodium().crypto_secretstream_xchacha20poly1305_push(this.#state, message, plain, null, tag);
    const frame = frameOf(message);
    this.#hash.update(frame);
    return frame;
  }
}

export function* encryptBackup(bytes: Iterable<Uint8Array>, key: EncryptionKey): Generator<Uint8Array> {
  const encryptor = new Encryptor(key);
  yield encryptor.start;
  for (const chunk of bytes) yield* encryptor.push(chunk);
  yield encryptor.end();
}

/**
 * Yields the chunks of a byte stream, but joins the first chunks until they contain the whole first line. That joined chunk is
 * yielded as both `chunk` and `head`.
 */
async function* withWholeHead(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<{ chunk: Uint8Array; head?: Buffer }> {
  let head: Buffer | undefined = Buffer.alloc(0);
  for await (const chunk of bytes) {
    if (head === undefined) yield { chunk };
    else if ((head = Buffer.concat([head, chunk])).includes("\n") || head.length >= HEAD_BYTES_MAX) {
      yield { chunk: head, head };
      head = undefined;
    }
  }
}

/** Encrypts a backup that is downloaded from a replica, unless the replica has already encrypted it. */
export async function* encryptDownload(
  bytes: AsyncIterable<Uint8Array>,
  key: EncryptionKey,
): AsyncGenerator<Uint8Array> {
  let encryptor: Encryptor | undefined;
  for await (const { chunk, head } of withWholeHead(bytes)) {
    if (head !== undefined && keyIdIn(head) === undefined) yield (encryptor = new Encryptor(key)).start;
    yield* encryptor?.push(chunk) ?? [chunk];
  }
  if (encryptor !== undefined) yield encryptor.end();
}

/**
 * Passes an encrypted backup through unchanged, and throws before the first byte of an unencrypted backup. `name` identifies the
 * backup in that error.
 */
export async function* onlyEncrypted(bytes: AsyncIterable<Uint8Array>, name: string): AsyncGenerator<Uint8Array> {
  for await (const { chunk, head } of withWholeHead(bytes)) {
    if (head !== undefined && keyIdIn(head) === undefined) throw notEncrypted(name);
    yield chunk;
  }
}

const notEncrypted = (name: string): StorageError =>
  new StorageError(
    "corruption",
    `${name} is not an encrypted backup, so the key cannot show that it is yours. If you trust the file, encrypt it first: quorate encryption backups --plain --encryption-file KEY FILE`,
  );

function keyIdIn(start: Buffer): string | undefined {
  const { format, key } = parseHead(start.subarray(0, start.indexOf("\n") + 1));
  return format === FORMAT ? String(key) : undefined;
}

/** Returns the id of the key that encrypts a backup file, or undefined if the file is not an encrypted backup. */
export function backupKeyId(path: string): string | undefined {
  const [start] = fileChunks(path);
  return start && keyIdIn(start.subarray(0, HEAD_BYTES_MAX));
}

/** Checks without the key that an encrypted backup is complete. */
export async function checkEncryptedBackup(path: string): Promise<void> {
  using reader = new ByteReader(fileChunks(path));
  await checkHash(Buffer.alloc(0), reader, path);
}

export interface BackupTrust {
  /**
   * Whether an unencrypted backup is accepted although keys are given. Set it only if the operator or a known hash vouches for
   * the file.
   */
  readonly acceptsPlain?: boolean | undefined;
  /** The expected hash of the backup, in hex. Each read checks it again, because another process can replace the file. */
  readonly hash?: string | undefined;
}

/**
 * Yields the decrypted bytes of a backup file. If keys are given, refuses an unencrypted file unless `acceptsPlain` is set,
 * because anyone who can write to the folder could have made it.
 */
export function plainChunks(
  path: string,
  keys: EncryptionKeys | undefined,
  { acceptsPlain = false, hash }: BackupTrust = {},
): Generator<Buffer, void> {
  const id = backupKeyId(path);
  if (id === undefined && keys !== undefined && !acceptsPlain) throw notEncrypted(path);
  const chunks = id === undefined ? fileChunks(path) : decrypted(fileChunks(path), path, findKey(keys, id, path));
  return hash === undefined ? chunks : withHash(chunks, hash, path);
}

/**
 * Returns the decrypted content of a file that is in memory, under the same rules as `plainChunks`. `refusal` makes the error for
 * a file that cannot be trusted.
 */
export function plainBytes(
  bytes: Buffer,
  path: string,
  keys: EncryptionKeys | undefined,
  refusal: (why: string) => Error,
): Buffer {
  const id = keyIdIn(bytes.subarray(0, HEAD_BYTES_MAX));
  if (id === undefined && keys === undefined) return bytes;
  if (id === undefined)
    throw refusal(
      "it is not encrypted, so the key cannot show that it is yours. If you trust the file, encrypt its backup: quorate encryption backups --plain",
    );
  const key = findKey(keys, id, path);
  function* chunks(): Generator<Buffer, void> {
    yield bytes;
  }
  try {
    return Buffer.concat([...decrypted(chunks(), path, key)]);
  } catch (error) {
    throw error instanceof StorageError ? refusal("it is incomplete or was changed") : error;
  }
}

function* decrypted(chunks: Generator<Buffer, void>, path: string, key: EncryptionKey): Generator<Buffer, void> {
  const library = sodium();
  const added = library.crypto_secretstream_xchacha20poly1305_ABYTES;
  const state = Buffer.alloc(library.crypto_secretstream_xchacha20poly1305_STATEBYTES);
  const tag = Buffer.alloc(1);
  const authentic = <Result>(decrypt: () => Result): Result => {
    try {
      return decrypt();
    } catch {
      throw changed(path);
    }
  };
  using reader = new ByteReader(chunks);
  reader.takeLine(HEAD_BYTES_MAX);
  const header = takeFrame(reader, path, HEAD_BYTES_MAX);
  authentic(() => library.crypto_secretstream_xchacha20poly1305_init_pull(state, header, deriveKey(key, "backup")));
  while (tag[0] !== library.crypto_secretstream_xchacha20poly1305_TAG_FINAL) {
    const message = takeFrame(reader, path, FRAME_BYTES + added);
    const plain = Buffer.allocUnsafe(Math.max(0, message.length - added));
    authentic(() => library.crypto_secretstream_xchacha20poly1305_pull(state, plain, tag, message, null));
    yield plain;
  }
  const certificate = reader.take(PADDING_BYTES_MAX + HASH_BYTES + 1);
  const padding = certificate.subarray(0, -HASH_BYTES);
  if (certificate.length < HASH_BYTES || padding.length > PADDING_BYTES_MAX || padding.some((byte) => byte !== 0))
    throw changed(path);
}

/**
 * Passes the chunks of a backup through, and throws before the last chunk if the backup's hash is not `expected`. So if an
 * attacker has replaced the file, a caller that encrypts the chunks never produces a complete, valid backup from it.
 */
function* withHash(chunks: Generator<Buffer, void>, expected: string, path: string): Generator<Buffer, void> {
  using reader = new ByteReader(chunks);
  const hash = createHash("sha256");
  for (const chunk of reader.takeUntil(HASH_BYTES)) {
    hash.update(chunk);
    yield chunk;
  }
  const digest = hash.digest();
  if (digest.toString("hex") !== expected) throw corrupt(path, `its hash is not ${expected}`);
  yield digest;
}

/**
 * Re-encrypts a backup file with the current encryption key, which is the first one in `keys`, and replaces the file atomically.
 * Returns false if the file already uses that key.
 */
export async function reencryptBackup(path: string, keys: EncryptionKeys, trust?: BackupTrust): Promise<boolean> {
  if (backupKeyId(path) === keys[0].id) return false;
  const bytes = encryptBackup(plainChunks(path, keys, trust), keys[0]);
  await viaDraft(path, (draft) => writeStream(draft, bytes));
  return true;
}
