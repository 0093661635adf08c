// Gives each unit of work its own position in the regular expressions that modules keep at their top level.
//
// A pattern with the flag `g` or `y` stores the end of its last match in `lastIndex`. Replicas serve different reads, and restart at
// different times, so that position would differ between them.

const kept = new Set<RegExp>();

/** The kept patterns whose `lastIndex` is not 0, each with its value. */
export type Positions = readonly (readonly [pattern: RegExp, position: number])[];

const AT_START: Positions = [];

/** Registers a regular expression that outlives the units of work, so that each unit starts with a `lastIndex` of 0 in it. */
export function keepPattern(pattern: RegExp): void {
  if (pattern.global || pattern.sticky) kept.add(pattern);
}

export function savePositions(): Positions {
  if (kept.size === 0) return AT_START;
  const positions: [RegExp, number][] = [];
  for (const pattern of kept) if (pattern.lastIndex !== 0) positions.push([pattern, pattern.lastIndex]);
  return positions;
}

/** Gives the kept patterns these positions, and all others the position 0. */
export function setPositions(positions: Positions = AT_START): void {
  if (kept.size === 0) return;
  // An assignment would throw for a frozen pattern, whose position cannot change anyway.
  for (const pattern of kept) if (pattern.lastIndex !== 0) Reflect.set(pattern, "lastIndex", 0);
  for (const [pattern, position] of positions) Reflect.set(pattern, "lastIndex", position);
}
