// Skips: the work that a commit leaves out, because it has ended the replicas (docs/decisions/0043). A commit can also leave out its
// counters, because no member can run them (docs/decisions/0044).
import type { Reader } from "./codec/reader.ts";
import type { Writer } from "./codec/writer.ts";
import type { CommitIndex } from "./ids.ts";

export interface Skip {
  /** The position of a unit of work in its commit. The first unit has the place 1. Or else `COUNTERS`. */
  readonly place: number;
  /** Whether the commit leaves out all commands from this place on. Otherwise it leaves out this one unit, of any kind. */
  readonly isRest: boolean;
}

/** The skips of one commit, in the order in which the members have decided them. */
export type Skips = readonly Skip[];

export const NO_SKIPS: Skips = [];
export const SKIPS_MAX = 1024;
const PLACE_MAX = 2 ** 31 - 1;

/** The place that stands for the counters. It follows all units of work, so its skip leaves out none of them. */
export const COUNTERS: number = PLACE_MAX;
/** Turns the counters off from this commit on, until the members have reported their builds. */
export const COUNTERS_OFF: Skip = { place: COUNTERS, isRest: true };
/** Leaves out the counters of this commit only. The state does not record that, so members that have finished the commit can agree. */
export const COUNTERS_ONCE: Skip = { place: COUNTERS, isRest: false };

export const skipsCounters = (skips: Skips): boolean => skips.some(({ place }) => place === COUNTERS);

/** Returns the skips that leave out work, and not the counters. */
export const skippedWork = (skips: Skips): Skips => skips.filter(({ place }) => place !== COUNTERS);

/** Returns the skips as the state records them. */
export const recordedSkips = (skips: Skips): Skips => (endsWithSkip(skips, COUNTERS_ONCE) ? skips.slice(0, -1) : skips);

export const endsWithSkip = (skips: Skips, skip: Skip): boolean => compareSkips(skips.slice(-1), [skip]) === 0;

/**
 * Orders the possible skips of one commit. A longer list is higher. In lists of the same length, a skip of all commands is higher
 * than a skip of one unit, and the skip of the whole commit is the highest.
 */
export function compareSkips(one: Skips, other: Skips): number {
  if (one.length !== other.length) return one.length - other.length;
  const at = one.findIndex((skip, position) => rankOf(skip) !== rankOf(other[position]!));
  return at < 0 ? 0 : rankOf(one[at]!) - rankOf(other[at]!);
}

const rankOf = ({ isRest, place }: Skip): number => (isRest ? 2 * PLACE_MAX + 1 - place : place);

/**
 * Returns the name of a skip: `1200/3` for one unit, `1200/3+` for the commands from that unit on, and `1200` for all commands. The
 * skips of the counters are `1200/counters` and `1200/counters+`.
 */
export function printSkip(index: CommitIndex, { isRest, place }: Skip): string {
  return isRest && place === 1
    ? String(index)
    : `${index}/${place === COUNTERS ? "counters" : place}${isRest ? "+" : ""}`;
}

/** Parses a result of `printSkip`. Returns undefined for any other text. */
export function parseSkip(name: string): { readonly index: CommitIndex; readonly skip: Skip } | undefined {
  const [, index, place, rest] = /^([1-9]\d{0,14})(?:\/([1-9]\d{0,8}|counters)(\+?))?$/.exec(name) ?? [];
  if (index === undefined) return undefined;
  return {
    index: Number(index),
    skip: { place: place === "counters" ? COUNTERS : Number(place ?? 1), isRest: rest !== "" },
  };
}

export function writeSkips(writer: Writer, skips: Skips): void {
  writer.varint(skips.length);
  for (const { isRest, place } of skips) {
    writer.varint(place);
    writer.flag(isRest);
  }
}

export function readSkips(reader: Reader): Skips {
  const length = reader.count(SKIPS_MAX, 2);
  if (length === 0) return NO_SKIPS;
  return Array.from({ length }, () => ({ place: reader.varintUpTo(PLACE_MAX, "too-large"), isRest: reader.flag() }));
}
