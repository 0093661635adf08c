// The four hash chains of the audit log. Each keeps its newest entries, so that entries of one kind never displace another kind.
//
//   t trail            the first and the last number, the weight of these entries, and the hash before the first one
//   e trail number     the hash after the entry, and the entry

import { sha256 } from "@noble/hashes/sha2.js";
import { CHAIN_HASH_BYTES } from "@quorate/core";
import { type ByteString, byteString, bytesOf, utf8 } from "../../base/byte-string.ts";
import { Unpacker, u48, varint } from "../../base/packing.ts";
import type { KernelContext } from "../../run/kernel-context.ts";
import type { RecordKind } from "../../run/module.ts";

export const AUDIT: RecordKind = { name: "audit" };

export const TRAILS = ["admin", "keys", "refused", "flushes"] as const;
export type Trail = (typeof TRAILS)[number];

/**
 * The minimum size with which an entry counts against the size limit of its audit trail. It bounds how many old entries one new
 * entry can displace, and so the work of adding an entry.
 */
const WEIGHT_MIN = 256;
const APPEND_STEPS = 30;
/**
 * Adding an audit entry costs one step for each this many bytes of the entry. The steps cover escaping, encoding and hashing its
 * text.
 */
const BYTES_PER_STEP = 4;

/**
 * The numbers of the first and the last entry that an audit trail (one section of the audit log) still keeps. `weight` is the
 * size of these entries as it counts against the trail's limit. A trail without entries has `first` 1 and `last` 0.
 */
export interface Bounds {
  readonly first: number;
  readonly last: number;
  readonly weight: number;
  /**
   * The hash of the last entry that is no longer kept, number `first - 1`. The entries form a hash chain, and the chain of the
   * kept entries starts from this hash.
   */
  readonly base: ByteString;
}

const boundsKey = (trail: Trail): ByteString => `t${trail[0]}`;
const entryKey = (trail: Trail, number: number): ByteString => `e${trail[0]}${u48(number)}`;
const weightOf = (record: ByteString): number => Math.max(WEIGHT_MIN, record.length);

export function boundsOf(context: KernelContext, trail: Trail): Bounds {
  const record = context.records(AUDIT).peek(boundsKey(trail));
  if (record === undefined) return { first: 1, last: 0, weight: 0, base: "\0".repeat(CHAIN_HASH_BYTES) };
  const from = new Unpacker(record);
  return { first: from.varint(), last: from.varint(), weight: from.varint(), base: from.rest() };
}

/** Returns the newest hash of an audit trail. The trail's entries form a hash chain, so this hash covers all of them. */
export function headOf(context: KernelContext, trail: Trail, { base, last }: Bounds): ByteString {
  return last === 0 ? base : context.records(AUDIT).peek(entryKey(trail, last))!.slice(0, CHAIN_HASH_BYTES);
}

/** Returns the JSON text of the audit entry with this number. The trail must still keep that entry. */
export function readEntry(context: KernelContext, trail: Trail, number: number): ByteString {
  return context.records(AUDIT).get(entryKey(trail, number))!.slice(CHAIN_HASH_BYTES);
}

/**
 * Appends an entry with these fields, as JSON, to a trail of the audit log. Removes the oldest entries if the trail exceeds its
 * size limit.
 */
export function append(context: KernelContext, trail: Trail, fields: object): void {
  const { budget, config } = context;
  const records = context.records(AUDIT);
  const bounds = boundsOf(context, trail);
  const last = bounds.last + 1;
  const entry = utf8(JSON.stringify({ trail, number: last, ...fields }));
  budget.step(APPEND_STEPS + Math.ceil(entry.length / BYTES_PER_STEP));
  const record = byteString(sha256(bytesOf(headOf(context, trail, bounds) + entry))) + entry;
  records.put(entryKey(trail, last), record);
  let { base, first, weight } = bounds;
  for (weight += weightOf(record); weight > config.auditTrailBytesMax && first < last; first++) {
    const oldest = records.peek(entryKey(trail, first))!;
    weight -= weightOf(oldest);
    base = oldest.slice(0, CHAIN_HASH_BYTES);
    records.delete(entryKey(trail, first));
  }
  records.put(boundsKey(trail), varint(first) + varint(last) + varint(weight) + base);
}

export type AuditStats = Readonly<Record<Trail, Pick<Bounds, "first" | "last">>>;

export function auditStats(context: KernelContext): AuditStats {
  const [admin, keys, refused, flushes] = TRAILS.map((trail) => {
    const { first, last } = boundsOf(context, trail);
    return { first, last };
  });
  return { admin: admin!, keys: keys!, refused: refused!, flushes: flushes! };
}

/** The fields of an entry of the trail `flushes` that name no user. `number` counts the entries from 1. */
export interface Flush {
  readonly number: number;
  readonly commit: number;
  readonly command: string;
}

export function lastFlush(context: KernelContext): Flush | undefined {
  const record = context.records(AUDIT).peek(entryKey("flushes", boundsOf(context, "flushes").last));
  if (record === undefined) return undefined;
  const { number, commit, command } = JSON.parse(record.slice(CHAIN_HASH_BYTES)) as Flush;
  return { number, commit, command };
}
