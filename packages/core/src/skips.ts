// Skips: the work that a commit leaves out, because it has ended the replicas (docs/decisions/0043). A commit can also leave out its
// counters, because no member can run them (docs/decisions/0044).
import type { Reader } from "./codec/reader.ts";
import type { Writer } from "./codec/writer.ts";
import type { CommitIndex } from "./ids.ts";

export interface Skip {
  /** The position of a unit of work in its commit. The first unit has the place 1. The two highest places stand for no unit. */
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

/** Leaves out nothing, but ends the members' promises, so that they run the commit after all. Only operators propose it. */
export const NOTHING: Skip = { place: COUNTERS - 1, isRest: true };

export const skipsCounters = (skips: Skips): boolean => skips.some(({ place }) => place === COUNTERS);

const isWork = ({ place }: Skip): boolean => place < NOTHING.place;

/** Returns the skips that leave out units of work. */
export const skippedWork = (skips: Skips): Skips => (skips.every(isWork) ? skips : skips.filter(isWork));

/** Returns the skips as the state records them: without `COUNTERS_ONCE` and `NOTHING` at their end. */
export const recordedSkips = (skips: Skips): Skips =>
  skips.slice(0, skips.findLastIndex((skip) => isWork(skip) || rankOf(skip) === rankOf(COUNTERS_OFF)) + 1);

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
 * other skips are `1200/counters`, `1200/counters+` and `1200/nothing`.
 */
export function printSkip(index: CommitIndex, { isRest, place }: Skip): string {
  if (place === NOTHING.place) return `${index}/nothing`;
  return isRest && place === 1
    ? String(index)
    : `${index}/${place === COUNTERS ? "counters" : place}${isRest ? "+" : ""}`;
}

/** Parses a result of `printSkip`. Returns undefined for any other text. */
export function parseSkip(name: string): { readonly index: CommitIndex; readonly skip: Skip } | undefined {
  const [, index, place, rest] = /^([1-9]\d{0,14})(?:\/([1-9]\d{0,8}|counters|nothing$)(\+?))?$/.exec(name) ?? [];
  if (index === undefined) return undefined;
  if (place === "nothing") return { index: Number(index), skip: NOTHING };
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
