// Keeps keys and values below a limit, for clusters that are used as a cache.
//
// Each commit that exceeds the limit ends with the removal of keys. They are chosen from random samples, as in Redis, and the
// log seeds the random numbers: all replicas remove the same keys at the same point. key-uses.ts describes how reads count.

import type { Millis } from "@quorate/core";
import { ByteMap } from "../bytes/byte-map.ts";
import type { ByteString } from "../bytes/byte-string.ts";
import type { Random } from "../commands/random.ts";
import { BYTES_TOLERANCE } from "../tenants/tenants.ts";
import type { KeyEntry } from "./headers.ts";
import { EVICTION_POLICIES, type ReadCounts, recentUses } from "./key-uses.ts";
import { LEASES } from "./keyspace.ts";
import type { Meta } from "./meta.ts";
import type { State } from "./state.ts";

type Policy = (typeof EVICTION_POLICIES)[number];

type Candidate = readonly [key: ByteString, entry: KeyEntry];

/** Keys from one place of a sample. */
const SAMPLE = 16;
const PLACES_MAX = 8;
/** At most this share of the candidates in a sample is removed. */
const REMOVED_SHARE = 1 / 4;
/** After so many samples without a key that may be removed, the data counts as full. */
const FAILURES_MAX = 64;
const TOUCHED_PER_STEP = 64;
const POSITIONS = 2 ** 48;
/** A state without keys takes memory, too. With a limit below it, no command can add data. */
const EMPTY_BYTES = 64;

/** Size of the keys and values of all databases. */
export function dataBytes(meta: Meta): number {
  let bytes = meta.dataBytes;
  for (const database of meta.databases.all.values()) bytes += database.dataBytes;
  return bytes;
}

/**
 * For data that grows after the checks of a command, such as the notes of a journal: what the current database may still take, with
 * the tolerance above the limit of the cluster and above the quota of its tenant.
 */
export function spareBytes({ meta, tenants }: State): number {
  const quota = tenants.at(meta.database)?.bytes ?? 0;
  return Math.min(
    quota === 0 ? Infinity : BYTES_TOLERANCE * quota - tenants.usageOf(meta.database).bytes,
    meta.dataBytesMax === 0 ? Infinity : BYTES_TOLERANCE * meta.dataBytesMax - dataBytes(meta),
  );
}

const excessBytes = (meta: Meta): number => EMPTY_BYTES + dataBytes(meta) - meta.dataBytesMax;
const exceedsLimit = (meta: Meta): boolean => excessBytes(meta) > 0;

/** Whether later commits will remove more keys. */
export function isEvicting(meta: Meta): boolean {
  return meta.dataBytesMax > 0 && meta.isFull === 0 && exceedsLimit(meta);
}

/** Removes up to `limit` keys, as long as the data exceeds the limit. `projectionSteps` limit the work for their projections. */
export function* evict(
  state: State,
  random: Random,
  limit: number,
  projectionSteps: number,
): Generator<undefined, void> {
  const { meta } = state;
  const policy = EVICTION_POLICIES[meta.evictionPolicy]!;
  let left = limit;
  let failures = 0;
  const stepsMax = state.projections.steps + projectionSteps;
  const canRemove = (): boolean => policy !== "noeviction" && failures < FAILURES_MAX && dataBytes(meta) > 0;
  while (left > 0 && exceedsLimit(meta) && canRemove()) {
    state.select(chooseDatabase(meta, random));
    const sample = rank(sampleKeys(state, random), policy, meta.time);
    failures = sample.length === 0 ? failures + 1 : 0;
    for (const [key] of sample.slice(0, Math.ceil(sample.length * REMOVED_SHARE))) {
      if (!exceedsLimit(meta)) break;
      state.projections.transaction++;
      state.keys.remove(key, "evicted");
      meta.evictedCount++;
      left--;
      if (state.projections.steps < stepsMax) continue;
      left = 0;
      break;
    }
    state.select(0);
    yield;
  }
  meta.isFull = exceedsLimit(meta) && !canRemove() ? 1 : 0;
}

/** A larger database is chosen more often. */
function chooseDatabase(meta: Meta, random: Random): number {
  let position = random.below(dataBytes(meta));
  const databases = [[meta.database, meta] as const, ...meta.databases.all].toSorted(([a], [b]) => a - b);
  for (const [database, { dataBytes: bytes }] of databases) {
    if (position < bytes) return database;
    position -= bytes;
  }
  return 0;
}

/**
 * Neighbours in the order of hashes are a random sample. If many keys must go, several places are sampled together: one place
 * alone can contain only keys that should stay.
 */
function sampleKeys({ keys, meta, projections }: State, random: Random): readonly Candidate[] {
  const excessKeys = (excessBytes(meta) * keys.count) / Math.max(1, meta.dataBytes);
  const places = Math.min(PLACES_MAX, Math.ceil(excessKeys / (SAMPLE * REMOVED_SHARE)));
  const sample = new ByteMap<KeyEntry>();
  for (let place = 0; place < places; place++) {
    const after = keys.scan(random.below(POSITIONS), SAMPLE).keys;
    const fromStart = after.length < SAMPLE ? keys.scan(0, SAMPLE - after.length).keys : [];
    for (const [key, entry] of [...after, ...fromStart]) sample.set(key, entry);
  }
  // The entries of an output are no data, so their removal would make no room.
  return [...sample].filter(([key]) => !projections.all.some(({ output }) => output?.key === key));
}

/** The keys that may be removed, the best first. */
function rank(sample: readonly Candidate[], policy: Policy, time: Millis): readonly Candidate[] {
  const onlyVolatile = policy.startsWith("volatile");
  const found = sample.filter(([, { type, expireAt }]) => !LEASES.has(type) && (expireAt !== 0 || !onlyVolatile));
  if (policy.endsWith("random")) return found;
  if (policy === "volatile-ttl") return found.toSorted(([, a], [, b]) => a.expireAt - b.expireAt);
  const uses = ({ use }: KeyEntry): number => (policy.endsWith("lfu") ? recentUses(use, time) : 0);
  const usedAt = ({ use }: KeyEntry): number => use?.at ?? 0;
  return found.toSorted(([, a], [, b]) => uses(a) - uses(b) || usedAt(a) - usedAt(b) || a.revision - b.revision);
}

/** Adds the reads of a commit to the uses of their keys. */
export function* applyReads(state: State, reads: ReadCounts): Generator<undefined, void> {
  for (const { database, key, count } of reads.take()) {
    if (state.tenants.exists(database)) state.visit(database, () => state.keys.touch(key, count));
    if (reads.size % TOUCHED_PER_STEP === 0) yield;
  }
}
