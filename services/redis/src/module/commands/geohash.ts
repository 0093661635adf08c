// Positions on the earth as scores of a sorted set. The area of the map is divided into 2^26 columns and rows; the bits
// of column and row alternate in the score. So the members of a cell, at any size, have consecutive scores.
import { arcsine, cosine, sine } from "./trigonometry.ts";

export interface Position {
  readonly longitude: number;
  readonly latitude: number;
}

interface Interval {
  readonly min: number;
  readonly max: number;
}

const STEPS = 26;
export const LONGITUDES: Interval = { min: -180, max: 180 };
/** The range of valid latitudes, which are the limits of the Mercator projection. */
export const LATITUDES: Interval = { min: -85.05112878, max: 85.05112878 };
const ALL_LATITUDES: Interval = { min: -90, max: 90 };

const EARTH_RADIUS = 6372797.560856;
const MERCATOR_MAX = 20037726.37;
const DEGREE: number = Math.PI / 180;

/** A cell of a grid that divides the world map into 2^`step` columns and 2^`step` rows. */
interface Cell {
  readonly column: number;
  readonly row: number;
  readonly step: number;
}

function cellAt({ longitude, latitude }: Position, step: number, latitudes: Interval = LATITUDES): Cell {
  const index = (value: number, { min, max }: Interval): number =>
    Math.floor(((value - min) / (max - min)) * 2 ** step);
  return { column: index(longitude, LONGITUDES), row: index(latitude, latitudes), step };
}

export function scoreOf(position: Position): number {
  return lowestScore(cellAt(position, STEPS));
}

/**
 * Returns the lowest sorted-set score of any position in a grid cell. A score interleaves the bits of the position's column and
 * row.
 */
function lowestScore({ column, row, step }: Cell): number {
  const scale = 2 ** (STEPS - step);
  const x = column * scale;
  const y = row * scale;
  const high = 2 * spread(Math.floor(x / 0x10000)) + spread(Math.floor(y / 0x10000));
  return high * 2 ** 32 + 2 * spread(x & 0xffff) + spread(y & 0xffff);
}

/** Moves the bits of a 16-bit number to the even positions. */
function spread(value: number): number {
  let bits = value;
  bits = (bits | (bits << 8)) & 0x00ff00ff;
  bits = (bits | (bits << 4)) & 0x0f0f0f0f;
  bits = (bits | (bits << 2)) & 0x33333333;
  return (bits | (bits << 1)) & 0x55555555;
}

/** Packs the bits at the even positions of a 32-bit number into a 16-bit number. It is the inverse of `spread`. */
function gather(value: number): number {
  let bits = value & 0x55555555;
  bits = (bits | (bits >>> 1)) & 0x33333333;
  bits = (bits | (bits >>> 2)) & 0x0f0f0f0f;
  bits = (bits | (bits >>> 4)) & 0x00ff00ff;
  return (bits | (bits >>> 8)) & 0xffff;
}

/**
 * Decodes a sorted-set score as a geographic position: the centre of the cell of the finest grid that the score stands for. Any
 * score can be decoded, as in Redis.
 */
export function positionOf(score: number): Position {
  const [high, low] = scoreBits(score);
  const column = gather(high >>> 1) * 0x10000 + gather(low >>> 1);
  const row = gather(high) * 0x10000 + gather(low);
  const { longitudes, latitudes } = areaOf({ column, row, step: STEPS });
  const centre = ({ min, max }: Interval, limits: Interval): number =>
    Math.max(limits.min, Math.min(limits.max, (min + max) / 2));
  return { longitude: centre(longitudes, LONGITUDES), latitude: centre(latitudes, LATITUDES) };
}

/**
 * Converts a sorted-set score to an unsigned 64-bit integer, and returns its two 32-bit halves. It also handles scores that are
 * negative or too large for a position, because a command such as ZADD can write any score.
 */
function scoreBits(score: number): readonly [high: number, low: number] {
  if (score >= 0 && score < 2 ** 53) return [Math.floor(score / 2 ** 32), Math.floor(score) >>> 0];
  const whole = score >= 2 ** 64 ? 0n : score < -(2 ** 63) ? 2n ** 63n : BigInt.asUintN(64, BigInt(Math.trunc(score)));
  return [Number(whole >> 32n), Number(whole & 0xffffffffn)];
}

function areaOf({ column, row, step }: Cell): { readonly longitudes: Interval; readonly latitudes: Interval } {
  const interval = (index: number, { min, max }: Interval): Interval => ({
    min: min + (index / 2 ** step) * (max - min),
    max: min + ((index + 1) / 2 ** step) * (max - min),
  });
  return { longitudes: interval(column, LONGITUDES), latitudes: interval(row, LATITUDES) };
}

const ALPHABET = "0123456789bcdefghjkmnpqrstuvwxyz";

/**
 * Returns the standard 11-character geohash of a position. Unlike the scores of the geo commands, it is based on latitudes from
 * pole to pole. The last character is always 0.
 */
export function geohashOf(position: Position): string {
  const score = lowestScore(cellAt(position, STEPS, ALL_LATITUDES));
  let text = "";
  for (let digit = 1; digit <= 10; digit++) text += ALPHABET[Math.floor(score / 2 ** (52 - 5 * digit)) % 32];
  return `${text}0`;
}

/** The distance in metres, by the haversine formula. */
export function distanceBetween(from: Position, to: Position): number {
  const across = sine((to.longitude * DEGREE - from.longitude * DEGREE) / 2);
  if (across === 0) return distanceOfLatitudes(from.latitude, to.latitude);
  const south = from.latitude * DEGREE;
  const north = to.latitude * DEGREE;
  const along = sine((north - south) / 2);
  const part = along * along + cosine(south) * cosine(north) * across * across;
  return 2 * EARTH_RADIUS * arcsine(Math.min(1, Math.sqrt(part)));
}

function distanceOfLatitudes(from: number, to: number): number {
  return EARTH_RADIUS * Math.abs(to * DEGREE - from * DEGREE);
}

/** An area to search: a circle, or a rectangle whose sides are parallel to the map's. Lengths are in metres. */
export type Shape =
  | { readonly kind: "circle"; readonly centre: Position; readonly radius: number }
  | { readonly kind: "box"; readonly centre: Position; readonly width: number; readonly height: number };

/** Returns the distance of a position from the centre of the shape, or undefined if the position is outside the shape. */
export function distanceInside(shape: Shape, position: Position): number | undefined {
  const { centre } = shape;
  if (shape.kind === "circle") {
    const distance = distanceBetween(centre, position);
    return distance > shape.radius ? undefined : distance;
  }
  if (distanceOfLatitudes(position.latitude, centre.latitude) > shape.height / 2) return undefined;
  const across = distanceBetween(position, { longitude: centre.longitude, latitude: position.latitude });
  return across > shape.width / 2 ? undefined : distanceBetween(centre, position);
}

/** A range of scores that includes `min` and excludes `max`. */
export type ScoreStretch = Interval;

/**
 * Returns the ranges of sorted-set scores that a geo search must read for a shape. Each range is one grid cell: the cell at the
 * shape's centre, or a neighbouring cell that can overlap the shape.
 */
export function scoresAround(shape: Shape): readonly ScoreStretch[] {
  const { longitudes, latitudes } = boundsOf(shape);
  let cell = cellAt(shape.centre, stepFor(shape));
  const isCovered = (): boolean =>
    areaOf(moved(cell, 0, 1)).latitudes.max >= latitudes.max &&
    areaOf(moved(cell, 0, -1)).latitudes.min <= latitudes.min &&
    areaOf(moved(cell, 1, 0)).longitudes.max >= longitudes.max &&
    areaOf(moved(cell, -1, 0)).longitudes.min <= longitudes.min;
  if (cell.step > 1 && !isCovered()) cell = cellAt(shape.centre, cell.step - 1);
  const area = areaOf(cell);
  const all = cell.step < 2;
  const needed = {
    south: all || area.latitudes.min >= latitudes.min,
    north: all || area.latitudes.max <= latitudes.max,
    west: all || area.longitudes.min >= longitudes.min,
    east: all || area.longitudes.max <= longitudes.max,
  };
  const found: Cell[] = [cell];
  for (const [right, up] of NEIGHBOURS) {
    const isNeeded =
      (up >= 0 || needed.south) &&
      (up <= 0 || needed.north) &&
      (right >= 0 || needed.west) &&
      (right <= 0 || needed.east);
    if (!isNeeded) continue;
    const neighbour = moved(cell, right, up);
    const last = found.at(-1)!;
    // On a map of two columns, the neighbours on both sides are the same cell.
    if (found.length === 1 || neighbour.column !== last.column || neighbour.row !== last.row) found.push(neighbour);
  }
  return found.map((each) => {
    const min = lowestScore(each);
    return { min, max: min + 4 ** (STEPS - each.step) };
  });
}

/**
 * The offsets of a grid cell's eight neighbours. They are in the order in which Redis searches the cells, so that unsorted
 * results have the same order as in Redis.
 */
const NEIGHBOURS: readonly (readonly [right: number, up: number])[] = [
  [0, 1],
  [0, -1],
  [1, 0],
  [-1, 0],
  [1, 1],
  [-1, 1],
  [1, -1],
  [-1, -1],
];

/** Returns the neighbouring cell at the given offset. The map wraps around at its edges. */
function moved({ column, row, step }: Cell, right: number, up: number): Cell {
  const wrap = (index: number, by: number): number => (by === 0 ? index : (index + by + 2 ** step) % 2 ** step);
  return { column: wrap(column, right), row: wrap(row, up), step };
}

function boundsOf(shape: Shape): { readonly longitudes: Interval; readonly latitudes: Interval } {
  const { longitude, latitude } = shape.centre;
  const [width, height] = shape.kind === "circle" ? [shape.radius, shape.radius] : [shape.width / 2, shape.height / 2];
  const up = height / EARTH_RADIUS / DEGREE;
  // A degree of longitude is shortest at the edge that is closer to a pole.
  const edge = latitude < 0 ? latitude - up : latitude + up;
  const right = width / EARTH_RADIUS / cosine(edge * DEGREE) / DEGREE;
  return {
    longitudes: { min: longitude - right, max: longitude + right },
    latitudes: { min: latitude - up, max: latitude + up },
  };
}

/**
 * Chooses the grid for a geo search. Returns the n for which the map is divided into 2^n columns and rows: the finest grid in
 * which a square of 3 × 3 cells usually contains the shape.
 */
function stepFor(shape: Shape): number {
  let range = shape.kind === "circle" ? shape.radius : Math.sqrt((shape.width / 2) ** 2 + (shape.height / 2) ** 2);
  if (range === 0) return STEPS;
  let step = -1;
  for (; range < MERCATOR_MAX; range *= 2) step++;
  const latitude = Math.abs(shape.centre.latitude);
  if (latitude > 66) step--;
  if (latitude > 80) step--;
  return Math.max(1, Math.min(STEPS, step));
}
