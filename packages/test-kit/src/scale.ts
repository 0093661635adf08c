// How much a test run does. `npm test` runs "small", `npm run test:all` "all", `npm run test:long` "long".

const SCALES = ["small", "all", "long"] as const;

export type Scale = (typeof SCALES)[number];

const scale = SCALES.indexOf((process.env["TEST_SCALE"] || "small") as Scale);
if (scale < 0) throw new Error(`TEST_SCALE is "${process.env["TEST_SCALE"]}"; use one of ${SCALES.join(", ")}`);

/** Whether this run is at least that large: `it.runIf(atScale("all"))(…)`. No test asks for "long": the CI runs all tests. */
export function atScale(least: Scale): boolean {
  return scale >= SCALES.indexOf(least);
}

/** The size for this run: `scaled({ small: 20, all: 500 })`. Without a size for "long", that of "all" applies. */
export function scaled<T>({ small, all, long = all }: { readonly small: T; readonly all: T; readonly long?: T }): T {
  return atScale("long") ? long : atScale("all") ? all : small;
}
