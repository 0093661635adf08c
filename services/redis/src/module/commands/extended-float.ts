// The 80-bit floating-point numbers of x86, which Redis uses for INCRBYFLOAT and HINCRBYFLOAT: a 64-bit mantissa, and
// rounding to nearest, ties to even. They are computed with exact integers, so the results are equal on all machines.
import { type ByteString, type DeclaredError, kernelErrors, type Meter } from "@quorate/machine";

/**
 * A finite 80-bit floating-point number with the value `mantissa * 2 ** exponent`. The mantissa has at most 64 bits. Zero has
 * exponent 0.
 */
interface Finite {
  readonly mantissa: bigint;
  readonly exponent: number;
}

type Extended = Finite | "inf" | "-inf" | "nan";

const MANTISSA_BITS = 64;
/**
 * The exponent of the lowest mantissa bit in the largest 80-bit floating-point number. `EXPONENT_MIN` is the same for the
 * smallest such number.
 */
const EXPONENT_MAX = 16384 - MANTISSA_BITS;
const EXPONENT_MIN: number = -16382 - MANTISSA_BITS + 1;
/**
 * The length from which the text of a number is refused as invalid. It equals the size of Redis's buffer for parsing and printing
 * numbers.
 */
const TEXT_MAX = 5 * 1024;
const DIGITS_PER_STEP = 4;

/** Parses a number like `strtold`. Trailing characters are an error. */
export function parseExtended(
  meter: Meter,
  text: ByteString,
  refusal: () => DeclaredError = kernelErrors.notAFloat,
): Extended {
  if (text.length >= TEXT_MAX) throw refusal();
  const infinite = /^([+-]?)(?:inf|infinity)$/i.exec(text);
  if (infinite !== null) return infinite[1] === "-" ? "-inf" : "inf";
  const decimal = /^([+-]?)([0-9]*)(?:\.([0-9]*))?(?:e([+-]?[0-9]+))?$/i.exec(text);
  // The exact integers have about as many digits as the text and its exponent say.
  const exponent = Number(/[ep][+-]?([0-9]+)$/i.exec(text)?.[1] ?? 0);
  meter.step(Math.ceil((text.length + Math.min(exponent, 4 * TEXT_MAX)) / DIGITS_PER_STEP));
  const value = decimal === null ? parseHex(text) : parseDecimal(decimal);
  if (value === undefined) throw refusal();
  return value;
}

/** Adds two numbers exactly, and rounds the sum once. */
export function addExtended(left: Extended, right: Extended): Extended {
  if (typeof left === "string" || typeof right === "string") {
    if (typeof left === "string" && typeof right === "string" && left !== right) return "nan";
    return typeof left === "string" ? left : right;
  }
  // If the exponents are far apart, the smaller number only affects rounding. Both are scaled to the smaller exponent.
  const exponent = Math.min(left.exponent, right.exponent);
  const sum =
    (left.mantissa << BigInt(left.exponent - exponent)) + (right.mantissa << BigInt(right.exponent - exponent));
  return round(sum, exponent, 1n);
}

/** Formats like C's `%.17Lf` without trailing zeros, as Redis does. */
export function formatExtended({ mantissa, exponent }: Finite): ByteString {
  const negative = mantissa < 0n;
  const scaled = (negative ? -mantissa : mantissa) * 10n ** 17n;
  const digits = (exponent >= 0 ? scaled << BigInt(exponent) : shiftToEven(scaled, -exponent))
    .toString()
    .padStart(18, "0");
  const fraction = digits.slice(-17).replace(/0{1,17}$/, "");
  const text = digits.slice(0, -17) + (fraction === "" ? "" : `.${fraction}`);
  return negative && text !== "0" ? `-${text}` : text;
}

function parseDecimal([, sign, whole = "", fraction = "", power = "0"]: RegExpExecArray): Extended | undefined {
  const digits = whole + fraction;
  if (digits === "") return undefined;
  const mantissa = BigInt(digits) * (sign === "-" ? -1n : 1n);
  if (mantissa === 0n) return { mantissa, exponent: 0 };
  const scale = Number(power) - fraction.length;
  // With such exponents, the number is out of range for every possible mantissa.
  if (scale > 10_000) return undefined;
  if (scale < -11_000) return undefined;
  const value = scale >= 0 ? round(mantissa * 10n ** BigInt(scale), 0, 1n) : round(mantissa, 0, 10n ** BigInt(-scale));
  return inRange(value);
}

function parseHex(text: ByteString): Extended | undefined {
  const hex = /^([+-]?)0x([0-9a-f]*)(?:\.([0-9a-f]*))?(?:p([+-]?[0-9]+))?$/i.exec(text);
  if (hex === null) return undefined;
  const [, sign, whole = "", fraction = "", power = "0"] = hex;
  if (whole + fraction === "") return undefined;
  const mantissa = BigInt(`0x${whole}${fraction}`) * (sign === "-" ? -1n : 1n);
  if (mantissa === 0n) return { mantissa, exponent: 0 };
  const exponent = Number(power) - 4 * fraction.length;
  if (Math.abs(exponent) > 100_000) return undefined;
  return inRange(round(mantissa, exponent, 1n));
}

/** Returns the parsed value, or undefined if it overflowed or underflowed to zero. `strtold` treats both as out of range. */
function inRange(value: Extended): Extended | undefined {
  return typeof value === "string" || value.mantissa === 0n ? undefined : value;
}

/** Returns `numerator / denominator * 2 ** exponent`, rounded to the nearest 80-bit number. */
function round(numerator: bigint, exponent: number, denominator: bigint): Extended {
  if (numerator === 0n) return { mantissa: 0n, exponent: 0 };
  const negative = numerator < 0n;
  let rest = negative ? -numerator : numerator;
  // The quotient needs two more bits than the mantissa. A sticky bit represents the remainder.
  const extra = Math.max(0, MANTISSA_BITS + 2 - (bits(rest) - bits(denominator)));
  rest <<= BigInt(extra);
  const sticky = rest % denominator === 0n ? 0n : 1n;
  let mantissa = ((rest / denominator) << 1n) | sticky;
  exponent -= extra + 1;
  const drop = Math.max(bits(mantissa) - MANTISSA_BITS, EXPONENT_MIN - exponent, 0);
  mantissa = shiftToEven(mantissa, drop);
  exponent += drop;
  if (mantissa === 0n) return { mantissa, exponent: 0 };
  if (bits(mantissa) > MANTISSA_BITS) {
    mantissa >>= 1n;
    exponent++;
  }
  if (exponent + bits(mantissa) - MANTISSA_BITS > EXPONENT_MAX) return negative ? "-inf" : "inf";
  return { mantissa: negative ? -mantissa : mantissa, exponent };
}

/** Shifts right and rounds to nearest, ties to even. */
function shiftToEven(value: bigint, shift: number): bigint {
  if (shift <= 0) return value;
  const by = BigInt(shift);
  const kept = value >> by;
  const half = 1n << (by - 1n);
  const rest = value - (kept << by);
  return rest > half || (rest === half && (kept & 1n) === 1n) ? kept + 1n : kept;
}

function bits(value: bigint): number {
  return value === 0n ? 0 : value.toString(2).length;
}
