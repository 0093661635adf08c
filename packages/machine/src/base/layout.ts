// The keys of the records in the store. The first byte is the kind of record:
//
//   !                              digests of the state after the last commit (store/digests.ts)
//   m                              counters of the machine (meta.ts)
//   k keyspace hash48 key          header of a key: type, revision, expiry, body
//   n generation tree node         node of a collection's counted index
//   n generation 0                 value that is too large for its header
//   t key                          revision at which a missing key was removed
//   x ...                          deadlines (deadlines.ts)
//   l revision                     changes of one commit, starting at this revision
//   g sequence                     entry of the garbage list
//   g                              log time until which the garbage list pauses
//   a n name                       user
//   a t hash                       user of a token
//   a r                            number of changes of users
//   a k name                       keys of a user, or the members to which it is bound (guard.ts)
//   a s member cluster             seat of a member that has replaced one of its name
//   b                              the feature level, and the levels of members and observers (levels.ts)
//   c                              the committee, learners and invitations (members.ts)
//   d ...                          records that modules derive from keys (derived-indexes.ts)
//   u tenant kind key              record of a module (accounts/records.ts)
//   o tenant kind key              the same, with an owner
//   q ...                          number and size of these records, by owner (accounts/usage.ts)
//   w                              the work that members have used of their rate limits
//   w b                            the same for bytes
//   w r                            the bytes that all members may write in a second
//   w s                            the scripts whose compilation a member has paid for
//   w t group                      the turns of the sources of work, while some have to wait (run/turns.ts)
//   z ...                          suspended work (suspensions.ts)
//   y ...                          tenants (accounts/tenants.ts)
import { afterPrefix, type ByteString } from "./byte-string.ts";
import { readU48, u48 } from "./packing.ts";

/**
 * The maximum size of a record of the store that counts as small. Only records that hold a large value are longer; the record
 * with a key's type and expiry (its header) never is.
 */
export const SMALL_RECORD_BYTES = 4096;

export const META_KEY = "m";
export const USED_STEPS_KEY = "w";
export const USED_BYTES_KEY = "wb";
export const RATES_KEY = "wr";
export const PAID_SCRIPTS_KEY = "ws";
export const TURNS_KEYS = { background: "wtb", clocks: "wtc", timers: "wtt" } as const;
/**
 * The first byte of the name under which the store keeps the header of a database key. The header is the record with the key's
 * type, revision, expiry and, if it is small, its value.
 */
export const HEADER = "k";

/**
 * Returns the name under which the store keeps the header of a database key, which is the record with the key's type and expiry.
 * Headers are sorted by the hash of the key. The cursor of SCAN is a position in this order, so no write can move a key to the
 * other side of a cursor.
 */
export function headerKey(keyspace: number, key: ByteString): ByteString {
  return HEADER + u48(keyspace) + hash48(key) + key;
}

export const HEADER_KEY_PREFIX_BYTES = 13;

export function keyspacePrefix(keyspace: number): ByteString {
  return HEADER + u48(keyspace);
}

export function generationPrefix(generation: number): ByteString {
  return `n${u48(generation)}`;
}

export function tombstoneKey(key: ByteString): ByteString {
  return `t${key}`;
}

export function logKey(revision: number): ByteString {
  return `l${u48(revision)}`;
}

export function garbageKey(sequence: number): ByteString {
  return `g${u48(sequence)}`;
}

export const GARBAGE_PAUSE_KEY = "g";

/** The end of the range of keys with this prefix. */
export function endOf(prefix: ByteString): ByteString {
  return afterPrefix(prefix)!;
}

const HASH_BYTES = 6;

/**
 * Returns the key under which a set member or hash field is stored in its collection's tree: its hash, followed by its bytes. The
 * cursor of SSCAN and HSCAN is a position in this order, so writes between two calls cannot move an entry to the other side of
 * the cursor.
 */
export function memberKey(member: ByteString): ByteString {
  return hash48(member) + member;
}

/** Returns the position of a set member or hash field in the order of SSCAN and HSCAN, which is its 48-bit hash. */
export function cursorOf(member: ByteString): number {
  return readU48(hash48(member), 0);
}

/**
 * Returns the set member or hash field from the key under which it is stored, by removing the hash prefix. It is the inverse of
 * `memberKey`.
 */
export function memberOf(treeKey: ByteString): ByteString {
  return treeKey.slice(HASH_BYTES);
}

/**
 * Returns a 48-bit hash that distributes keys and the elements of collections evenly. It is not collision-resistant: a client can
 * give any number of keys the same hash, and one call of SCAN then returns them all.
 */
export function hash48(text: ByteString): ByteString {
  let left = 0x9e3779b9 ^ text.length;
  let right = 0x85ebca6b;
  for (let index = 0; index < text.length; index++) {
    const byte = text.charCodeAt(index);
    left = Math.imul(left ^ byte, 0x01000193);
    right = Math.imul(right + byte, 0xcc9e2d51);
    right = (right << 15) | (right >>> 17);
  }
  left = scramble(left ^ right);
  right = scramble(right + left);
  return String.fromCharCode(
    left >>> 24,
    (left >>> 16) & 0xff,
    (left >>> 8) & 0xff,
    left & 0xff,
    right >>> 24,
    (right >>> 16) & 0xff,
  );
}

function scramble(word: number): number {
  word = Math.imul(word ^ (word >>> 16), 0x7feb352d);
  word = Math.imul(word ^ (word >>> 15), 0x846ca68b);
  return (word ^ (word >>> 16)) >>> 0;
}
