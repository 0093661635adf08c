// How much a test run does. `npm test` runs "small", `npm run test:all` "all", `npm run test:long` "long".

const SCALES = ["small", "all", "long"] as const;

export type Scale = (typeof SCALES)[number];

const scale = SCALES.indexOf((process.env["TEST_SCALE"] || "small") as Scale);
if (scale < 0) throw new Error(`TEST_SCALE is "${process.env["TEST_SCALE"]}"; use one of ${SCALES.join(", ")}`);

/**
 * Whether this test run has at least the scale `least`, as in `it.runIf(atScale("all"))(…)`. No test may require "long", because
 * CI must run all tests.
 */
export function atScale(least: Scale): boolean {
  return scale >= SCALES.indexOf(least);
}

/**
 * Selects the value for the scale of this test run, as in `scaled({ small: 20, all: 500 })`. `long` defaults to the value of
 * `all`.
 */
export function scaled<T>({ small, all, long = all }: { readonly small: T; readonly all: T; readonly long?: T }): T {
  return atScale("long") ? long : atScale("all") ? all : small;
}
