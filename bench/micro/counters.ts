// The CPU time that the counters add to the state machine. A counted and a plain bundle of the same code take turns in one process.
import { mkdirSync, mkdtempDisposableSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { bundleOptions, inOnePiece } from "../../scripts/build/bundle.ts";
import { esbuildPlugin as countedModules } from "../../scripts/build/counted.ts";
import { ROOT } from "../cluster/bundle.ts";
import type { LOADS } from "./counted-loads.ts";

const WARM_UP_PAIRS = 12;
const PAIRS = 7;

const median = (values: readonly number[]): number => values.toSorted((one, other) => one - other)[values.length >> 1]!;

export async function benchCounters(): Promise<object[]> {
  // The bundles go into this folder because installed packages resolve from there.
  const home = join(ROOT, "packages/node/.run");
  mkdirSync(home, { recursive: true });
  using folder = mkdtempDisposableSync(join(home, "counters-"));
  const bundle = async (isCounted: boolean): Promise<URL> => {
    const outfile = join(folder.path, `${isCounted}.mjs`);
    const plugins = bundleOptions().plugins!.filter((plugin) => isCounted || plugin !== countedModules);
    await inOnePiece(ROOT, "bench/micro/counted-loads.ts", { outfile, plugins, sourcemap: false });
    return pathToFileURL(outfile);
  };
  const bundles = [await bundle(false), await bundle(true)];
  const rows: object[] = [];
  const loadsOf = async (url: URL, copy: string): Promise<typeof LOADS> => (await import(`${url}?${copy}`)).LOADS;
  for (const load of Object.keys(await loadsOf(bundles[0]!, "names"))) {
    // Each load gets new copies, so that V8 optimizes both for that load alone.
    const [plain, counted] = await Promise.all(bundles.map(async (url) => (await loadsOf(url, load))[load]!()));
    const pairs = Array.from({ length: WARM_UP_PAIRS + PAIRS }, () => [plain!(), counted!()] as const).slice(
      WARM_UP_PAIRS,
    );
    const [without, within] = [0, 1].map((side) => Number(median(pairs.map((pair) => pair[side]!)).toPrecision(3)));
    const ratio = Number(median(pairs.map(([one, other]) => other / one)).toFixed(2));
    rows.push({ load, "plain, µs": without, "counted, µs": within, ratio });
  }
  return rows;
}
