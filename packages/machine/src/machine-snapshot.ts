// Creates and restores snapshots. A snapshot contains all entries of the store in order, in pieces of limited size. Its
// digest covers the content, so the receiver verifies all of it before it replaces its own state. The transport may
// split the bytes differently.
import type { CommitIndex, Digest, Level, MachineSnapshot, Millis } from "@quorate/core";
import { packMeta, unpackMeta } from "./accounts/meta.ts";
import { type ByteString, byteString, bytesOf } from "./base/byte-string.ts";
import { DEFAULT_CONFIG } from "./base/config.ts";
import { META_KEY, USED_BYTES_KEY, USED_STEPS_KEY } from "./base/layout.ts";
import { sized, Unpacker } from "./base/packing.ts";
import { LEVELS_KEY, levelIn } from "./cluster/levels.ts";
import { MEMBERS_KEY } from "./cluster/members.ts";
import type { ContentHash, Digester } from "./store/digester.ts";
import { contentOf, DIGESTS_KEY, type Digesters, packDigests, readDigests, stateDigest } from "./store/digests.ts";
import {
  type Entry,
  pagesOf,
  STORE_KEY_BYTES_MAX,
  type Store,
  type StoreReader,
  type StoreReplacement,
  type StoreSnapshot,
} from "./store/store.ts";

const PIECE_BYTES = 64 * 1024;
/**
 * The rate at which a cluster that is restored from a backup converts the current time into its first fencing token: this many
 * tokens for each millisecond since `TOKENS_SINCE`. No cluster grants tokens this fast, so the first token is above all that the
 * old cluster has granted.
 */
const TOKENS_PER_MS = 100;
/**
 * 1 January 2026. A cluster that is restored from a backup derives its first fencing token from the time that has passed since
 * this date. Counting from 1970 would make the tokens longer.
 */
const TOKENS_SINCE: Millis = 1_767_225_600_000;
/**
 * The number that is added to the last fencing token of a backup to get the first token of the restored cluster. Normally that
 * first token is derived from the clock instead. This number is used only if the clock is so far behind that its token would not
 * exceed the backup's.
 */
const TOKENS_SKIPPED = 1_000_000_000;

/** The error for a snapshot that is corrupt or does not match the expected digest. */
export class SnapshotError extends Error {
  override readonly name: string = "SnapshotError";
  readonly code: string;

  constructor(code: "snapshot-malformed" | "snapshot-mismatch", message: string) {
    super(message);
    this.code = code;
  }
}

export function snapshotOf(store: Store, digest: Digest, level: Level): MachineSnapshot {
  const snapshot = store.snapshot();
  return {
    level,
    index: snapshot.index,
    digest,
    pieces: { [Symbol.iterator]: () => piecesFrom(snapshot, new Uint8Array(0)) },
    piecesFrom: (key) => piecesFrom(snapshot, key),
    close: () => snapshot.close(),
  };
}

/**
 * Checks the integrity of a snapshot of the store: hashes all its entries, and returns whether the result equals the hash that is
 * stored with them. It yields after each page, and does not block writers.
 */
export function* verify(snapshot: StoreSnapshot, digesters: Digesters): Generator<undefined, boolean> {
  const digests = readDigests(snapshot.get(DIGESTS_KEY), digesters);
  const content = contentOf(digesters, digests);
  for (const page of pagesOf(snapshot, "")) {
    for (const [key, value] of page) if (key !== DIGESTS_KEY) content.add(content.hash(key, value));
    yield;
  }
  // The index is not part of the content hash. A wrong index would repeat or skip commits.
  return digests.index === snapshot.index && digests.content === content.value();
}

/**
 * Yields the store's entries from the key `from` on, encoded and joined into the pieces of a snapshot. An entry is never split,
 * so a large value makes a large piece. `from` may come from a peer; if it is too long to be a key of a store, nothing is
 * yielded.
 */
export function* piecesFrom(reader: StoreReader, from: Uint8Array): Generator<Uint8Array> {
  if (from.length > STORE_KEY_BYTES_MAX) return;
  let piece = "";
  for (const page of pagesOf(reader, byteString(from))) {
    for (const [key, value] of page) {
      piece += sized(key) + sized(value);
      if (piece.length < PIECE_BYTES) continue;
      yield bytesOf(piece);
      piece = "";
    }
  }
  if (piece !== "") yield bytesOf(piece);
}

/**
 * Restores a store from the pieces of a snapshot, which it takes one after the other. The store does not change before `finish`.
 */
export class Restoration {
  readonly #digesters: Digesters;
  #content: ContentHash;
  readonly #replacement: StoreReplacement;
  readonly #reader = new EntryReader();
  readonly #checkLevel: (level: Level) => void;
  #digests: ByteString | undefined;
  #levels: ByteString | undefined;

  constructor(store: Store, digesters: Digesters, checkLevel: (level: Level) => void) {
    this.#checkLevel = checkLevel;
    this.#digesters = digesters;
    this.#content = digesters[0].content();
    this.#replacement = store.replace();
  }

  write(piece: Uint8Array): void {
    const entries = this.#reader.read(piece);
    for (const [key, value] of entries) {
      if (key < DIGESTS_KEY)
        throw new SnapshotError("snapshot-malformed", "a key of the snapshot precedes its digests");
      if (key.length > STORE_KEY_BYTES_MAX)
        throw new SnapshotError("snapshot-malformed", "a key of the snapshot is too long for a store");
      if (key === LEVELS_KEY) this.#levels = value;
      if (key === DIGESTS_KEY) {
        this.#digests = value;
        this.#content = parseOrThrow(() => contentOf(this.#digesters, readDigests(value, this.#digesters)));
      } else this.#content.add(this.#content.hash(key, value));
    }
    this.#replacement.add(entries);
  }

  /** Replaces the content of the store. Throws a `SnapshotError` if the pieces are not the expected snapshot. */
  finish({ digest, index }: { readonly index: CommitIndex; readonly digest: Digest }): void {
    this.#reader.end();
    const record = parseOrThrow(() => readDigests(this.#digests, this.#digesters));
    const matches = record.content === this.#content.value() && record.index === index;
    if (!matches || stateDigest(this.#digesters, record) !== digest) {
      throw new SnapshotError(
        "snapshot-mismatch",
        `the snapshot of commit ${index} does not match the digest ${digest}; fetch it from another replica`,
      );
    }
    // Check the level only after the digest, because a false snapshot must not stop the replica.
    this.#checkLevel(levelIn(this.#levels) ?? 0);
    this.#replacement.finish(index);
  }

  /** Discards the received pieces. Call it instead of `finish`, or when `finish` has failed. */
  abort(): void {
    this.#replacement.abort();
  }
}

/**
 * The keys of the records that are left out when a backup is restored as a new cluster. They include the records of how much of
 * its rate limit each member has used. Otherwise a new member would inherit the usage of the old member with the same number.
 */
const OF_OLD_CLUSTER: ReadonlySet<string> = new Set([
  DIGESTS_KEY,
  MEMBERS_KEY,
  LEVELS_KEY,
  USED_STEPS_KEY,
  USED_BYTES_KEY,
]);

/**
 * Returns the fencing token from which a restored cluster continues. It is derived from the time of the restore, and not just
 * from `last`, the last token in the backup. The old cluster, or an earlier restore, may have granted tokens above `last`, and
 * external systems that have seen such a token refuse all lower ones.
 */
function firstFence(last: number, restoredAt: Millis): number {
  const ofClock = TOKENS_PER_MS * (restoredAt - TOKENS_SINCE);
  return ofClock > last ? ofClock : last + TOKENS_SKIPPED;
}

/** Restores a snapshot as the first state of a new cluster, by running `restoreInSteps` to its end without pausing. */
export function restoreAsNew(...args: Parameters<typeof restoreInSteps>): void {
  for (const _ of restoreInSteps(...args));
}

/**
 * Makes the content of a snapshot the first state of a new cluster, and yields after each piece. Log time and the members begin
 * anew, and the feature level comes from the new genesis.
 */
export function* restoreInSteps(
  store: Store,
  digester: Digester,
  from: Iterable<Uint8Array>,
  restoredAt: Millis = 0,
): Generator<undefined, void> {
  const replacement = store.replace();
  const reader = new EntryReader();
  try {
    const content = digester.content();
    for (const piece of from) {
      const kept = reader.read(piece).flatMap(([key, value]): Entry[] => {
        if (OF_OLD_CLUSTER.has(key)) return [];
        if (key !== META_KEY) return [[key, value]];
        const meta = unpackMeta(value);
        return [
          [
            key,
            packMeta({ ...meta, time: 0, writingUntil: 0, gapUntil: 0, fence: firstFence(meta.fence, restoredAt) }),
          ],
        ];
      });
      for (const [key, value] of kept) content.add(content.hash(key, value));
      replacement.add(kept);
      yield;
    }
    reader.end();
    replacement.add([
      [DIGESTS_KEY, packDigests({ ...readDigests(undefined, [digester, digester]), content: content.value() })],
    ]);
    replacement.finish(0);
  } catch (error) {
    replacement.abort();
    throw error;
  }
}

/** Reads the entries of a snapshot, in order. */
class EntryReader {
  #last = "";
  #rest = "";
  /** The number of bytes that the buffer of unparsed input (`#rest`) must hold before the next entry can be complete. */
  #neededBytes = 0;

  /** Takes the next piece of a snapshot's bytes, and returns the store entries that are now complete. */
  read(piece: Uint8Array): readonly Entry[] {
    this.#rest += byteString(piece);
    // Reading a character would copy all pieces of a large entry again.
    if (this.#rest.length < this.#neededBytes) return [];
    const { entries, end, nextEnd } = completeEntries(this.#rest);
    this.#rest = this.#rest.slice(end);
    this.#neededBytes = nextEnd - end;
    // No command writes such a record, and its pieces would fill the heap.
    if (this.#neededBytes > DEFAULT_CONFIG.recordBytesPerCommand)
      throw new SnapshotError("snapshot-malformed", `an entry of the snapshot has ${this.#neededBytes} bytes`);
    for (const [key] of entries) {
      // An entry that is added 2^n times would not change the sum of the content hash, so duplicate keys are rejected.
      if (key <= this.#last) throw new SnapshotError("snapshot-malformed", "the keys of the snapshot are not in order");
      this.#last = key;
    }
    return entries;
  }

  end(): void {
    if (this.#rest !== "")
      throw new SnapshotError("snapshot-malformed", "the last entry of the snapshot is incomplete");
  }
}

/**
 * Decodes the store entries in a piece of a snapshot, up to the first entry that `bytes` does not contain completely. In the
 * result, `end` is the offset of that incomplete entry, and `nextEnd` is a lower bound for the offset at which it ends.
 */
function completeEntries(bytes: ByteString): {
  readonly entries: Entry[];
  readonly end: number;
  readonly nextEnd: number;
} {
  const entries: Entry[] = [];
  let end = 0;
  for (;;) {
    const value = sizedEnd(bytes, sizedEnd(bytes, end));
    if (value > bytes.length) return { entries, end, nextEnd: value };
    const unpacker = new Unpacker(bytes, end);
    entries.push([unpacker.sized(), unpacker.sized()]);
    end = value;
  }
}

/**
 * Returns the earliest offset at which the length-prefixed string at `from` can end. If the string is incomplete, this is beyond
 * the end of `bytes`.
 */
function sizedEnd(bytes: ByteString, from: number): number {
  let length = 0;
  for (let at = from, scale = 1; at < bytes.length; at++, scale *= 0x80) {
    const byte = bytes.charCodeAt(at);
    length += (byte & 0x7f) * scale;
    if (length > Number.MAX_SAFE_INTEGER)
      throw new SnapshotError("snapshot-malformed", "an entry of the snapshot has an invalid length");
    if (byte < 0x80) return at + 1 + length;
  }
  return Math.max(from, bytes.length) + 1;
}

/**
 * Runs a function that decodes a record of a received snapshot, and converts its exception to a `SnapshotError`. The decoder
 * treats a truncated record as an internal error, which is right for the replica's own store, but in a snapshot the sender may
 * have caused it.
 */
function parseOrThrow<T>(unpack: () => T): T {
  try {
    return unpack();
  } catch (cause) {
    throw new SnapshotError("snapshot-malformed", `a piece of the snapshot is incomplete: ${String(cause)}`);
  }
}
