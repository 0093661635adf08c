// The counters of the kernel in a bundle from scripts/campaigns/counted-kernel.ts. The kernel's copy of the prices imports this file in
// place of `tally.ts`. A site is a function or a loop, of the kernel or of a module.

export const SITES: string[] = [];
/**
 * The units of work (ops) that were counted in each function or loop of the kernel and the modules, indexed like `SITES`. For
 * code of a module, the work of the JavaScript built-in functions that it calls is not included.
 */
export const opsBySite = new Float64Array(2 ** 15);
/**
 * The counter of the kernel's work in this test build. `ops` is the work since `reset`, `opsMax` the limit above which the
 * kernel is stopped, and `site` the index of the function or loop that it entered last.
 */
export const kernel = { ops: 0, opsMax: Number.POSITIVE_INFINITY, site: 0 };
/**
 * The counters that measure the kernel's use of built-in functions. This test build inserts counters into the kernel's own code
 * too, and that code subtracts the cost of each built-in function here, in units of work (`ops`) and in allocated bytes. No
 * test checks these bytes, because the limits on the size of records bound the kernel's memory, and heap.all.test.ts tests those
 * limits.
 */
export const counters = { ops: 0, bytes: 0 };

/**
 * Adds the names of functions and loops whose work this test build counts to `SITES`, and returns the index of the first added
 * name.
 */
export const addSites = (names: readonly string[]): number => SITES.push(...names) - names.length;

export function reset(opsMax: number): void {
  opsBySite.fill(0, 0, SITES.length);
  Object.assign(kernel, { ops: 0, opsMax });
  counters.bytes = 0;
}

export function enter(site: number): void {
  opsBySite[site]!++;
}

export function op(site: number): void {
  kernel.site = site;
  charge(1);
}

export function charge(ops: number): void {
  opsBySite[kernel.site]! += ops;
  if ((kernel.ops += ops) > kernel.opsMax) throw new Error("the kernel has used all its ops");
}

export const empty = (): void => undefined;
export const runningTally = (): undefined => undefined;
