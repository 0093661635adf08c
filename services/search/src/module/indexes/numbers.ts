// Numbers, places and vectors in the payloads of lists, and the distances of places. All arithmetic here is exact by IEEE 754.
import { atan2, circle } from "@quorate/lua";
import { type ByteString, byteString, formatDouble, parseDouble, writeBytes } from "@quorate/machine";

export const DIMENSIONS_MAX = 32_768;

/** A reusable buffer for converting between bytes and numbers. Its content is valid only while one function of this file runs. */
const SCRATCH = new Uint8Array(8 * DIMENSIONS_MAX);
const SCRATCH_VIEW = new DataView(SCRATCH.buffer);

/** Returns a temporary buffer of at least `bytes` bytes, as a `DataView`. The next call may return the same memory. */
const viewFor = (bytes: number): DataView =>
  bytes <= SCRATCH.length ? SCRATCH_VIEW : new DataView(new ArrayBuffer(bytes));

const bytesIn = (view: DataView): Uint8Array => (view === SCRATCH_VIEW ? SCRATCH : new Uint8Array(view.buffer));

function load(bytes: ByteString): DataView {
  const view = viewFor(bytes.length);
  writeBytes(bytes, bytesIn(view));
  return view;
}

/** Encodes numbers as little-endian floats of `width` bytes each. `width` is 4 or 8. */
export function packNumbers(numbers: readonly number[], width = 8): ByteString {
  const view = viewFor(numbers.length * width);
  for (const [at, number] of numbers.entries()) {
    if (width === 8) view.setFloat64(8 * at, number, true);
    else view.setFloat32(4 * at, number, true);
  }
  return byteString(bytesIn(view).subarray(0, numbers.length * width));
}

export function doubleAt(record: ByteString, offset: number): number {
  for (let at = 0; at < 8; at++) SCRATCH[at] = record.charCodeAt(offset + at);
  return SCRATCH_VIEW.getFloat64(0, true);
}

/** Parses a number in a hash or a query. Returns undefined if the text is not a number, or has more than 400 bytes. */
export const numberIn = (text: ByteString): number | undefined => (text.length > 400 ? undefined : parseDouble(text));

/** Formats a number as Redis does in search results: whole numbers exactly, and others with twelve significant digits. */
export function printNumber(value: number): ByteString {
  if (!Number.isFinite(value)) return formatDouble(value);
  return Number.isInteger(value) && Math.abs(value) < 2 ** 63
    ? String(BigInt(value))
    : String(Number(value.toPrecision(12)));
}

export type Place = readonly [longitude: number, latitude: number];

export function placeIn(text: ByteString): Place | undefined {
  const [longitude, latitude, ...rest] = text.length > 100 ? [] : text.split(/ *[, ] */).map(numberIn);
  if (longitude === undefined || latitude === undefined || rest.length > 0) return undefined;
  return Math.abs(longitude) <= 180 && Math.abs(latitude) <= 90 ? [longitude, latitude] : undefined;
}

const EARTH_RADIUS_METERS = 6_372_797.560856;
export const PLACE_STEPS = 4;

export function metersBetween(one: Place, other: Place): number {
  const at = (degrees: number) => circle((degrees * Math.PI) / 180);
  const north = at((other[1] - one[1]) / 2)[0];
  const east = at((other[0] - one[0]) / 2)[0];
  const haversine = Math.min(1, north * north + at(one[1])[1] * at(other[1])[1] * east * east);
  return 2 * EARTH_RADIUS_METERS * atan2(Math.sqrt(haversine), Math.sqrt(1 - haversine));
}

/** Decodes a BFLOAT16 number, whose bits are the upper 16 bits of a 32-bit float. */
function floatOf(bits: number): number {
  SINGLE.setUint32(0, bits * 0x10000);
  return SINGLE.getFloat32(0);
}
const SINGLE = new DataView(new ArrayBuffer(4));

function halfOf(bits: number): number {
  const exponent = (bits >> 10) & 31;
  const fraction = bits & 1023;
  const size = exponent === 0 ? fraction / 0x100_0000 : ((1024 + fraction) * (1 << exponent)) / 0x200_0000;
  return exponent === 31 ? Number.NaN : bits >= 0x8000 ? -size : size;
}

export const VECTOR_TYPES = ["FLOAT32", "FLOAT64", "FLOAT16", "BFLOAT16", "INT8", "UINT8"] as const;
export const METRICS = ["L2", "IP", "COSINE"] as const;

const COMPONENTS: Readonly<
  Record<VectorShape["type"], readonly [bytes: number, read: (view: DataView, offset: number) => number]>
> = {
  FLOAT32: [4, (view, offset) => view.getFloat32(offset, true)],
  FLOAT64: [8, (view, offset) => view.getFloat64(offset, true)],
  FLOAT16: [2, (view, offset) => halfOf(view.getUint16(offset, true))],
  BFLOAT16: [2, (view, offset) => floatOf(view.getUint16(offset, true))],
  INT8: [1, (view, offset) => view.getInt8(offset)],
  UINT8: [1, (view, offset) => view.getUint8(offset)],
};

export interface VectorShape {
  readonly type: (typeof VECTOR_TYPES)[number];
  readonly dimensions: number;
  readonly metric: (typeof METRICS)[number];
}

/**
 * Decodes a binary vector of a hash or a query. Returns undefined if it has the wrong size, or contains a number that is not
 * finite.
 */
export function vectorIn(bytes: ByteString, { type, dimensions }: VectorShape): number[] | undefined {
  const [width, read] = COMPONENTS[type];
  if (bytes.length !== width * dimensions) return undefined;
  const view = load(bytes);
  const vector: number[] = [];
  for (let offset = 0; offset < bytes.length; offset += width) vector.push(read(view, offset));
  return vector.every(Number.isFinite) ? vector : undefined;
}

/** Returns the number of bytes, 4 or 8, in which the index stores each component of a vector of this type. */
export const storedWidth = ({ type }: VectorShape): number => (type === "FLOAT64" ? 8 : 4);
