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
/** The limits of the Mercator projection. */
export const LATITUDES: Interval = { min: -85.05112878, max: 85.05112878 };
const ALL_LATITUDES: Interval = { min: -90, max: 90 };

const EARTH_RADIUS = 6372797.560856;
const MERCATOR_MAX = 20037726.37;
const DEGREE: number = Math.PI / 180;

/** A cell of the map, which is divided into 2^step columns and rows. */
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

/** The score of the first position in a cell. */
function lowestScore({ column, row, step }: Cell): number {
  const scale = 2 ** (STEPS - step);
  const [x, y] = [column * scale, row * scale];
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

/** The bits at the even positions of a 32-bit number. */
function gather(value: number): number {
  let bits = value & 0x55555555;
  bits = (bits | (bits >>> 1)) & 0x33333333;
  bits = (bits | (bits >>> 2)) & 0x0f0f0f0f;
  bits = (bits | (bits >>> 4)) & 0x00ff00ff;
  return (bits | (bits >>> 8)) & 0xffff;
}

/** The centre of the smallest cell that has this score. Every score has a position, as in Redis. */
export function positionOf(score: number): Position {
  const [high, low] = scoreBits(score);
  const column = gather(high >>> 1) * 0x10000 + gather(low >>> 1);
  const row = gather(high) * 0x10000 + gather(low);
  const { longitudes, latitudes } = areaOf({ column, row, step: STEPS });
  const centre = ({ min, max }: Interval, limits: Interval): number =>
    Math.max(limits.min, Math.min(limits.max, (min + max) / 2));
  return { longitude: centre(longitudes, LONGITUDES), latitude: centre(latitudes, LATITUDES) };
}

/** The score as a 64-bit integer. Scores of other commands can be negative or too large. */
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

/** The standard geohash, whose map reaches from pole to pole. The last of the 11 characters is always 0. */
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
  const [south, north] = [from.latitude * DEGREE, to.latitude * DEGREE];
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

/** The distance from the centre, or undefined if the position is outside. */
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

/** Scores from `min` on, and below `max`. */
export type ScoreStretch = Interval;

/** The scores of the cell around the centre and of its neighbours, as far as they can be in the shape. */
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

/** In the order in which Redis returns results that are not sorted. */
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

/** A neighbour. Beyond an edge of the map, it is at the opposite edge. */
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

/** The smallest cells of which nine usually contain the shape. */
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
