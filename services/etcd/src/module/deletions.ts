// Large deletions. A deletion of a range, or of the keys of a lease, takes effect immediately in one revision, but later commits
// write most of its events. Until then it is pending:
//
// - A key that it covers counts as deleted for each read. Only the head of a key can be covered.
// - A write to such a key first writes the event of the deletion. So that event may precede those of lower keys.
// - Each put into its range continues the first pending deletion by one key.
// - A read of events that the deletion may concern stops before its revision.
// - A compaction stops before its revision.
import { type ByteString, sized, textOf, type Unpacker, utf8, varint } from "@quorate/machine";
import { type KeyRange, rangeOf, UNBOUNDED } from "./key-range.ts";

export interface Deletion {
  readonly revision: number;
  readonly range: KeyRange;
  /**
   * The lease whose keys are deleted. Unless it is `NO_LEASE`, the deletion covers only the keys of the range that have this
   * lease.
   */
  readonly lease: ByteString;
  /** The user who requested the deletion, for the audit log. */
  readonly user: string;
  /** The key at which the large deletion continues. For all lower keys, it has already written the delete events to the history. */
  next: ByteString;
  /** The number of delete events, one per key, that the large deletion has written to the history so far. */
  count: number;
}

export function packDeletions(deletions: readonly Deletion[]): ByteString {
  let record = varint(deletions.length);
  for (const { count, lease, next, range, revision, user } of deletions) {
    const texts = [range.from, range.to ?? UNBOUNDED, lease, utf8(user), next];
    record += varint(revision) + varint(count) + texts.map(sized).join("");
  }
  return record;
}

export function unpackDeletions(from: Unpacker): Deletion[] {
  const deletions: Deletion[] = [];
  for (let left = from.varint(); left > 0; left--) {
    const revision = from.varint();
    const count = from.varint();
    const range = rangeOf(from.sized(), from.sized());
    deletions.push({ revision, count, range, lease: from.sized(), user: textOf(from.sized())!, next: from.sized() });
  }
  return deletions;
}
