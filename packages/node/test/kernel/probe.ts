// The counters of the kernel in a bundle from scripts/campaigns/counted-kernel.ts. The kernel's copy of the prices imports this file in
// place of `tally.ts`. A site is a function or a loop, of the kernel or of a module.

export const SITES: string[] = [];
/** The ticks of each site. Those of a module lack its built-in functions. */
export const ticksBySite = new Float64Array(2 ** 15);
/** The kernel's ticks since `reset`. */
export const kernel = { ticks: 0, ticksMax: Number.POSITIVE_INFINITY, site: 0 };
/** The prices subtract bytes here. The limits of records bound the kernel's memory, and heap.all.test.ts checks them. */
export const counters = { ticks: 0, bytes: 0 };

/** Returns the number of the first one. */
export const addSites = (names: readonly string[]): number => SITES.push(...names) - names.length;

export function reset(ticksMax: number): void {
  ticksBySite.fill(0, 0, SITES.length);
  Object.assign(kernel, { ticks: 0, ticksMax });
  counters.bytes = 0;
}

export function enter(site: number): void {
  ticksBySite[site]!++;
}

export function tick(site: number): void {
  kernel.site = site;
  charge(1);
}

export function charge(ticks: number): void {
  ticksBySite[kernel.site]! += ticks;
  if ((kernel.ticks += ticks) > kernel.ticksMax) throw new Error("the kernel has used all its ticks");
}

export const empty = (): void => undefined;
export const runningTally = (): undefined => undefined;
