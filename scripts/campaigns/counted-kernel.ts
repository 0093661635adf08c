// Options of esbuild for a program that looks for unpaid work. In such a bundle the kernel counts its ops too, on counters of its own
// that decide nothing. Both the kernel and the modules also report each function and each loop that they enter.
import { readFileSync } from "node:fs";
import { join, relative, sep } from "node:path";
import type { BuildOptions, Plugin } from "esbuild";
import { instrument } from "../../packages/instrument/src/index.ts";
import { bundleOptions } from "../build/bundle.ts";
import { countedCode, isCounted } from "../build/counted.ts";

const ROOT = join(import.meta.dirname, "../..");
const PROBE = join(ROOT, "packages/node/test/kernel/probe.ts");
const PRICES = join(ROOT, "packages/counters/src/prices.ts");
const KERNEL = /^packages\/(machine|evm)\/src\//;
const OP = /\(--\$left\.ops ?\| ?\$left\.bytes\) < 0 && \$prices\.empty\(\)/g;

/**
 * Rewrites counted code so that a test can see where its work is done. Counted code increments a work counter in each function
 * and each loop; such an increment is an *op*, and its place is a *site*. This function replaces each op by the expression
 * that `opOf` returns, and adds code that registers the names of the sites with `probe.ts`. A site's name consists of the file
 * name and the code before the op.
 */
function withSites(name: string, code: string, opOf: (op: string, site: string) => string): string {
  const sites: string[] = [];
  const probed = code.replace(OP, (op, at: number) => {
    const before = code.slice(code.lastIndexOf("\n", at) + 1, at).replace(/\$prices\.|\$left\.bytes -= \d+[;,]/g, "");
    return opOf(op, `$site + ${sites.push(`${name}: ${before.trim().slice(0, 60)}`) - 1}`);
  });
  if (sites.length === 0 && code.includes("$prices.empty")) throw new Error(`${name} has ops in an unknown form`);
  return `import * as $probe from "probe:"; const $site = $probe.addSites(${JSON.stringify(sites)});${probed}`;
}

const countedKernel: Plugin = {
  name: "counted-kernel",
  setup(build) {
    build.onResolve({ filter: /^probe:/ }, ({ path }) =>
      path === "probe:" ? { path: PROBE } : { path: PRICES, suffix: "?kernel" },
    );
    build.onLoad({ filter: /\.ts$/ }, ({ path, suffix }) => {
      const name = relative(ROOT, path).replaceAll(sep, "/");
      if (suffix === "?kernel")
        return { contents: readFileSync(path, "utf8").replaceAll('"./tally.ts"', '"probe:"'), loader: "ts" };
      if (isCounted(path, suffix))
        return {
          contents: withSites(name, countedCode(path).code, (op, site) => `($probe.enter(${site}), ${op})`),
        };
      if (!KERNEL.test(name)) return undefined;
      // The kernel keeps caches, and uses functions without a price.
      const { code } = instrument(readFileSync(path, "utf8"), {
        file: path,
        hasByteStrings: true,
        hasGuards: false,
        onRefusals() {},
      });
      // The kernel converts a part of a large buffer with `call`, whose price would count the whole buffer.
      const own = code
        .replace('"@quorate/counters/prices"', '"probe:prices"')
        .replaceAll(".call($prices.moved(", ".call((");
      return { contents: withSites(name, own, (_, site) => `$probe.op(${site})`) };
    });
  },
};

export function countedKernelOptions(): BuildOptions {
  const options = bundleOptions();
  return { ...options, sourcemap: false, plugins: [countedKernel, ...options.plugins!] };
}
