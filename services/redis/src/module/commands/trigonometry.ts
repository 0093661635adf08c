// Sine, cosine and arcsine with the same result on every machine. Those of `Math` may differ in the last bit between
// versions of an engine. Addition, multiplication and square root are exact to the last bit everywhere.

/**
 * The first of three numbers whose sum is π/2. They are used to reduce an angle to the range around 0. The split keeps small
 * multiples of the first two numbers exact, so the reduction loses almost no precision.
 */
const QUARTER_HIGH = Math.fround(Math.PI / 2);
const QUARTER_MIDDLE: number = Math.PI / 2 - QUARTER_HIGH;
const QUARTER_LOW = 6.123233995736766e-17;

/** The coefficients of the Taylor series of sine (odd n) and cosine (even n), indexed by the power n: (−1)^⌊n/2⌋ / n!. */
const TAYLOR: readonly number[] = Array.from({ length: 19 }, (_, n) => {
  let factorial = 1;
  for (let factor = 2; factor <= n; factor++) factorial *= factor;
  return (n % 4 < 2 ? 1 : -1) / factorial;
});

/** Returns the sine of an angle in radians. The angle must be at most a few full turns. */
export function sine(angle: number): number {
  return turned(angle, 0);
}

export function cosine(angle: number): number {
  return turned(angle, 1);
}

/** Returns sin(`angle` + `quarters` · π/2). */
function turned(angle: number, quarters: number): number {
  const nearest = Math.round(angle / (Math.PI / 2));
  const rest = angle - nearest * QUARTER_HIGH - nearest * QUARTER_MIDDLE - nearest * QUARTER_LOW;
  const quadrant = (((nearest + quarters) % 4) + 4) % 4;
  const value = quadrant % 2 === 0 ? sineNearZero(rest) : cosineNearZero(rest);
  return quadrant < 2 ? value : -value;
}

function sineNearZero(angle: number): number {
  const square = angle * angle;
  return angle + angle * square * series(17, 3, square);
}

function cosineNearZero(angle: number): number {
  const square = angle * angle;
  const first = 1 - square / 2;
  // Adds what the rounding of `first` has lost.
  return first + (1 - first - square / 2 + square * square * series(18, 4, square));
}

/**
 * Evaluates a part of the Taylor series of sine or cosine: the terms with the powers `least`, `least` + 2, and so on up to
 * `most`. Returns their sum divided by x^least. `square` is x².
 */
function series(most: number, least: number, square: number): number {
  let sum = 0;
  for (let n = most; n >= least; n -= 2) sum = sum * square + TAYLOR[n]!;
  return sum;
}

/** Returns the arcsine of a value from 0 to 1. */
export function arcsine(value: number): number {
  if (value > 0.5) return Math.PI / 2 - 2 * arcsine(Math.sqrt((1 - value) / 2));
  const square = value * value;
  let angle = value * (1 + square * (1 / 6 + square * (3 / 40 + square * (15 / 336))));
  // Newton's method doubles the number of correct digits.
  for (let step = 0; step < 2; step++) angle += (value - sine(angle)) / cosine(angle);
  return angle;
}
