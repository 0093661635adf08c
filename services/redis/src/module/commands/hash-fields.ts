// The fields of a hash as commands see them. A commit removes a limited number of expired fields, so the tree of a hash can
// contain more of them. These functions hide such fields. A field is given as its key in the tree.
import type { Millis } from "@quorate/core";
import { type ByteString, type Collection, type CommandContext, filtered, type TreeEntry } from "@quorate/machine";

const isDue = ({ keys, time }: CommandContext, at: Millis): boolean => at !== 0 && at <= time && keys.isExpiring;

export function hasExpired(context: CommandContext, { expiries }: Collection, field: ByteString): boolean {
  if (expiries === undefined || !context.keys.isExpiring) return false;
  const at = expiries.get(field);
  context.keys.checkDeadline(at);
  return isDue(context, at);
}

export function fieldValue(
  context: CommandContext,
  hash: Collection | undefined,
  field: ByteString,
): ByteString | undefined {
  return hash === undefined || hasExpired(context, hash, field) ? undefined : hash.index.get(field);
}

export function fieldCount({ keys, time }: CommandContext, { index, expiries }: Collection): number {
  if (expiries === undefined || !keys.isExpiring) return index.size;
  const expired = expiries.countDue(time);
  keys.checkDeadline(expiries.at(expired));
  return index.size - expired;
}

export function allFields(context: CommandContext, hash: Collection): Iterable<TreeEntry> {
  const entries = hash.index.walk();
  if (fieldCount(context, hash) === hash.index.size) return entries;
  return filtered(entries, ([field]) => !hasExpired(context, hash, field));
}

/** Removes a field if it has expired. Call it before writing the field, so that an expired field counts as new. */
export function removeIfExpired(context: CommandContext, hash: Collection, field: ByteString): void {
  if (hasExpired(context, hash, field)) clearExpiry(context, hash, field);
}

/** Removes the expiry time of a hash field. If that time has already passed, it also removes the field. */
export function clearExpiry(context: CommandContext, { index, expiries }: Collection, field: ByteString): void {
  if (expiries !== undefined && isDue(context, expiries.delete(field))) index.delete(field);
}

/** Removes a field and its expiry. If the field is missing or has expired, changes nothing and returns false. */
export function removeField(context: CommandContext, hash: Collection, field: ByteString): boolean {
  if (hasExpired(context, hash, field)) return false;
  hash.expiries?.delete(field);
  return hash.index.delete(field);
}
