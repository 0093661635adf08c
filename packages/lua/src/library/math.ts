// The `math` library. Engines may differ in the last bit of sin, exp and the like, so these are computed here from basic
// arithmetic and square roots, which IEEE 754 defines exactly.
import { type Runtime, SERIES_STEPS } from "../runtime.ts";
import type { LuaTable } from "../table.ts";
import { type LibraryFunction, library } from "./arguments.ts";

const LN2_HIGH = 0.6931471803691238;
const LN2_LOW = 1.9082149292705877e-10;
const HALF_PI_HIGH = 1.5707963267341256;
const HALF_PI_LOW = 6.077100506506192e-11;

/** Returns x · 2^exponent, even if 2^exponent itself is outside the range of a double. */
function scale(x: number, exponent: number): number {
  // Beyond these exponents, every result is 0 or infinite.
  exponent = Math.max(-3000, Math.min(3000, exponent));
  for (; exponent > 1000; exponent -= 1000) x *= 2 ** 1000;
  for (; exponent < -1000; exponent += 1000) x *= 2 ** -1000;
  return x * powerOfTwo(exponent);
}

function powerOfTwo(exponent: number): number {
  let power = 1;
  for (let bit = 2, rest = Math.abs(exponent); rest > 0; rest = Math.floor(rest / 2), bit *= bit)
    if (rest % 2 === 1) power *= bit;
  return exponent < 0 ? 1 / power : power;
}

/** Splits x so that x = mantissa · 2^exponent, where the magnitude of the mantissa is from 0.5 to 1. */
export function split(x: number): readonly [mantissa: number, exponent: number] {
  if (x === 0 || !Number.isFinite(x)) return [x, 0];
  let mantissa = Math.abs(x);
  let exponent = 0;
  for (const step of [512, 256, 128, 64, 32, 16, 8, 4, 2, 1]) {
    const factor = powerOfTwo(step);
    for (; mantissa >= factor; exponent += step) mantissa /= factor;
    for (; mantissa < 1 / factor; exponent -= step) mantissa *= factor;
  }
  if (mantissa >= 1) {
    mantissa /= 2;
    exponent++;
  }
  return [x < 0 ? -mantissa : mantissa, exponent];
}

export function exp(x: number): number {
  if (Number.isNaN(x)) return x;
  if (x > 709.79) return Infinity;
  if (x < -745.2) return 0;
  const power = Math.round(x / Math.LN2);
  const rest = x - power * LN2_HIGH - power * LN2_LOW;
  let sum = 0;
  for (let term = 15; term > 0; term--) sum = ((sum + 1) * rest) / term;
  return scale(1 + sum, power);
}

export function log(x: number): number {
  if (x < 0 || Number.isNaN(x)) return NaN;
  if (x === 0) return -Infinity;
  if (x === Infinity) return x;
  let [mantissa, exponent] = split(x);
  if (mantissa < Math.SQRT1_2) {
    mantissa *= 2;
    exponent--;
  }
  const ratio = (mantissa - 1) / (mantissa + 1);
  const square = ratio * ratio;
  let sum = 0;
  for (let term = 25; term > 1; term -= 2) sum = (sum + 1 / term) * square;
  return exponent * LN2_HIGH + (2 * ratio * (1 + sum) + exponent * LN2_LOW);
}

export function power(base: number, exponent: number): number {
  if (exponent === 0 || base === 1) return 1;
  if (Number.isNaN(base) || Number.isNaN(exponent)) return NaN;
  if (exponent === 0.5 && base >= 0) return Math.sqrt(base);
  if (Number.isInteger(exponent) && Math.abs(exponent) <= 2 ** 31) {
    let result = 1;
    let factor = base;
    for (let rest = Math.abs(exponent); rest > 0; rest = Math.floor(rest / 2), factor *= factor)
      if (rest % 2 === 1) result *= factor;
    return exponent < 0 ? 1 / result : result;
  }
  if (base === 0) return exponent > 0 ? 0 : Infinity;
  if (base < 0) return Number.isFinite(exponent) ? NaN : power(-base, exponent);
  if (exponent === Infinity || exponent === -Infinity) return base > 1 === exponent > 0 ? Infinity : 0;
  return exp(exponent * log(base));
}

/** Returns the sine and the cosine of x. */
export function circle(x: number): readonly [sine: number, cosine: number] {
  if (!Number.isFinite(x)) return [NaN, NaN];
  const quarter = Math.round(x / (Math.PI / 2));
  const rest = x - quarter * HALF_PI_HIGH - quarter * HALF_PI_LOW;
  const square = rest * rest;
  let sine = 0;
  let cosine = 0;
  for (let term = 20; term > 0; term -= 2) {
    sine = (-square / (term * (term + 1))) * (1 + sine);
    cosine = (-square / (term * (term - 1))) * (1 + cosine);
  }
  [sine, cosine] = [rest * (1 + sine), 1 + cosine];
  const turn = ((quarter % 4) + 4) % 4;
  return (
    [
      [sine, cosine],
      [cosine, -sine],
      [-sine, -cosine],
      [-cosine, sine],
    ] as const
  )[turn]!;
}

function atan(x: number): number {
  if (x < 0) return -atan(-x);
  if (x > 1) return Math.PI / 2 - atan(1 / x);
  // Halve the angle until its tangent is small, so that the series converges quickly.
  let value = x;
  let factor = 1;
  for (; value > 0.1; factor *= 2) value /= 1 + Math.sqrt(1 + value * value);
  const square = value * value;
  let sum = 0;
  for (let term = 21; term > 0; term -= 2) sum = 1 / term - square * sum;
  return factor * value * sum;
}

export function atan2(y: number, x: number): number {
  if (x > 0) return atan(y / x);
  if (x < 0) return y >= 0 ? atan(y / x) + Math.PI : atan(y / x) - Math.PI;
  return y > 0 ? Math.PI / 2 : y < 0 ? -Math.PI / 2 : 0;
}

const of =
  (compute: (x: number) => number): LibraryFunction =>
  (args) =>
    compute(args.number(1));

const slow =
  (run: LibraryFunction): LibraryFunction =>
  (args, runtime) => {
    runtime.work(SERIES_STEPS);
    return run(args, runtime);
  };

/** Creates the `math` library. `random` must return numbers from 0 to 1, and the same numbers on every replica. */
export function createMath(runtime: Runtime, random: { next(): number; seed(value: number): void }): LuaTable {
  const table = library(runtime, {
    abs: of(Math.abs),
    acos: slow(of((x) => atan2(Math.sqrt((1 - x) * (1 + x)), x))),
    asin: slow(of((x) => atan2(x, Math.sqrt((1 - x) * (1 + x))))),
    atan: slow(of(atan)),
    atan2: slow((args) => atan2(args.number(1), args.number(2))),
    ceil: of(Math.ceil),
    cos: slow(of((x) => circle(x)[1])),
    cosh: slow(of((x) => (exp(x) + exp(-x)) / 2)),
    deg: of((x) => (x * 180) / Math.PI),
    exp: slow(of(exp)),
    floor: of(Math.floor),
    fmod: slow((args) => args.number(1) % args.number(2)),
    frexp: slow((args) => split(args.number(1))),
    ldexp: slow((args) => scale(args.number(1), args.integer(2))),
    log: slow(of(log)),
    log10: slow(
      of((x) => {
        const value = log(x) / Math.LN10;
        const nearest = Math.round(value);
        return power(10, nearest) === x ? nearest : value;
      }),
    ),
    max: (args) => args.values.reduce<number>((most, _, at) => Math.max(most, args.number(at + 1)), args.number(1)),
    min: (args) => args.values.reduce<number>((least, _, at) => Math.min(least, args.number(at + 1)), args.number(1)),
    modf(args) {
      const value = args.number(1);
      const whole = Math.trunc(value);
      return [whole, Number.isFinite(value) ? value - whole : 0];
    },
    pow: slow((args) => power(args.number(1), args.number(2))),
    rad: of((x) => (x * Math.PI) / 180),
    random(args) {
      const value = random.next();
      if (args.count === 0) return value;
      const [low, high] = args.count === 1 ? [1, args.integer(1)] : [args.integer(1), args.integer(2)];
      if (low > high) throw args.error(args.count === 1 ? 1 : 2, "interval is empty");
      return Math.floor(value * (high - low + 1)) + low;
    },
    randomseed(args) {
      random.seed(args.integer(1));
      return [];
    },
    sin: slow(of((x) => circle(x)[0])),
    sinh: slow(of((x) => (exp(x) - exp(-x)) / 2)),
    sqrt: of(Math.sqrt),
    tan: slow(of((x) => circle(x)[0] / circle(x)[1])),
    tanh: slow(of((x) => (x > 20 ? 1 : x < -20 ? -1 : (exp(2 * x) - 1) / (exp(2 * x) + 1)))),
  });
  table.set("huge", Infinity);
  table.set("pi", Math.PI);
  return table;
}
